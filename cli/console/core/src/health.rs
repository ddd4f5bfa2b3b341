//! Decides whether an app works right now. Findings do not affect an app's health, because most of
//! them describe risks rather than outages.

use trilby_check_core::Instance;
use trilby_traffic::{CallKind, Edge};

use crate::app::{App, Name, Pod, ready};
use crate::content::{Cell, Tone};
use crate::format::{peer_name, percent};

/// The share of failed calls from which an edge, and the app that reports it, count as failing.
const FAILING_SHARE: f64 = 0.05;

/// The health of an app, from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Health {
    Down,
    Failing,
    Degraded,
    /// The pods are ready, but their calls are unknown.
    NoData,
    Healthy,
    NoPods,
}

/// The calls of an app in the latest round, as its own sidecars report them.
#[derive(Default)]
pub(crate) struct Calls {
    pub(crate) edges: Vec<Edge>,
    /// True if none of the app's sidecars had usable metrics.
    pub(crate) lacks_rates: bool,
}

// === impl Calls ===

impl Calls {
    /// Returns the failing edge with the most failures.
    fn worst_edge(&self) -> Option<Edge> {
        let invocations = self.edges.iter().filter(|edge| is_invocation(edge));
        let invocations: f64 = invocations.map(|edge| edge.rates.calls).sum();
        // daprd counts the failures of an app's calls to itself, but not the successes.
        let is_own = |edge: &Edge| is_invocation(edge) && edge.peer.name == edge.app.name;
        let edges = self.edges.iter().filter(|edge| !is_own(edge)).cloned();
        let edges = edges.map(|mut edge| {
            // This edge holds only failures. Their successful counterparts are in the other edges.
            if is_invocation(&edge) && edge.peer.name.is_empty() {
                edge.rates.calls = invocations;
            }
            edge
        });
        let failing = edges.filter(is_failing);
        failing.max_by(|a, b| a.rates.failures.total_cmp(&b.rates.failures))
    }
}

// === impl Health ===

impl Health {
    /// Returns the health of an app, and a sentence that explains it unless the app is healthy.
    /// Only the app's own sidecars are trusted, so that no tenant can invent failures of another.
    /// `ready_pods` returns the number of ready pods of another app, if that app exists.
    pub(crate) fn of(
        (namespace, id): Name<'_>,
        app: &App<'_>,
        calls: &Calls,
        ready_pods: impl Fn(Name<'_>) -> Option<usize>,
    ) -> (Self, String) {
        let has = |what: &str| format!("App {namespace}/{id} has {}.", what.trim_end_matches('.'));
        if let Some(outage) = outage(app) {
            return (Self::Down, has(&outage));
        }
        if app.serving_pods().is_empty() {
            return (Self::NoPods, String::new());
        }
        if app.instance.is_some_and(Instance::is_app_port_closed) {
            let problem = "pods that refuse the connections of its shared instance to the app port";
            return (Self::Failing, has(problem));
        }
        match (calls.worst_edge(), degradation(app)) {
            (Some(edge), _) => (Self::Failing, failure(&edge, ready_pods)),
            (None, Some(degradation)) => (Self::Degraded, has(&degradation)),
            (None, None) if calls.lacks_rates => (Self::NoData, has("no usable call metrics")),
            (None, None) => (Self::Healthy, String::new()),
        }
    }

    pub(crate) const fn tone(self) -> Tone {
        match self {
            Self::Down | Self::Failing => Tone::Critical,
            Self::Degraded => Tone::Warning,
            Self::Healthy => Tone::Good,
            Self::NoData | Self::NoPods => Tone::Muted,
        }
    }

    pub(crate) fn cell(self) -> Cell {
        let label = match self {
            Self::Down => "Down",
            Self::Failing => "Failing",
            Self::Degraded => "Degraded",
            Self::NoData => "No data",
            Self::Healthy => "Healthy",
            Self::NoPods => "No pods",
        };
        Cell::of(label).tone(self.tone())
    }
}

/// Describes why an app that should run can serve no call, as the object of "The app has".
fn outage(app: &App<'_>) -> Option<String> {
    let with_cause = |problem: &str, cause: Option<&str>| match cause {
        Some(cause) => format!("{problem}: {cause}"),
        None => problem.to_owned(),
    };
    let pods = app.serving_pods();
    if pods.is_empty() {
        let problem = "no pods, although it is not scaled to zero";
        return (app.desired_pods > 0).then(|| with_cause(problem, app.rejection));
    }
    let has_ready_pod = ready(pods) > 0;
    let lacks_instance = app.bound_pods() == app.pods.len() && ready(&app.replicas) == 0;
    // A relay is not ready without its instance, so only a failure puts the blame on the pods.
    if lacks_instance && (has_ready_pod || failure_cause(&app.pods).is_none()) {
        let problem = "no ready replica of its shared instance";
        return Some(with_cause(problem, failure_cause(&app.replicas)));
    }
    (!has_ready_pod).then(|| with_cause("no ready pods", failure_cause(pods)))
}

fn failure_cause<'a>(pods: &[Pod<'a>]) -> Option<&'a str> {
    pods.iter().find_map(|(_, pod)| pod.failure_cause())
}

/// Describes the part of an app that does not work, as the object of "The app has".
fn degradation(app: &App<'_>) -> Option<String> {
    if app.pods.iter().any(|(_, pod)| pod.lacks_sidecar) {
        return Some("a pod without a sidecar".to_owned());
    }
    let ready_pods = ready(&app.pods);
    let pods = app.pods.len();
    if ready_pods < pods {
        return Some(format!("{ready_pods} of {pods} pods ready"));
    }
    let ready_replicas = ready(&app.replicas);
    let replicas = app.replicas.len();
    let uses_instance = app.bound_pods() > 0 || pods == 0;
    (uses_instance && ready_replicas < replicas.max(1))
        .then(|| format!("{ready_replicas} of {replicas} replicas of its shared instance ready"))
}

/// Returns true if an edge indicates an outage. Failed workflows do not, because a workflow also
/// fails for business reasons, such as a declined payment.
pub(crate) fn is_failing(edge: &Edge) -> bool {
    let share = edge.rates.failure_share();
    edge.peer.kind != CallKind::RunWorkflow && share.is_some_and(|share| share >= FAILING_SHARE)
}

fn is_invocation(edge: &Edge) -> bool {
    edge.peer.kind == CallKind::Invoke
}

/// Describes the failures of an edge in one sentence.
fn failure(edge: &Edge, ready_pods: impl Fn(Name<'_>) -> Option<usize>) -> String {
    let share = match edge.rates.failure_share().unwrap_or_default() {
        1.0.. => "All".to_owned(),
        share => format!("{} of the", percent(share)),
    };
    let app = &edge.app;
    let name = peer_name(&edge.peer);
    let rest = match edge.peer.kind {
        CallKind::Invoke => {
            let ready_pods = ready_pods((&app.namespace, name));
            format!("calls from {app} {}", failed_target(edge, ready_pods))
        }
        CallKind::Serve => format!("calls to {app} fail"),
        CallKind::Publish => format!("messages from {app} to {name} are not published"),
        CallKind::Deliver => format!("deliveries from {name} to {app} fail"),
        CallKind::CallActor => format!("calls from {app} to {name} actors fail"),
        CallKind::HostActor => format!("calls to the {name} actors of {app} fail"),
        CallKind::RemindActor => format!("reminders and timers of the {name} actors of {app} fail"),
        CallKind::RunWorkflow => format!("{name} workflows of {app} fail"),
        CallKind::UseComponent => format!("operations of {app} on {name} fail"),
        CallKind::ReceiveBinding => format!("events from {name} to {app} fail"),
    };
    format!("{share} {rest}.")
}

/// Names the target of failed invocations and the cause, if the caller's namespace reveals them.
/// All users of that namespace see the text, so it never names an app that responds from elsewhere.
fn failed_target(edge: &Edge, ready_pods: Option<usize>) -> String {
    let name = &edge.peer.name;
    let has_responses = edge.rates.unanswered < edge.rates.calls;
    match ready_pods {
        Some(0) => format!("to {name} fail: the app has no ready pods"),
        Some(_) => format!("to {name} fail"),
        None if name.is_empty() => "fail: the target was not found or is unreachable".to_owned(),
        None if edge.peer.is_url() => "to external URLs fail".to_owned(),
        None if has_responses => "to a target outside its namespace fail".to_owned(),
        None => format!("to {name} fail: the app was not found or is unreachable"),
    }
}
