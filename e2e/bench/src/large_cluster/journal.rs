//! Records the outcome of everything that the simulated sidecars request.

use std::{cell::RefCell, fmt, time::Duration};

use anyhow::Result;
use tokio::time::Instant;

use super::audit::most_frequent;

/// The sidecars' calls since the journal was last taken.
#[derive(Default)]
pub(super) struct Journal(RefCell<Vec<Call>>);

/// The sidecars' calls in one phase.
pub(super) struct Calls(Vec<Call>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The request to sentry at startup, including retries.
    Certificate,
    /// All requests to the operator at startup, including retries.
    Start,
    /// One attempt of a running sidecar to list its Components.
    List,
}

struct Call {
    kind: Kind,
    duration: Duration,
    error: Option<String>,
}

// === impl Journal ===

impl Journal {
    /// Records the outcome of `call`. Returns `None` if the call failed.
    pub(super) async fn record<T>(
        &self,
        kind: Kind,
        call: impl Future<Output = Result<T>>,
    ) -> Option<T> {
        let started_at = Instant::now();
        let result = call.await;
        self.0.borrow_mut().push(Call {
            kind,
            duration: started_at.elapsed(),
            error: result.as_ref().err().map(summary),
        });
        result.ok()
    }

    pub(super) fn take(&self) -> Calls {
        Calls(self.0.take())
    }
}

/// Returns the text of an error with `N` for each number, so that the errors of all apps are equal.
fn summary(error: &anyhow::Error) -> String {
    let text = match error.downcast_ref::<tonic::Status>() {
        Some(status) => format!("{:?}: {}", status.code(), status.message()),
        None => format!("{error:#}"),
    };
    let parts = text.split(|character: char| character.is_ascii_digit());
    let parts: Vec<_> = parts.filter(|part| !part.is_empty()).collect();
    format!("`{}`", parts.join("N"))
}

// === impl Calls ===

impl Calls {
    pub(super) fn failures(&self, kind: Kind) -> usize {
        self.of(kind).filter(|call| call.error.is_some()).count()
    }

    fn of(&self, kind: Kind) -> impl Iterator<Item = &Call> {
        self.0.iter().filter(move |call| call.kind == kind)
    }
}

/// Formats a Markdown table with a row for each kind of call that occurred.
impl fmt::Display for Calls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| Sidecar call | Calls | Failed | Slowest | Errors |")?;
        writeln!(f, "|---|--:|--:|--:|---|")?;
        for kind in [Kind::Certificate, Kind::Start, Kind::List] {
            if let Some(slowest) = self.of(kind).map(|call| call.duration).max() {
                let calls = self.of(kind).count();
                let failed = self.failures(kind);
                let errors = most_frequent(self.of(kind).filter_map(|call| call.error.clone()));
                writeln!(
                    f,
                    "| {kind:?} | {calls} | {failed} | {slowest:.1?} | {errors} |"
                )?;
            }
        }
        Ok(())
    }
}
