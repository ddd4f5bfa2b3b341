//! Renders pages as HTML. Everything except live updates works without JavaScript.

use maud::{DOCTYPE, Markup, html};
use trilby_check_core::Finding;

use crate::Query;
use crate::content::{Cell, Content, FilterField, Pagination, Part, Table, Tone, key};
use crate::page::MENU;

/// Maximum number of objects that are listed per finding reason. The details page of a reason lists
/// all objects.
const MAX_OBJECTS_PER_REASON: usize = 5;

/// The data for the layout that surrounds the content of every page.
#[derive(Clone, Copy, Debug)]
pub struct Frame<'a> {
    /// URL path of the page. Links are relative to this path, so that they still work if a proxy
    /// adds a path prefix.
    pub path: &'a str,
    /// Display name of the cluster.
    pub cluster: &'a str,
    /// Name of the logged-in user, or `None` if no user is logged in.
    pub username: Option<&'a str>,
}

/// Renders a complete HTML document.
pub fn document(frame: Frame<'_>, content: &Content, query: &Query) -> String {
    let is_live = query.get("live") != "off";
    let root = frame.root();
    let body = html! {
        @if !content.tabs.is_empty() { (tabs(frame, content)) }
        @if !content.filter.is_empty() { (filter(&content.filter, query)) }
        div #live hx-sse:connect=[is_live.then(|| query.with("", ""))] hx-swap="innerMorph" {
            (parts(&root, content, query))
        }
    };
    let updates = html! {
        p .updates {
            span #connection role="status" {}
            @if is_live { a href=(query.with("live", "off")) { "Pause updates" } }
            @else { "Paused. " a href=(query.with("live", "")) { "Resume updates" } }
        }
    };
    page(frame, &content.title, &updates, &body).into_string()
}

/// Renders only the part of [`document`] that is replaced during a live update.
pub fn fragment(frame: Frame<'_>, content: &Content, query: &Query) -> String {
    parts(&frame.root(), content, query).into_string()
}

/// Renders the login page. If the previous login attempt failed, the page shows the error message.
pub fn login(frame: Frame<'_>, has_oidc: bool, error: Option<&str>) -> String {
    let body = html! {
        @if let Some(cause) = error { p .note .critical role="alert" { (cause) } }
        @if has_oidc { p { a href={ (frame.root()) "oidc-login" } { "Log in with single sign-on" } } }
        form .login method="post" action={ (frame.root()) "login" } {
            label for="token" { "Service account token" }
            input #token name="token" type="password" autocomplete="off" required;
            button { "Log in" }
        }
        p { "The console shows only what the service account has permission to view. To create a \
             token, run:" }
        pre { "kubectl create token ACCOUNT" }
    };
    page(frame, "Log in", &Markup::default(), &body).into_string()
}

// === impl Frame ===

impl Frame<'_> {
    /// Returns the relative URL of the console's root, such as `./../../`.
    fn root(self) -> String {
        let depth = self.path.matches('/').count().saturating_sub(1);
        format!("./{}", "../".repeat(depth))
    }
}

fn page(frame: Frame<'_>, title: &str, updates: &Markup, body: &Markup) -> Markup {
    let root = frame.root();
    let asset = |name: &str| format!("{root}assets/{name}");
    let section = frame.path.split('/').nth(1).unwrap_or_default();
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                // The Content Security Policy forbids inline styles.
                meta name="htmx-config" content="{\"includeIndicatorCSS\":false}";
                title { (title) " - " (frame.cluster) " - Trilby" }
                link rel="icon" href=(asset("icon.svg"));
                link rel="stylesheet" href=(asset("console.css"));
                // These scripts are not deferred, because htmx could then start before its
                // extension has loaded.
                script src=(asset("htmx.min.js")) {}
                script src=(asset("hx-sse.min.js")) {}
                script src=(asset("console.js")) defer {}
            }
            body {
                a .skip href="#main" { "Skip to content" }
                header {
                    p .cluster { strong { (frame.cluster) } }
                    nav aria-label="Main" {
                        @for (path, name) in MENU {
                            a href={ (root) (path) } aria-current=[(path == section).then_some("page")] { (name) }
                        }
                    }
                    (updates)
                    @if let Some(username) = frame.username {
                        form .person method="post" action={ (root) "logout" } { (username) " " button { "Log out" } }
                    }
                }
                main #main { h1 { (title) } (body) }
            }
        }
    }
}

fn tabs(frame: Frame<'_>, content: &Content) -> Markup {
    let is_current = |path: &str| frame.path.trim_start_matches('/') == path;
    html! {
        nav .tabs aria-label="App details" {
            @for (path, name) in &content.tabs {
                a href={ (frame.root()) (path) } aria-current=[is_current(path).then_some("page")] { (name) }
            }
        }
    }
}

/// Renders the filter form. Submitting the form keeps the sort order and shows the first page of
/// results.
fn filter(fields: &[FilterField], query: &Query) -> Markup {
    html! {
        form .filter role="search" {
            @for FilterField { name, label, options } in fields {
                label { (label) " "
                    @if let Some(options) = options {
                        select name=(name) {
                            option value="" { "All" }
                            @for option in options { option selected[option == query.get(name)] { (option) } }
                        }
                    } @else { input type="search" name=(name) value=(query.get(name)); }
                }
            }
            @let sort = query.get("sort");
            @if !sort.is_empty() { input type="hidden" name="sort" value=(sort); }
            button { "Filter" }
        }
    }
}

fn parts(root: &str, content: &Content, query: &Query) -> Markup {
    let limit = if content.lists_all_objects {
        usize::MAX
    } else {
        MAX_OBJECTS_PER_REASON
    };
    html! {
        @for part in &content.parts {
            @match part {
                Part::Findings(findings) => {
                    @for group in findings.chunk_by(|a, b| kind(&a.0) == kind(&b.0)) {
                        (finding(root, group, limit))
                    }
                }
                Part::Summary(values) => {
                    dl .summary { @for (name, cell) in values { div { dt { (name) } dd { (value(root, cell)) } } } }
                }
                Part::Table(data) => { (table(root, data, query)) }
                Part::Note(tone, text) => { p .note .(class(*tone)) { (text) } }
                Part::Text(name, text) => { h2 { (name) } pre tabindex="0" { (text) } }
            }
        }
    }
}

fn kind(finding: &Finding) -> impl PartialEq + use<> {
    (finding.severity, finding.reason)
}

const fn class(tone: Tone) -> &'static str {
    match tone {
        Tone::Critical => "critical",
        Tone::Warning => "warning",
        Tone::Plain => "plain",
        Tone::Good => "good",
        Tone::Muted => "muted",
    }
}

/// Renders the findings that share one reason. If they all have the same remedy, the remedy is
/// shown only once.
fn finding(root: &str, group: &[(Finding, Option<String>)], limit: usize) -> Markup {
    let first = &group[0].0;
    let is_shared = group
        .iter()
        .all(|(finding, _)| finding.remedy == first.remedy);
    let (severity, name) = (first.severity.name(), first.reason.name());
    let page = format!("{root}findings/{name}");
    html! {
        section .finding .(severity) {
            h2 { span .severity { (severity) } " " a href=(page) { (name) } }
            p .meaning {
                (prose(first.reason.meaning())) ". "
                a href=(first.reason.documentation_url()) rel="external noreferrer" { "Documentation" }
            }
            ul {
                @for (finding, link) in group.iter().take(limit) {
                    li {
                        @if let Some(link) = link { a href={ (root) (link) } { (finding.object) } }
                        @else { strong { (finding.object) } }
                        ": " (finding.message)
                        @if !is_shared { p .remedy { (prose(&finding.remedy)) } }
                    }
                }
            }
            @if group.len() > limit { p { a href=(page) { "Show " (group.len() - limit) " more" } } }
            @if is_shared { p .remedy { (prose(&first.remedy)) } }
        }
    }
}

/// Renders text and formats its commands as code. Two things count as a command: text in backticks,
/// and a `kubectl` command at the start of the text.
fn prose(text: &str) -> Markup {
    if let Some(command) = text.strip_prefix("kubectl ") {
        let (command, rest) = command.split_once(", ").unwrap_or((command, ""));
        return html! { code { "kubectl " (command) } @if !rest.is_empty() { ", " (rest) } };
    }
    html! {
        @for (number, part) in text.split('`').enumerate() {
            @if number % 2 == 1 { code { (part) } } @else { (part) }
        }
    }
}

fn value(root: &str, cell: &Cell) -> Markup {
    let text = html! {
        @if let Some(time) = cell.time { time datetime=(time) title=(time) { (cell.text) } }
        @else if cell.is_code && !cell.text.is_empty() { code { (cell.text) } }
        @else { (cell.text) }
    };
    html! {
        @if let Some(link) = &cell.link { a .(class(cell.tone)) href={ (root) (link) } { (text) } }
        @else if cell.tone == Tone::Plain { (text) }
        @else { span .(class(cell.tone)) { (text) } }
    }
}

fn table(root: &str, table: &Table, query: &Query) -> Markup {
    let name = key(table.caption);
    html! {
        section .table {
            h2 #(name) .hidden[table.pagination.is_some()] { (table.caption) }
            @if let Some(pagination) = &table.pagination { (count(pagination, query)) }
            @if table.rows.is_empty() { p .muted { (table.empty_text) } } @else {
                div .scroll role="region" aria-labelledby=(name) tabindex="0" {
                    table aria-labelledby=(name) {
                        thead { tr { @for column in table.columns { (header(column, table.pagination.as_ref(), query)) } } }
                        tbody { @for row in &table.rows { (table_row(root, &name, row)) } }
                    }
                }
            }
        }
    }
}

/// Renders a table row. If the first cell is a link, the row gets a stable ID. The ID preserves the
/// keyboard focus during live updates.
fn table_row(root: &str, table: &str, row: &[Cell]) -> Markup {
    let link = row.first().and_then(|cell| cell.link.as_deref());
    html! {
        tr id=[link.map(|link| format!("{table}-{link}"))] {
            @for (number, cell) in row.iter().enumerate() {
                @let is_number = cell.number.is_some() && cell.time.is_none();
                @if number == 0 { th scope="row" { (value(root, cell)) } }
                @else { td .number[is_number] { (value(root, cell)) } }
            }
        }
    }
}

/// Renders a column header. In a paginated table, the header is a link that sorts by the column. If
/// the table is already sorted by this column, the link reverses the order.
fn header(column: &str, pagination: Option<&Pagination>, query: &Query) -> Markup {
    let Some(pagination) = pagination else {
        return html! { th scope="col" { (column) } };
    };
    let name = key(column);
    let order = match pagination.sort.strip_suffix(&*name) {
        Some("") => Some("ascending"),
        Some("-") => Some("descending"),
        _ => None,
    };
    let next = if order == Some("ascending") {
        format!("-{name}")
    } else {
        name
    };
    html! { th scope="col" aria-sort=[order] { a href=(query.with("sort", &next)) { (column) } } }
}

fn count(pagination: &Pagination, query: &Query) -> Markup {
    let Pagination {
        total,
        matching,
        page,
        pages,
        ..
    } = pagination;
    let at = |page: usize| query.with("page", &page.to_string());
    html! {
        p .count role="status" { @if matching == total { (total) " total" } @else { (matching) " of " (total) } }
        @if *pages > 1 {
            nav .pages aria-label="Pagination" {
                @if *page > 1 { a href=(at(page - 1)) { "Previous" } }
                span { "Page " (page) " of " (pages) }
                @if page < pages { a href=(at(page + 1)) { "Next" } }
            }
        }
    }
}
