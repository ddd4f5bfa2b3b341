//! Pages as HTML: they work without scripts, but for live updates.

use maud::{DOCTYPE, Markup, html};
use trilby_check_core::Finding;

use crate::content::{Cell, Choice, Content, Pagination, Part, Table, Tone, key};
use crate::page::MENU;
use crate::{Page, Query};

/// Objects that are named for each reason, unless the page is about that reason.
const OBJECTS: usize = 5;

/// What is around each page.
#[derive(Clone, Copy, Debug)]
pub struct Frame<'a> {
    /// The path of the page, from which links are relative: so it does not matter what a proxy puts before it.
    pub path: &'a str,
    /// How the cluster is called.
    pub cluster: &'a str,
    /// Who is logged in, if somebody had to.
    pub person: Option<&'a str>,
}

/// A whole page.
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

/// What changes of a page: the same as in [`document`].
pub fn fragment(frame: Frame<'_>, content: &Content, query: &Query) -> String {
    parts(&frame.root(), content, query).into_string()
}

/// The page where people log in, and why their last attempt failed.
pub fn login(frame: Frame<'_>, has_oidc: bool, refused: Option<&str>) -> String {
    let body = html! {
        @if let Some(cause) = refused { p .note .critical role="alert" { (cause) } }
        @if has_oidc { p { a href={ (frame.root()) "oidc-login" } { "Log in with single sign-on" } } }
        form .login method="post" action={ (frame.root()) "login" } {
            label for="token" { "Token of a service account" }
            input #token name="token" type="password" autocomplete="off" required;
            button { "Log in" }
        }
        p { "You see what the account may see. This prints a token:" }
        pre { "kubectl create token ACCOUNT" }
    };
    page(frame, "Log in", &Markup::default(), &body).into_string()
}

// === impl Frame ===

impl Frame<'_> {
    /// The way up from the page.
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
                // The policy allows no styles but those of files.
                meta name="htmx-config" content="{\"includeIndicatorCSS\":false}";
                title { (title) " - " (frame.cluster) " - Trilby" }
                link rel="icon" href=(asset("icon.svg"));
                link rel="stylesheet" href=(asset("console.css"));
                // Deferred, htmx may begin before its extension is there.
                script src=(asset("htmx.min.js")) {}
                script src=(asset("hx-sse.min.js")) {}
                script src=(asset("console.js")) defer {}
            }
            body {
                a .skip href="#main" { "Skip to content" }
                header {
                    p .cluster { strong { (frame.cluster) } }
                    nav aria-label="Pages" {
                        @for (path, name) in MENU {
                            a href={ (root) (path) } aria-current=[(path == section).then_some("page")] { (name) }
                        }
                    }
                    (updates)
                    @if let Some(person) = frame.person {
                        form .person method="post" action={ (root) "logout" } { (person) " " button { "Log out" } }
                    }
                }
                main #main { h1 { (title) } (body) }
            }
        }
    }
}

fn tabs(frame: Frame<'_>, content: &Content) -> Markup {
    let is_here = |path: &str| frame.path.trim_start_matches('/') == path;
    html! {
        nav .tabs aria-label="About this app" {
            @for (path, name) in &content.tabs {
                a href={ (frame.root()) (path) } aria-current=[is_here(path).then_some("page")] { (name) }
            }
        }
    }
}

/// Sorting stays, and the place in the list does not.
fn filter(choices: &[Choice], query: &Query) -> Markup {
    html! {
        form .filter role="search" {
            @for Choice { name, label, options } in choices {
                label { (label) " "
                    @if let Some(options) = options {
                        select name=(name) {
                            option value="" { "all" }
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
    let is_of_reason = Page::parse(&format!("/findings/{}", content.title)).is_some();
    let limit = if is_of_reason { usize::MAX } else { OBJECTS };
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
                Part::Table(it) => { (table(root, it, query)) }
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

/// Findings of one reason. A remedy that is the same for all is said once.
fn finding(root: &str, group: &[(Finding, Option<String>)], limit: usize) -> Markup {
    let first = &group[0].0;
    let is_shared = group.iter().all(|(it, _)| it.remedy == first.remedy);
    let (severity, name) = (first.severity.name(), first.reason.name());
    let page = format!("{root}findings/{name}");
    html! {
        section .finding .(severity) {
            h2 { span .severity { (severity) } " " a href=(page) { (name) } }
            p .meaning { (prose(first.reason.meaning())) }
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
            @if group.len() > limit { p { a href=(page) { "and " (group.len() - limit) " more" } } }
            @if is_shared { p .remedy { (prose(&first.remedy)) } }
        }
    }
}

/// Text with commands between backticks, or beginning with one.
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
            h2 #(name) .hidden[table.place.is_some()] { (table.caption) }
            @if let Some(place) = &table.place { (count(place, query)) }
            @if table.rows.is_empty() { p .muted { (table.none) } } @else {
                div .scroll role="region" aria-labelledby=(name) tabindex="0" {
                    table aria-labelledby=(name) {
                        thead { tr { @for column in table.columns { (header(column, table.place.as_ref(), query)) } } }
                        tbody { @for row in &table.rows { (line(root, &name, row)) } }
                    }
                }
            }
        }
    }
}

/// Its name has updates find it again, with the focus that it may have.
fn line(root: &str, table: &str, row: &[Cell]) -> Markup {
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

/// Of a long table each header sorts, the other way round if it did so already.
fn header(column: &str, place: Option<&Pagination>, query: &Query) -> Markup {
    let Some(place) = place else {
        return html! { th scope="col" { (column) } };
    };
    let name = key(column);
    let order = match place.sort.strip_suffix(&*name) {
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

fn count(place: &Pagination, query: &Query) -> Markup {
    let Pagination {
        all,
        passed,
        page,
        pages,
        ..
    } = place;
    let at = |page: usize| query.with("page", &page.to_string());
    html! {
        p .count role="status" { @if passed == all { (all) " in all" } @else { (passed) " of " (all) } }
        @if *pages > 1 {
            nav .pages aria-label="Parts of the list" {
                @if *page > 1 { a href=(at(page - 1)) { "Previous" } }
                span { "Part " (page) " of " (pages) }
                @if page < pages { a href=(at(page + 1)) { "Next" } }
            }
        }
    }
}
