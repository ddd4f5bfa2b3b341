//! Which page an address means.

use std::borrow::Cow;

use percent_encoding::percent_decode_str;
use trilby_check_core::{ObjectKey, Pod};
use trilby_diagnostics::Reason;
use trilby_model::Kind;

use crate::app::{App, Name};
use crate::content::Part;
use crate::{Content, Permission, PodEndpoint, PodRequest, PodResponse, Query, View, app, pages};

/// Pods of an app that are asked; of more, the first ones.
const PODS: usize = 50;

/// A page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Page {
    /// Is anything wrong?
    Overview,
    /// Which apps are there, and how are they?
    Apps,
    /// What about this one?
    App(Tab, String, String),
    /// Which resources are there?
    Resources,
    /// Does this one work, and who uses it?
    Resource(Kind, String, String),
    /// Is Dapr itself well?
    ControlPlane,
    /// Which certificate ends when?
    Trust,
    /// Where do actors live?
    Actors,
    /// Are jobs, reminders and workflows delivered in time?
    Jobs,
    /// Do shared instances work?
    Shared,
    /// What should I do?
    Findings,
    /// The same of one reason.
    Finding(Reason),
    /// Who is behind?
    Upgrade,
    /// And the other clusters?
    Clusters,
}

/// A part of what there is to know of an app.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tab {
    /// What Kubernetes knows.
    Summary,
    /// What its sidecars loaded.
    Runtime,
    /// Who talks to whom.
    Calls,
    /// What its pods write.
    Logs,
}

/// The pages that each page leads to, by path.
pub(crate) const MENU: [(&str, &str); 11] = [
    ("", "Overview"),
    ("apps", "Apps"),
    ("resources", "Resources"),
    ("actors", "Actors"),
    ("jobs", "Jobs"),
    ("shared", "Shared"),
    ("findings", "Findings"),
    ("control-plane", "Control plane"),
    ("trust", "Trust"),
    ("upgrade", "Upgrade"),
    ("clusters", "Clusters"),
];

// === impl Page ===

impl Page {
    /// That of a path, such as `/apps/shop/checkout`.
    pub fn parse(path: &str) -> Option<Self> {
        let parts = path.strip_prefix('/')?.split('/');
        let parts = parts.map(|part| percent_decode_str(part).decode_utf8().ok());
        let parts: Vec<Cow<'_, str>> = parts.collect::<Option<_>>()?;
        let parts: Vec<&str> = parts.iter().map(|part| &**part).collect();
        let app = |tab, namespace: &str, id: &str| Self::App(tab, namespace.into(), id.into());
        Some(match *parts {
            [""] => Self::Overview,
            ["apps"] => Self::Apps,
            ["apps", namespace, id] => app(Tab::Summary, namespace, id),
            ["apps", namespace, id, "runtime"] => app(Tab::Runtime, namespace, id),
            ["apps", namespace, id, "calls"] => app(Tab::Calls, namespace, id),
            ["apps", namespace, id, "logs"] => app(Tab::Logs, namespace, id),
            ["resources"] => Self::Resources,
            ["resources", plural, namespace, name] => {
                let mut kinds = Kind::ALL.into_iter();
                let kind = kinds.find(|it| it.resource_type().plural == plural)?;
                Self::Resource(kind, namespace.to_owned(), name.to_owned())
            }
            ["control-plane"] => Self::ControlPlane,
            ["trust"] => Self::Trust,
            ["actors"] => Self::Actors,
            ["jobs"] => Self::Jobs,
            ["clusters"] => Self::Clusters,
            ["shared"] => Self::Shared,
            ["findings"] => Self::Findings,
            ["findings", reason] => Self::Finding(Reason::named(reason)?),
            ["upgrade"] => Self::Upgrade,
            _ => return None,
        })
    }

    /// Whether pods have to be asked for what it says.
    pub fn asks_pods(&self) -> bool {
        match self {
            Self::App(tab, ..) => *tab != Tab::Summary,
            _ => matches!(self, Self::Actors | Self::Jobs),
        }
    }

    /// What its pods have to be asked before it can be shown.
    pub fn requests(&self, view: View<'_>, query: &Query) -> Vec<PodRequest> {
        match self {
            Self::Actors => pages::requests_on_actors(view, query),
            Self::Jobs => view.metrics(view.schedulers()).collect(),
            Self::App(tab, namespace, id) if self.asks_pods() => {
                let app = app::find(view, namespace, id).unwrap_or_default();
                let pods = app.pods.iter().take(PODS);
                pods.flat_map(|(key, pod)| tab.requests(view, key, pod))
                    .collect()
            }
            _ => Vec::new(),
        }
    }

    /// What it says; nothing if there is no such thing, or the reader may not know of it.
    pub fn content(
        &self,
        view: View<'_>,
        query: &Query,
        answers: &[PodResponse],
    ) -> Option<Content> {
        Some(match self {
            Self::Overview => pages::overview(view),
            Self::Apps => pages::apps(view, query),
            Self::App(tab, namespace, id) => {
                let app = app::find(view, namespace, id)?;
                let parts = tab.parts(view, &app, (namespace, id), query, answers);
                let content = pages::with_tabs(namespace, id, parts);
                match tab {
                    Tab::Logs => pages::with_filter(content, answers),
                    _ => content,
                }
            }
            Self::Resources => pages::resources(view, query),
            Self::Resource(kind, namespace, name) => {
                return pages::resource(view, *kind, namespace, name);
            }
            Self::ControlPlane => pages::control_plane(view),
            Self::Trust => pages::trust(view),
            Self::Actors => pages::actors(view, query, answers),
            Self::Jobs => pages::jobs(view, query, answers),
            Self::Clusters => pages::clusters(view),
            Self::Shared => pages::shared(view, query),
            Self::Findings => pages::findings(view),
            Self::Finding(reason) => pages::finding(view, *reason),
            Self::Upgrade => pages::upgrade(view),
        })
    }
}

// === impl Tab ===

impl Tab {
    fn parts(
        self,
        view: View<'_>,
        app: &App<'_>,
        name: Name<'_>,
        query: &Query,
        answers: &[PodResponse],
    ) -> Vec<Part> {
        match self {
            Self::Summary => pages::summary(view, name, app),
            Self::Runtime => pages::runtime(view, name, answers),
            Self::Calls => pages::calls(view, answers),
            Self::Logs => pages::logs(view, name, query, answers),
        }
    }

    /// What a page of an app asks one of its pods.
    fn requests(self, view: View<'_>, key: &ObjectKey, pod: &Pod) -> Vec<PodRequest> {
        let endpoint = match self {
            Self::Summary => Vec::new(),
            Self::Logs if !view.allows(Permission::Logs, &key.namespace) => Vec::new(),
            Self::Logs => {
                let containers = pod.containers.iter();
                containers
                    .map(|it| PodEndpoint::Log(it.name.to_string()))
                    .collect()
            }
            _ if pod.sidecar().is_none() => Vec::new(),
            Self::Runtime => vec![PodEndpoint::Metadata],
            Self::Calls => vec![PodEndpoint::Metrics(metrics_port(view, &pod.owner))],
        };
        let ask = |endpoint| PodRequest::new(key, pod, endpoint);
        endpoint.into_iter().map(ask).collect()
    }
}

fn metrics_port(view: View<'_>, workload: &ObjectKey) -> Option<u16> {
    let settings = view.settings(workload);
    let port = settings.iter().find(|it| it.0 == "dapr.io/metrics-port");
    port.and_then(|it| it.1.parse().ok())
}
