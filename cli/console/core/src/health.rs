//! Decides whether an app works right now. Findings do not affect an app's health, because most of
//! them describe risks rather than outages.

use trilby_traffic::{CallKind, Edge};

use crate::app::{App, Name};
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

impl Health {
    /// Returns the health of an app, and the rest of the sentence "The app ..." that explains it.
    /// Only the app's own sidecars are trusted, so that no tenant can invent failures of another.
    /// `ready_pods` returns the number of ready pods of another app, if that app exists.
    pub(crate) fn of(
        id: &str,
        app: &App<'_>,
        calls: &Calls,
        ready_pods: impl Fn(Name<'_>) -> Option<usize>,
    ) -> (Self, String) {
        let ready = app.ready();
        let pods = app.pods.len();
        if pods == 0 {
            return (Self::NoPods, String::new());
        }
        if ready == 0 {
            return (Self::Down, "has no ready pods".to_owned());
        }
        // daprd counts the failures of an app's calls to itself, but not the successes.
        let is_own = |edge: &Edge| edge.peer.kind == CallKind::Invoke && edge.peer.name == id;
        let failing = calls
            .edges
            .iter()
            .filter(|edge| is_failing(edge) && !is_own(edge));
        let worst = failing.max_by(|a, b| a.rates.failures.total_cmp(&b.rates.failures));
        match worst {
            Some(edge) => (Self::Failing, failure(edge, ready_pods)),
            None if app.pods.iter().any(|(_, pod)| pod.lacks_sidecar) => {
                (Self::Degraded, "has a pod without a sidecar".to_owned())
            }
            None if ready < pods => (Self::Degraded, format!("has {ready} of {pods} pods ready")),
            None if calls.lacks_rates => (Self::NoData, "has no usable call metrics".to_owned()),
            None => (Self::Healthy, String::new()),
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

pub(crate) fn is_failing(edge: &Edge) -> bool {
    let share = edge.rates.failure_share();
    share.is_some_and(|share| share >= FAILING_SHARE)
}

/// Describes the failures of an edge. All users of the app's namespace see the text, so it names
/// only the apps in that namespace.
fn failure(edge: &Edge, ready_pods: impl Fn(Name<'_>) -> Option<usize>) -> String {
    let name = peer_name(&edge.peer);
    let calls = match edge.peer.kind {
        CallKind::Invoke => match ready_pods((&edge.app.namespace, name)) {
            Some(0) => format!("its calls to {name}, which has no ready pods"),
            Some(_) => format!("its calls to {name}"),
            None => "its calls to an app that is not in its namespace".to_owned(),
        },
        CallKind::Serve => "the invocations that it receives".to_owned(),
        CallKind::Publish => format!("the messages that it publishes to {name}"),
        CallKind::Deliver => format!("the messages that it receives from {name}"),
        CallKind::CallActor => format!("its calls to {name} actors"),
        CallKind::HostActor => format!("the calls of its {name} actors"),
        CallKind::UseComponent => format!("its operations on {name}"),
        CallKind::ReceiveBinding => format!("the events that it receives from {name}"),
    };
    let share = edge.rates.failure_share().unwrap_or_default();
    format!("has failures in {} of {calls}", percent(share))
}
