//! Counts the jobs of each app and actor type by delivery state.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::entry::{Entry, State};

/// Delay after which a due job counts as overdue. If a replica crashes, other replicas take over
/// its jobs in less time than this.
const OVERDUE_AFTER: SignedDuration = SignedDuration::from_mins(1);

/// The delivery state of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum JobState {
    /// The job waits for its next scheduled time, or for the acknowledgment of a recent delivery.
    Scheduled,
    /// A delivery of the job failed and is being retried.
    Retrying,
    /// The job has been due for more than a minute and is not acknowledged.
    Overdue,
    /// The job is due, but no connected sidecar accepts it.
    Undeliverable,
}

/// A summary of the jobs that a replica owns for one app or actor type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// Number of jobs in each state. States without jobs are omitted.
    pub jobs: BTreeMap<JobState, u32>,
    /// The earliest due time of these jobs, which may be in the past.
    pub due: Timestamp,
}

// === impl JobState ===

impl JobState {
    fn of(entry: &Entry, now: Timestamp) -> Self {
        match entry.state {
            State::Staged => Self::Undeliverable,
            _ if now.duration_since(entry.due) > OVERDUE_AFTER => Self::Overdue,
            _ if entry.has_failed() => Self::Retrying,
            _ => Self::Scheduled,
        }
    }
}

/// Summarizes the jobs of each app and actor type ([`crate::name::consumer`]). Each item of `jobs`
/// is a job's composed name and its entry.
pub(super) fn summaries<'j>(
    jobs: impl Iterator<Item = (&'j str, &'j Entry)>,
    now: Timestamp,
) -> BTreeMap<&'j str, Summary> {
    let mut all = BTreeMap::new();
    for (name, entry) in jobs.filter(|(_, entry)| entry.state != State::Finishing) {
        let summary = all.entry(entry.consumer(name)).or_insert(Summary {
            jobs: BTreeMap::new(),
            due: entry.due,
        });
        *summary.jobs.entry(JobState::of(entry, now)).or_default() += 1;
        summary.due = summary.due.min(entry.due);
    }
    all
}
