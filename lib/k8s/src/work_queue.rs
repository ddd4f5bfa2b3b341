//! What a controller has to work on, and when.

use std::{
    collections::{HashMap, HashSet},
    future::pending,
    hash::Hash,
    pin::Pin,
    time::Duration,
};

use futures::{
    StreamExt,
    channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded},
};
use kube::runtime::scheduler::{ScheduleRequest, Scheduler, scheduler};
use tokio::time::Instant;
use trilby_runtime::Backoff;

/// A queue with delays. A key is in it once, however often it is added, and is not worked on twice
/// at once. What failed comes again, later each time.
///
/// It is kube's scheduler with what its own `Controller` has around it, for controllers whose keys
/// are no objects that one watch follows.
pub struct WorkQueue<K> {
    at_once: usize,
    retries: [Duration; 2],
    requests: UnboundedSender<ScheduleRequest<K>>,
    scheduler: Pin<Box<Scheduler<K, UnboundedReceiver<ScheduleRequest<K>>>>>,
    running: HashSet<K>,
    failures: HashMap<K, Backoff>,
}

// === impl WorkQueue ===

impl<K: Clone + Eq + Hash> WorkQueue<K> {
    /// Up to `at_once` keys are worked on at once. The first and the longest wait after failures
    /// are `retries`.
    pub fn new(at_once: usize, retries: [Duration; 2]) -> Self {
        let (requests, received) = unbounded();
        Self {
            at_once,
            retries,
            requests,
            scheduler: Box::pin(scheduler(received)),
            running: HashSet::new(),
            failures: HashMap::new(),
        }
    }

    /// Asks for work on a key after a while, or sooner if that was asked for already.
    pub fn add(&self, key: K, after: Duration) {
        let request = ScheduleRequest {
            message: key,
            run_at: Instant::now() + after,
        };
        // The other end is in here.
        let _ = self.requests.unbounded_send(request);
    }

    /// The next key that is due. It is worked on until [`Self::succeeded`] or [`Self::failed`]. May
    /// be dropped before its end.
    pub async fn next(&mut self) -> K {
        let running = &self.running;
        if running.len() >= self.at_once {
            return pending().await;
        }
        let scheduler = self.scheduler.as_mut();
        let mut due = scheduler.hold_unless(|key| !running.contains(key));
        let Some(key) = due.next().await else {
            return pending().await;
        };
        self.running.insert(key.clone());
        key
    }

    /// Ends the work on a key.
    pub fn succeeded(&mut self, key: &K) {
        self.running.remove(key);
        self.failures.remove(key);
    }

    /// The same, to be tried again. Returns when.
    pub fn failed(&mut self, key: K) -> Duration {
        self.running.remove(&key);
        let [first, longest] = self.retries;
        let backoff = self.failures.entry(key.clone());
        let wait = backoff
            .or_insert_with(|| Backoff::new(first, longest))
            .next_wait();
        self.add(key, wait);
        wait
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{sleep, timeout};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn queue() -> WorkQueue<&'static str> {
        WorkQueue::new(2, [SECOND, SECOND * 60])
    }

    /// The next key, if there is one before a second has passed.
    async fn next(queue: &mut WorkQueue<&'static str>) -> Option<&'static str> {
        timeout(SECOND, queue.next()).await.ok()
    }

    #[tokio::test(start_paused = true)]
    async fn a_key_is_worked_on_once_at_a_time_and_none_is_forgotten() {
        let mut queue = queue();
        queue.add("a", Duration::ZERO);
        queue.add("a", Duration::ZERO);
        assert_eq!(next(&mut queue).await, Some("a"));
        assert_eq!(next(&mut queue).await, None);
        queue.add("a", Duration::ZERO);
        assert_eq!(next(&mut queue).await, None);
        queue.succeeded(&"a");
        assert_eq!(next(&mut queue).await, Some("a"));
    }

    #[tokio::test(start_paused = true)]
    async fn no_more_are_worked_on_than_may_be() {
        let mut queue = queue();
        for key in ["a", "b", "c"] {
            queue.add(key, Duration::ZERO);
        }
        let first = next(&mut queue).await.unwrap();
        assert!(next(&mut queue).await.is_some());
        assert_eq!(next(&mut queue).await, None);
        queue.succeeded(&first);
        assert!(next(&mut queue).await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn the_soonest_time_counts() {
        let mut queue = queue();
        for seconds in [9, 3, 7] {
            queue.add("a", SECOND * seconds);
        }
        assert_eq!(next(&mut queue).await, None);
        sleep(SECOND * 2).await;
        assert_eq!(next(&mut queue).await, Some("a"));
        queue.succeeded(&"a");
        sleep(SECOND * 9).await;
        assert_eq!(next(&mut queue).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn waits_grow_until_a_success() {
        let mut queue = queue();
        let mut waits = Vec::new();
        for _ in 0..4 {
            queue.add("a", Duration::ZERO);
            let key = queue.next().await;
            waits.push(queue.failed(key));
        }
        assert!(waits.is_sorted(), "{waits:?}");
        assert!(waits[3] >= SECOND * 8);
        queue.succeeded(&"a");
        assert!(queue.failed("a") <= SECOND * 2);
    }
}
