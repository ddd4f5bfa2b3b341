//! Reports the delivery state of jobs, as counts and as lists.

use std::collections::{BTreeMap, BinaryHeap};

use jiff::{SignedDuration, Timestamp};

use super::entry::{Entry, State};
use crate::name;

/// Delay after which a due job counts as overdue. If a replica crashes, other replicas take over
/// its jobs in less time than this.
pub const OVERDUE_AFTER: SignedDuration = SignedDuration::from_mins(1);

/// The delivery state of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum JobState {
    /// The job waits for its next scheduled time.
    Scheduled,
    /// The job's first delivery waits for a concurrency limit or for its acknowledgment.
    Running,
    /// A delivery of the job failed and is being retried.
    Retrying,
    /// The job has been due for more than a minute and is not acknowledged. A workflow step that
    /// was handed to the streams is never overdue.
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

/// The delivery state of one job. Jobs are ordered by due time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobStatus<'j> {
    /// The time of the next delivery, which may be in the past.
    pub due: Timestamp,
    /// The prefix of the composed name that identifies the app or actor type.
    pub consumer: &'j str,
    /// The rest of the composed name.
    pub name: &'j str,
    /// The delivery state.
    pub state: JobState,
    /// Number of failed deliveries for the current scheduled time.
    pub attempts: u32,
}

/// The position of one job in its delivery cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// One of `held`, `scheduled`, `undeliverable`, `in_flight` and `finished`.
    pub state: &'static str,
    /// The time of the current or next delivery, or `None` if the job has no ticks left.
    pub due: Option<Timestamp>,
    /// Number of failed deliveries for the current scheduled time.
    pub failures: u32,
}

// === impl Snapshot ===

impl Snapshot {
    pub(super) fn of(entry: &Entry) -> Self {
        Self {
            state: match entry.state {
                State::Held => "held",
                State::Queued | State::Writing => "scheduled",
                State::Staged => "undeliverable",
                State::InFlight(_) => "in_flight",
                State::Finishing => "finished",
            },
            due: (entry.state != State::Finishing).then_some(entry.due),
            failures: entry.attempts(),
        }
    }
}

// === impl Summary ===

impl Default for Summary {
    fn default() -> Self {
        Self {
            jobs: BTreeMap::new(),
            due: Timestamp::MAX,
        }
    }
}

impl Summary {
    /// Counts jobs that have the same state. `due` is the earliest of their due times.
    pub fn add(&mut self, state: JobState, jobs: u32, due: Timestamp) {
        let count = self.jobs.entry(state).or_default();
        *count = count.saturating_add(jobs);
        self.due = self.due.min(due);
    }
}

// === impl JobState ===

impl JobState {
    /// Returns the state of a job that may not be in memory. `is_served` is true if a stream accepts
    /// the jobs of `consumer`.
    pub fn of_stored(
        consumer: &str,
        is_served: bool,
        due: Timestamp,
        attempts: u32,
        now: Timestamp,
    ) -> Self {
        let state = match is_served {
            _ if due > now => State::Queued,
            true => State::InFlight(0),
            false => State::Staged,
        };
        Self::classify(state, consumer, now.duration_since(due), attempts)
    }

    fn of(entry: &Entry, consumer: &str, now: Timestamp) -> Self {
        let delay = now.duration_since(entry.due);
        Self::classify(entry.state, consumer, delay, entry.attempts())
    }

    fn classify(state: State, consumer: &str, delay: SignedDuration, attempts: u32) -> Self {
        let is_in_flight = matches!(state, State::InFlight(_));
        let is_late = delay > OVERDUE_AFTER;
        // daprd makes each step due at the start of its workflow, and acknowledges an activity only
        // when it has finished. It also fails a running activity whose actor moves to another pod.
        let is_running_step = || is_in_flight && name::is_workflow(consumer);
        match state {
            State::Staged => Self::Undeliverable,
            _ if is_late && !is_running_step() => Self::Overdue,
            _ if attempts > 0 => Self::Retrying,
            State::InFlight(_) => Self::Running,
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
        let consumer = entry.consumer(name);
        let summary: &mut Summary = all.entry(consumer).or_default();
        summary.add(JobState::of(entry, consumer, now), 1, entry.due);
    }
    all
}

/// Returns the `limit` jobs of a namespace that are due first, and the number of further jobs. Only
/// jobs whose composed name contains `text` after the namespace are considered.
pub(super) fn earliest<'j>(
    jobs: impl Iterator<Item = (&'j str, &'j Entry)>,
    (namespace, text): (&str, &str),
    limit: usize,
    now: Timestamp,
) -> (Vec<JobStatus<'j>>, usize) {
    let prefixes = name::of_namespace(namespace);
    let matches = |name: &str| {
        let mut rests = prefixes
            .iter()
            .filter_map(|prefix| name.strip_prefix(prefix));
        rests.any(|rest| rest.contains(text))
    };
    let mut earliest = BinaryHeap::new();
    let mut omitted = 0;
    for (name, entry) in
        jobs.filter(|(name, entry)| entry.state != State::Finishing && matches(name))
    {
        // Most jobs are due later than all listed jobs.
        if earliest.len() == limit
            && earliest
                .peek()
                .is_some_and(|last: &JobStatus<'_>| last.due < entry.due)
        {
            omitted += 1;
            continue;
        }
        let consumer = entry.consumer(name);
        earliest.push(JobStatus {
            due: entry.due,
            consumer,
            name: &name[consumer.len()..],
            state: JobState::of(entry, consumer, now),
            attempts: entry.attempts(),
        });
        if earliest.len() > limit {
            earliest.pop();
            omitted += 1;
        }
    }
    (earliest.into_sorted_vec(), omitted)
}
