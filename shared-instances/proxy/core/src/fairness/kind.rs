//! Classifies calls to the Dapr API by how they use daprd's memory.

use std::time::Duration;

use http::HeaderMap;

use crate::{
    api::table::{DAPR, TASK_HUB},
    route,
};

/// A call that takes longer than this waits for a store or an app, and not for daprd.
const SHORT_RESERVATION: Duration = Duration::from_millis(500);

/// How a call uses daprd's memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A read from a store, whose response can be large.
    Read,
    /// A read of many values from a store.
    BulkRead,
    /// A write to a store.
    Write,
    /// A message to a broker. With an in-memory broker, the call can wait for a subscriber.
    Publish,
    /// A call that can wait for an app, which may itself call Dapr. daprd reads the whole request.
    Call,
    /// Like [`Self::Call`], but the client may wait for the response before it sends its data.
    Duplex,
}

impl Kind {
    /// Classifies a request. Returns `None` for a call that is never delayed, because it carries work
    /// that daprd has handed out, or because it is a health check.
    pub fn of(method: &str, path: &str, headers: &HeaderMap, is_grpc: bool) -> Option<Self> {
        if is_grpc {
            Self::of_grpc(path)
        } else if route::is_invocation(path, headers) {
            Some(Self::Duplex)
        } else {
            Self::of_http(method, path)
        }
    }

    fn of_grpc(path: &str) -> Option<Self> {
        if let Some(method) = path.strip_prefix(TASK_HUB) {
            let is_read = method.starts_with("Get") || method.starts_with("List");
            let kind = if is_read { Self::Read } else { Self::Call };
            return route::worker_call(path).is_none().then_some(kind);
        }
        let Some(method) = path.strip_prefix(DAPR) else {
            return Some(Self::Duplex);
        };
        let starts_with = |verbs: &[&str]| verbs.iter().any(|verb| method.starts_with(verb));
        Some(match method {
            _ if starts_with(&["Subscribe"]) => return None,
            _ if starts_with(&["GetBulk", "Query", "List"]) => Self::BulkRead,
            _ if starts_with(&["Get"]) => Self::Read,
            _ if starts_with(&["Publish", "BulkPublish"]) => Self::Publish,
            _ if starts_with(&["Encrypt", "Decrypt"]) => Self::Duplex,
            _ if starts_with(&["Invoke", "Converse"]) || method.contains("Workflow") => Self::Call,
            _ => Self::Write,
        })
    }

    fn of_http(method: &str, path: &str) -> Option<Self> {
        let mut segments = path.split('/').filter(|segment| !segment.is_empty());
        let block = segments.nth(1).unwrap_or_default();
        Some(match block {
            "healthz" => return None,
            "publish" => Self::Publish,
            "crypto" => Self::Duplex,
            "bindings" | "conversation" => Self::Call,
            "actors" if segments.nth(2) == Some("method") => Self::Call,
            "state" | "secrets" if matches!(segments.nth(1), Some("bulk" | "query")) => {
                Self::BulkRead
            }
            _ if method == "GET" => Self::Read,
            "workflows" => Self::Call,
            _ => Self::Write,
        })
    }

    /// Returns true if the call can wait for an app. Such calls have their own budget, so that they
    /// never hold the memory that the app needs to save its state.
    pub const fn waits_for_app(self) -> bool {
        matches!(self, Self::Call | Self::Duplex)
    }

    /// Returns how long a call keeps its reservation while it has no response, or `None` if it keeps
    /// it until it completes. Otherwise nested calls could wait for each other.
    ///
    /// `is_guess` is true if nothing shows that the call is large. The reads of a slow store must
    /// still reach their concurrency.
    pub const fn reservation_time(self, is_guess: bool) -> Option<Duration> {
        match self {
            Self::Read | Self::BulkRead if is_guess => Some(SHORT_RESERVATION),
            Self::Read | Self::BulkRead | Self::Write => None,
            Self::Publish => Some(Duration::from_secs(5)),
            Self::Call | Self::Duplex => Some(SHORT_RESERVATION),
        }
    }
}
