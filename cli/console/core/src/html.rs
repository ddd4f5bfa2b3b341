//! Renders pages as HTML. Everything except live updates and pictures works without JavaScript.

mod parts;
mod table;

use maud::{DOCTYPE, Markup, html};

use self::parts::parts;
use crate::Query;
use crate::content::{Content, FilterField, Form};

/// The groups of the main navigation, with the paths and labels of their entries.
type Menu = &'static [(&'static str, &'static [(&'static str, &'static str)])];

const MENU: Menu = &[
    (
        "Activity",
        &[
            ("", "Overview"),
            ("apps", "Apps"),
            ("graph", "Call graph"),
            ("workflows", "Workflows"),
            ("jobs", "Jobs"),
            ("actors", "Actors"),
        ],
    ),
    (
        "Configuration",
        &[
            ("findings", "Findings"),
            ("resources", "Resources"),
            ("shared", "Shared instances"),
            ("keys", "API keys"),
        ],
    ),
    (
        "Platform",
        &[
            ("control-plane", "Control plane"),
            ("trust", "Certificates"),
            ("upgrade", "Upgrade"),
            ("rollout", "Sidecar rollout"),
        ],
    ),
];
const MENU_WITHOUT_CLUSTER: Menu = &[("Activity", &[("workflows", "Workflows")])];

/// The data for the layout that surrounds the content of every page.
#[derive(Clone, Copy, Debug)]
pub struct Frame<'a> {
    /// URL path of the page. Links are relative to this path, so that they still work if a proxy
    /// adds a path prefix.
    pub path: &'a str,
    /// Display name of the cluster.
    pub cluster: &'a str,
    /// The logged-in user, if any.
    pub user: Option<User<'a>>,
    /// False if the console shows the sidecars on its own host instead of a cluster.
    pub has_cluster: bool,
}

/// The user that a page is rendered for.
#[derive(Clone, Copy, Debug)]
pub struct User<'a> {
    /// The Kubernetes username.
    pub name: &'a str,
    /// False if a proxy authenticates each request. The console cannot close the proxy's session.
    pub can_log_out: bool,
}

/// Renders a complete HTML document.
pub fn document(frame: Frame<'_>, content: &Content, query: &Query) -> String {
    let is_live = query.get("live") != "off";
    let root = frame.root();
    let body = html! {
        @if !content.tabs.is_empty() { (tabs(frame, content)) }
        @if !content.filter.is_empty() { (filter(&content.filter, query)) }
        @if let Some(form) = &content.form { (confirmation(&root, form, query)) }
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
pub fn login(frame: Frame<'_>, error: Option<&str>) -> String {
    let body = html! {
        @if let Some(cause) = error { p .note .critical role="alert" { (cause) } }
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
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " - " (frame.cluster) " - Trilby Console" }
                (assets(&root))
            }
            body {
                a .skip href="#main" { "Skip to content" }
                header {
                    p .brand { img src={ (root) "assets/icon.svg" } alt=""; "Trilby Console" }
                    p .cluster { (frame.cluster) }
                    (menu(frame))
                    @if let Some(user) = frame.user {
                        form .person method="post" action={ (root) "logout" } {
                            (user.name)
                            @if user.can_log_out { " " button { "Log out" } }
                        }
                    }
                }
                main #main { div .title { h1 { (title) } (updates) } (body) }
            }
        }
    }
}

fn assets(root: &str) -> Markup {
    let asset = |name: &str| format!("{root}assets/{name}");
    html! {
        // The Content Security Policy forbids inline styles. An update must not close a fold.
        meta name="htmx-config" content=r#"{"includeIndicatorCSS":false,"morphIgnore":["data-htmx-powered","open"]}"#;
        link rel="icon" href=(asset("icon.svg"));
        @for name in ["uPlot.min.css", "console.css"] { link rel="stylesheet" href=(asset(name)); }
        // These scripts are not deferred, because htmx could then start before its extension has
        // loaded.
        @for name in ["htmx.min.js", "hx-sse.min.js"] { script src=(asset(name)) {} }
        @for name in ["console.js", "uPlot.iife.min.js", "dagre.min.js", "pictures.js"] { script src=(asset(name)) defer {} }
    }
}

fn menu(frame: Frame<'_>) -> Markup {
    let groups = if frame.has_cluster {
        MENU
    } else {
        MENU_WITHOUT_CLUSTER
    };
    let section = frame.path.split('/').nth(1).unwrap_or_default();
    html! {
        nav aria-label="Main" {
            @for (group, entries) in groups {
                p { (group) }
                @for (path, name) in *entries {
                    a href={ (frame.root()) (path) } aria-current=[(*path == section).then_some("page")] { (name) }
                }
            }
        }
    }
}

/// Renders the form that confirms the action in `query`. The form is posted to the page's own URL.
fn confirmation(root: &str, form: &Form, query: &Query) -> Markup {
    html! {
        form .confirm method="post" aria-labelledby="question" {
            p #question { (form.question) }
            @for name in ["action", "step"] { input type="hidden" name=(name) value=(query.get(name)); }
            @for (name, label) in form.inputs { label { (label) input name=(name) value=(query.get(name)); } }
            p .buttons { button { (form.button) } a href={ (root) (form.path) } { "Cancel" } }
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
                    @if let Some((unset, options)) = options {
                        select name=(name) {
                            option value="" { (unset) }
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
