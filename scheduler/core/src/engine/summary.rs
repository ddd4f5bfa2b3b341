//! How many jobs each app and actor type has, and whether they are delivered in time.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::entry::{Entry, State};

/// Longer than another replica takes to get the jobs of one that died.
const OVERDUE_AFTER: SignedDuration = SignedDuration::from_mins(1);

/// What a job waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum JobState {
    /// Its next tick, or the acknowledgement of one that is recent.
    Scheduled,
    /// Another attempt at a delivery that failed.
    Retrying,
    /// It has been due for more than a minute, and is not acknowledged.
    Overdue,
    /// It is due, and no sidecar that takes it is connected.
    Undeliverable,
}

/// The jobs of one app or actor type that a replica owns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// How many are in each state; states without jobs are left out.
    pub jobs: BTreeMap<JobState, u32>,
    /// When the first of them is due, or was.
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

/// By [`crate::name::consumer`], of jobs with their composed names.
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
