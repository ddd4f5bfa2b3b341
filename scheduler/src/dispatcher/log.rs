//! Writes the debug log that explains why a job has fired or has not.

use trilby_scheduler_core::scheduler::Explanation;

/// Logs each change of the reason why no job can fire.
#[derive(Debug, Default)]
pub(super) struct Obstacles {
    last: Option<&'static str>,
}

pub(super) fn decision(explanation: &Explanation) {
    let Explanation {
        job,
        decision,
        snapshot,
    } = explanation;
    tracing::debug!(
        job,
        stream = decision.stream().map(|stream| stream.0),
        state = snapshot.map(|job| job.state),
        due = snapshot
            .and_then(|job| job.due)
            .map(tracing::field::display),
        failures = snapshot.map(|job| job.failures).filter(|count| *count > 0),
        "{decision}"
    );
}

impl Obstacles {
    pub(super) fn observe(&mut self, obstacle: Option<&'static str>) {
        if std::mem::replace(&mut self.last, obstacle) == obstacle {
            return;
        }
        if let Some(reason) = obstacle {
            tracing::debug!(reason, "this replica fires no jobs");
        } else {
            tracing::debug!("this replica fires due jobs");
        }
    }
}
