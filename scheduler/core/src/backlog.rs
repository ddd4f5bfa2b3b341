//! Counts the *backlog* of each app: its jobs that are due and not yet acknowledged.
//!
//! Autoscalers remove pods if the backlog is low, so the count may be too high but never too low.
//! Each replica counts the jobs of its partition as they change state. Reading a count therefore
//! takes constant time.

use std::{collections::HashMap, sync::Arc};

use jiff::{SignedDuration, Timestamp};
use trilby_model::NamespacedName;

use crate::partition::Partition;

/// Time after its last delivery during which an app still counts as busy.
///
/// An autoscaler reads only samples, and the replicas are not read at the same instant. Without
/// this period, short jobs and a workflow that is between two steps would look like an idle app.
/// The value is KEDA's default polling interval.
const BUSY_PERIOD: SignedDuration = SignedDuration::from_secs(30);

/// The part of an app's backlog that one replica knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    /// The partition of the jobs that the replica owns.
    pub partition: Partition,
    /// Number of the app's jobs in the partition that are due and not acknowledged.
    pub jobs: u64,
    /// True if one of the app's deliveries completed in the last 30 seconds.
    pub was_busy: bool,
}

/// The namespace and ID of an app. All jobs of the app share one allocation.
pub(crate) type App = Arc<NamespacedName>;

/// The backlog of every app that has jobs on this replica.
#[derive(Debug, Default)]
pub(crate) struct Backlogs(HashMap<App, Count>);

#[derive(Clone, Copy, Debug, Default)]
struct Count {
    jobs: u64,
    last_delivery: Option<Timestamp>,
}

/// Returns an app's backlog, which is at least 1 if the app was busy recently.
///
/// Returns `None` unless `shares` covers each partition exactly once. Replicas report partitions
/// that do not fit together while the ownership of jobs changes.
pub fn total(shares: &[Share]) -> Option<u64> {
    let count = shares.len() as u64;
    let is_reported = |index| {
        let partition = Partition { index, count };
        shares.iter().any(|share| share.partition == partition)
    };
    let is_complete = count > 0 && (0..count).all(is_reported);
    let jobs = shares.iter().map(|share| share.jobs);
    let jobs = jobs.fold(0, u64::saturating_add);
    let was_busy = shares.iter().any(|share| share.was_busy);
    is_complete.then(|| jobs.max(was_busy.into()))
}

// === impl Backlogs ===

impl Backlogs {
    /// Returns the shared allocation for an app's name.
    pub(crate) fn intern(&mut self, app: NamespacedName) -> App {
        if let Some((known, _)) = self.0.get_key_value(&app) {
            return Arc::clone(known);
        }
        let app = Arc::new(app);
        self.0.insert(Arc::clone(&app), Count::default());
        app
    }

    /// Counts one more job of `app`.
    pub(crate) fn add(&mut self, app: &App) {
        self.update(app, |count| count.jobs += 1);
    }

    /// Stops counting a job that was passed to [`Self::add`].
    pub(crate) fn remove(&mut self, app: &App) {
        self.update(app, |count| count.jobs -= 1);
    }

    /// Stops counting a job whose delivery has completed, and starts the app's [`BUSY_PERIOD`].
    pub(crate) fn complete(&mut self, app: &App, now: Timestamp) {
        self.update(app, |count| {
            count.jobs -= 1;
            count.last_delivery = Some(now);
        });
    }

    pub(crate) fn share(
        &self,
        app: &NamespacedName,
        partition: Partition,
        now: Timestamp,
    ) -> Share {
        let count = self.0.get(app).copied().unwrap_or_default();
        Share {
            partition,
            jobs: count.jobs,
            was_busy: count.was_busy(now),
        }
    }

    /// Forgets the apps that have no jobs and were not busy recently.
    pub(crate) fn sweep(&mut self, now: Timestamp) {
        self.0
            .retain(|app, count| Arc::strong_count(app) > 1 || count.was_busy(now));
    }

    fn update(&mut self, app: &App, change: impl FnOnce(&mut Count)) {
        if let Some(count) = self.0.get_mut(app) {
            change(count);
        }
    }
}

// === impl Count ===

impl Count {
    fn was_busy(&self, now: Timestamp) -> bool {
        self.last_delivery
            .is_some_and(|last| now.duration_since(last) <= BUSY_PERIOD)
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn share(index: u64, count: u64, jobs: u64) -> Share {
        Share {
            partition: Partition { index, count },
            jobs,
            was_busy: false,
        }
    }

    fn busy(share: Share) -> Share {
        Share {
            was_busy: true,
            ..share
        }
    }

    #[rstest]
    #[case::complete(&[share(1, 2, 3), share(0, 2, 4)], Some(7))]
    #[case::idle(&[share(0, 1, 0)], Some(0))]
    #[case::between_two_jobs(&[busy(share(0, 2, 0)), busy(share(1, 2, 0))], Some(1))]
    #[case::busy_period_adds_nothing(&[busy(share(0, 2, 0)), share(1, 2, 5)], Some(5))]
    #[case::no_replica(&[], None)]
    #[case::missing_replica(&[share(0, 3, 1), share(1, 3, 1)], None)]
    #[case::same_replica_twice(&[share(0, 2, 1), share(0, 2, 1)], None)]
    #[case::replica_is_joining(&[share(0, 2, 1), share(1, 3, 1)], None)]
    fn sums_only_a_complete_set_of_shares(#[case] shares: &[Share], #[case] sum: Option<u64>) {
        assert_eq!(total(shares), sum);
    }

    #[test]
    fn forgets_an_app_after_its_last_job_and_its_busy_period() {
        let now = Timestamp::UNIX_EPOCH;
        let mut backlogs = Backlogs::default();
        let _with_job = backlogs.intern(NamespacedName::new("shop", "cart"));
        let finished = backlogs.intern(NamespacedName::new("shop", "mail"));
        backlogs.add(&finished);
        backlogs.complete(&finished, now);
        drop(finished);
        backlogs.sweep(now + BUSY_PERIOD);
        assert_eq!(backlogs.0.len(), 2);
        backlogs.sweep(now + BUSY_PERIOD * 2);
        assert_eq!(backlogs.0.len(), 1);
    }
}
