//! Maps URL paths to pages, and dispatches to the code that builds each page.

use std::borrow::Cow;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use trilby_diagnostics::Reason;
use trilby_model::Kind;

use crate::app::{App, Name, Pod};
use crate::pages::traffic::{self, Scope};
use crate::pages::{job_list, workflows};
use crate::workflow::InstanceSearch;
use crate::{
    Content, LogRequest, Lookup, LoopbackAccess, LoopbackPort, Permission, PodEndpoint, PodRequest,
    PodResponse, Query, View, app, pages,
};

/// Maximum number of pods of an app, and of its shared instance, that are queried for one page.
const MAX_PODS: usize = 50;

/// A page of the console.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Page {
    /// The health of the apps, their total traffic, and the worst findings.
    Overview,
    /// The list of apps and their health.
    Apps,
    /// One tab of an app's details, identified by namespace and app ID.
    App(Tab, String, String),
    /// The calls between apps, topics, actors and Components.
    Graph,
    /// The list of apps whose workflows can be opened.
    Workflows,
    /// A workflow instance, identified by namespace, app ID and instance ID.
    Workflow(String, String, String),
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
    /// The jobs of a namespace by name.
    JobList(String),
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
}

/// A tab on the details page of an app.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tab {
    /// The app's findings, pods and settings, from the Kubernetes API.
    Summary,
    /// The resources, subscriptions and actor types that the app's sidecars have loaded.
    Runtime,
    /// The rates and peers of the app's calls, and the resources that its sidecars need.
    Calls,
    /// The app's workflow instances.
    Workflows,
    /// The container logs of the app's pods and of its shared instance.
    Logs,
}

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
            ["apps", namespace, id, "workflows"] => app(Tab::Workflows, namespace, id),
            ["apps", namespace, id, "workflows", instance] => {
                Self::Workflow(namespace.into(), id.into(), instance.into())
            }
            ["graph"] => Self::Graph,
            ["workflows"] => Self::Workflows,
            ["jobs", namespace] => Self::JobList(namespace.into()),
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
            ["shared"] => Self::Shared,
            ["keys"] => Self::Keys,
            ["findings"] => Self::Findings,
            ["findings", reason] => Self::Finding(Reason::of_finding(reason)?),
            ["rollout"] => Self::Rollout,
            ["upgrade"] => Self::Upgrade,
            _ => return None,
        })
    }

    /// Returns the interval at which an open page must be built again. Returns `None` if the page
    /// changes only with the cached state of the cluster.
    pub fn refresh_interval(&self, query: &Query) -> Option<Duration> {
        let seconds = match self {
            Self::Overview | Self::Graph | Self::App(Tab::Calls, ..) => {
                query.optional("range").map(|_| 30)
            }
            // A search reads much more of each log.
            Self::App(Tab::Logs, ..) if query.optional("q").is_some() => Some(30),
            Self::App(Tab::Workflows, ..) | Self::JobList(_) | Self::Workflows => Some(10),
            Self::App(Tab::Runtime | Tab::Logs, ..)
            | Self::Workflow(..)
            | Self::Actors
            | Self::Jobs => Some(3),
            _ => None,
        };
        seconds.map(Duration::from_secs)
    }

    /// Returns the request for data that [`View::with_found`] must provide for this page.
    pub fn lookup(&self, view: View<'_>, query: &Query) -> Option<Lookup> {
        match self {
            Self::Overview => traffic::lookup(view, Scope::default(), query),
            Self::Graph => traffic::lookup(view, Scope::of(query), query),
            Self::App(Tab::Calls, namespace, app) => {
                traffic::lookup(view, Scope { namespace, app }, query)
            }
            Self::App(Tab::Workflows, namespace, app) => {
                let sidecar = workflows::sidecar(view, (namespace, app)).ok()?;
                Some(Lookup::Instances(sidecar, InstanceSearch::of(query)))
            }
            Self::Workflow(namespace, app, id) => {
                let sidecar = workflows::sidecar(view, (namespace, app)).ok()?;
                Some(Lookup::Instance(sidecar, id.clone()))
            }
            Self::JobList(namespace) => job_list::lookup(view, namespace, query),
            _ => None,
        }
    }

    /// Returns the sidecar and the ID of the workflow instance that this page shows, if the user
    /// may change the instance.
    pub fn writable_instance(&self, view: View<'_>) -> Option<(LoopbackPort, String)> {
        let is_writable = view.features().loopback == LoopbackAccess::Write;
        match self.lookup(view, &Query::default())? {
            Lookup::Instance(sidecar, id) if is_writable => Some((sidecar, id)),
            _ => None,
        }
    }

    /// Returns the requests whose responses [`crate::workflow::lacks_worker`] needs for the app of
    /// this workflow instance. Returns none if the app has too many daprds to query them all.
    pub fn worker_requests(&self, view: View<'_>) -> Vec<PodRequest> {
        let Self::Workflow(namespace, id, _) = self else {
            return Vec::new();
        };
        let app = view.app_details((namespace, id)).unwrap_or_default();
        if app.daprd_pods().count() > MAX_PODS {
            return Vec::new();
        }
        let pods = app.daprd_pods();
        pods.map(|(key, pod)| PodRequest::metadata(key, pod))
            .collect()
    }

    /// Returns the URL of a workflow instance's page, relative to the page of another instance.
    pub fn sibling_instance(id: &str) -> String {
        format!("./{}", app::segment(id))
    }

    /// Returns the requests to send to pods. [`Self::content`] needs the responses to build the
    /// page.
    pub fn requests(&self, view: View<'_>, query: &Query) -> Vec<PodRequest> {
        match self {
            Self::Actors => pages::actor_requests(view, query),
            Self::Jobs => view.metrics(view.schedulers()).collect(),
            Self::App(tab, namespace, id) if !matches!(tab, Tab::Summary | Tab::Calls) => {
                let app = view.app_details((namespace, id)).unwrap_or_default();
                let pods = app.pods.iter().take(MAX_PODS);
                let pods = pods.chain(app.replicas.iter().take(MAX_PODS));
                pods.flat_map(|pod| tab.requests(view, *pod, query))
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
        if !view.has_cluster() {
            return self.local_content(view, query);
        }
        Some(match self {
            Self::Overview => pages::overview(view, query),
            Self::Apps => pages::apps(view, query),
            Self::App(tab, namespace, id) => {
                let app = view.app_details((namespace, id))?;
                tab.content(view, &app, (namespace, id), query, responses)
            }
            Self::Graph => pages::graph(view, query),
            Self::Workflows => workflows::apps(view, query),
            Self::Workflow(namespace, app, id) => {
                view.app((namespace, app))?;
                workflows::instance(view, (namespace, app), id, query)?
            }
            Self::JobList(namespace) if !view.allows(Permission::Pods, namespace) => return None,
            Self::JobList(namespace) => job_list::job_list(view, namespace, query),
            Self::Resources => pages::resources(view, query),
            Self::Resource(kind, namespace, name) => {
                return pages::resource(view, *kind, namespace, name);
            }
            Self::ControlPlane => pages::control_plane(view),
            Self::Trust => pages::trust(view),
            Self::Actors => pages::actors(view, query, responses),
            Self::Jobs => pages::jobs(view, query, responses),
            Self::Shared => pages::shared(view, query),
            Self::Keys => pages::keys(view, query),
            Self::Findings => pages::findings(view),
            Self::Finding(reason) => pages::finding(view, *reason),
            Self::Rollout => pages::rollout(view),
            Self::Upgrade => pages::upgrade(view),
        })
    }

    /// Builds the content for a console without a cluster, which has only the workflow pages.
    fn local_content(&self, view: View<'_>, query: &Query) -> Option<Content> {
        match self {
            Self::Overview | Self::Workflows => Some(workflows::apps(view, query)),
            Self::App(Tab::Workflows, namespace, app) => {
                let parts = workflows::instances(view, (namespace, app), query);
                let mut content = Content::new(format!("Workflows of {app}"), parts);
                content.filter = workflows::fields();
                Some(content)
            }
            Self::Workflow(namespace, app, id) => {
                workflows::instance(view, (namespace, app), id, query)
            }
            _ => None,
        }
    }
}

// === impl Tab ===

impl Tab {
    fn content(
        self,
        view: View<'_>,
        app: &App<'_>,
        name: Name<'_>,
        query: &Query,
        responses: &[PodResponse],
    ) -> Content {
        let with_tabs = |parts, filter| Content {
            filter,
            ..pages::with_tabs(name.0, name.1, parts)
        };
        match self {
            Self::Summary => with_tabs(pages::summary(view, name, app), Vec::new()),
            Self::Runtime => with_tabs(pages::runtime(view, name, responses), Vec::new()),
            Self::Calls => {
                let filter = Vec::from_iter(traffic::range_field(view, query));
                with_tabs(pages::calls(view, name, query), filter)
            }
            Self::Workflows => {
                let mut parts = workflows::instances(view, name, query);
                parts.extend(workflows::runs(view, responses));
                let is_searchable = view.features().loopback != LoopbackAccess::None;
                with_tabs(
                    parts,
                    if is_searchable {
                        workflows::fields()
                    } else {
                        Vec::new()
                    },
                )
            }
            Self::Logs => {
                let content = with_tabs(pages::logs(view, name, query, responses), Vec::new());
                pages::with_filter(content, responses)
            }
        }
    }

    /// Returns the requests that this tab sends to one of the app's pods.
    fn requests(self, view: View<'_>, (key, pod): Pod<'_>, query: &Query) -> Vec<PodRequest> {
        let endpoint = match self {
            Self::Summary | Self::Calls => Vec::new(),
            Self::Logs if !view.allows(Permission::Logs, &key.namespace) => Vec::new(),
            Self::Logs => {
                let containers = pod.containers.iter();
                let logs =
                    containers.map(|container| LogRequest::new(&container.name, query.get("q")));
                logs.map(PodEndpoint::Log).collect()
            }
            _ if pod.sidecar().is_none() => Vec::new(),
            Self::Runtime => vec![PodEndpoint::Metadata],
            Self::Workflows => vec![PodEndpoint::Metrics(pod.metrics_port)],
        };
        let to_request = |endpoint| PodRequest::new(key, pod, endpoint);
        endpoint.into_iter().map(to_request).collect()
    }
}
