//! Maps URL paths to pages, and dispatches to the code that builds each page.

use std::borrow::Cow;

use percent_encoding::percent_decode_str;
use trilby_check_core::{ObjectKey, Pod};
use trilby_diagnostics::Reason;
use trilby_model::Kind;

use crate::app::{App, Name};
use crate::content::Part;
use crate::{Content, Permission, PodEndpoint, PodRequest, PodResponse, Query, View, app, pages};

/// Maximum number of pods of an app that are queried to build one page.
const MAX_PODS: usize = 50;

/// A page of the console.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Page {
    /// A summary of the cluster's health, with critical and warning findings.
    Overview,
    /// The list of apps and their health.
    Apps,
    /// One tab of an app's details, identified by namespace and app ID.
    App(Tab, String, String),
    /// The list of Dapr resources.
    Resources,
    /// The details of a Dapr resource, identified by kind, namespace and name.
    Resource(Kind, String, String),
    /// The health, pods and flags of the control plane services.
    ControlPlane,
    /// The root certificates and their expiry times.
    Trust,
    /// The actor types and the apps that host them.
    Actors,
    /// The delivery status of jobs, reminders and workflow steps.
    Jobs,
    /// The list of shared instances and their health.
    Shared,
    /// The API keys, and the clients that are connected through tunnels.
    Keys,
    /// All findings and their remedies.
    Findings,
    /// All findings with the given reason.
    Finding(Reason),
    /// The sidecar versions in use, and the findings that affect an upgrade.
    Upgrade,
    /// The progress of a new sidecar image.
    Rollout,
    /// A summary of this cluster and of each cluster that sends reports to this console.
    Clusters,
}

/// A tab on the details page of an app.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tab {
    /// The app's findings, pods and settings, from the Kubernetes API.
    Summary,
    /// The resources, subscriptions and actor types that the app's sidecars have loaded.
    Runtime,
    /// Call counts from the metrics of the app's sidecars.
    Calls,
    /// The container logs of the app's pods.
    Logs,
}

/// Paths and labels of the entries in the main navigation.
pub(crate) const MENU: [(&str, &str); 13] = [
    ("", "Overview"),
    ("apps", "Apps"),
    ("resources", "Resources"),
    ("actors", "Actors"),
    ("jobs", "Jobs"),
    ("shared", "Shared instances"),
    ("keys", "API keys"),
    ("findings", "Findings"),
    ("control-plane", "Control plane"),
    ("trust", "Certificates"),
    ("upgrade", "Upgrade"),
    ("rollout", "Sidecar rollout"),
    ("clusters", "Clusters"),
];

// === impl Page ===

impl Page {
    /// Returns the page for a URL path such as `/apps/shop/checkout`, or `None` if the path is
    /// unknown.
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
                let kind = kinds.find(|kind| kind.resource_type().plural == plural)?;
                Self::Resource(kind, namespace.to_owned(), name.to_owned())
            }
            ["control-plane"] => Self::ControlPlane,
            ["trust"] => Self::Trust,
            ["actors"] => Self::Actors,
            ["jobs"] => Self::Jobs,
            ["clusters"] => Self::Clusters,
            ["shared"] => Self::Shared,
            ["keys"] => Self::Keys,
            ["findings"] => Self::Findings,
            ["findings", reason] => Self::Finding(Reason::named(reason)?),
            ["rollout"] => Self::Rollout,
            ["upgrade"] => Self::Upgrade,
            _ => return None,
        })
    }

    /// Returns true if the page needs data from pods, such as metrics, metadata or logs.
    pub fn queries_pods(&self) -> bool {
        match self {
            Self::App(tab, ..) => *tab != Tab::Summary,
            _ => matches!(self, Self::Actors | Self::Jobs),
        }
    }

    /// Returns the requests to send to pods. [`Self::content`] needs the responses to build the
    /// page.
    pub fn requests(&self, view: View<'_>, query: &Query) -> Vec<PodRequest> {
        match self {
            Self::Actors => pages::actor_requests(view, query),
            Self::Jobs => view.metrics(view.schedulers()).collect(),
            Self::App(tab, namespace, id) if self.queries_pods() => {
                let app = app::find(view, namespace, id).unwrap_or_default();
                let pods = app.pods.iter().take(MAX_PODS);
                pods.flat_map(|(key, pod)| tab.requests(view, key, pod))
                    .collect()
            }
            _ => Vec::new(),
        }
    }

    /// Builds the content of the page. Returns `None` if the requested object does not exist or is
    /// hidden from the user.
    pub fn content(
        &self,
        view: View<'_>,
        query: &Query,
        responses: &[PodResponse],
    ) -> Option<Content> {
        Some(match self {
            Self::Overview => pages::overview(view),
            Self::Apps => pages::apps(view, query),
            Self::App(tab, namespace, id) => {
                let app = app::find(view, namespace, id)?;
                let parts = tab.parts(view, &app, (namespace, id), query, responses);
                let content = pages::with_tabs(namespace, id, parts);
                match tab {
                    Tab::Logs => pages::with_filter(content, responses),
                    _ => content,
                }
            }
            Self::Resources => pages::resources(view, query),
            Self::Resource(kind, namespace, name) => {
                return pages::resource(view, *kind, namespace, name);
            }
            Self::ControlPlane => pages::control_plane(view),
            Self::Trust => pages::trust(view),
            Self::Actors => pages::actors(view, query, responses),
            Self::Jobs => pages::jobs(view, query, responses),
            Self::Clusters => pages::clusters(view),
            Self::Shared => pages::shared(view, query),
            Self::Keys => pages::keys(view, query),
            Self::Findings => pages::findings(view),
            Self::Finding(reason) => pages::finding(view, *reason),
            Self::Rollout => pages::rollout(view),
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
        responses: &[PodResponse],
    ) -> Vec<Part> {
        match self {
            Self::Summary => pages::summary(view, name, app),
            Self::Runtime => pages::runtime(view, name, responses),
            Self::Calls => pages::calls(view, responses),
            Self::Logs => pages::logs(view, name, query, responses),
        }
    }

    /// Returns the requests that this tab sends to one of the app's pods.
    fn requests(self, view: View<'_>, key: &ObjectKey, pod: &Pod) -> Vec<PodRequest> {
        let endpoint = match self {
            Self::Summary => Vec::new(),
            Self::Logs if !view.allows(Permission::Logs, &key.namespace) => Vec::new(),
            Self::Logs => {
                let containers = pod.containers.iter();
                containers
                    .map(|container| PodEndpoint::Log(container.name.to_string()))
                    .collect()
            }
            _ if pod.sidecar().is_none() => Vec::new(),
            Self::Runtime => vec![PodEndpoint::Metadata],
            Self::Calls => vec![PodEndpoint::Metrics(metrics_port(view, &pod.owner))],
        };
        let to_request = |endpoint| PodRequest::new(key, pod, endpoint);
        endpoint.into_iter().map(to_request).collect()
    }
}

fn metrics_port(view: View<'_>, workload: &ObjectKey) -> Option<u16> {
    let settings = view.settings(workload);
    let port = settings
        .iter()
        .find(|(name, ..)| name == "dapr.io/metrics-port");
    port.and_then(|(_, value, _)| value.parse().ok())
}
