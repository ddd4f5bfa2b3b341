//! A work queue for controllers, with delays and retries.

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

/// A queue of keys to reconcile. Adding a key that is already queued does not create a duplicate.
/// The same key is never processed twice at the same time. Failed keys are retried with exponential
/// backoff.
///
/// The queue wraps kube's scheduler and adds the same logic as kube's `Controller`. Use it for
/// controllers whose keys do not correspond to the objects of a single watch.
pub struct WorkQueue<K> {
    concurrency: usize,
    retries: [Duration; 2],
    requests: UnboundedSender<ScheduleRequest<K>>,
    scheduler: Pin<Box<Scheduler<K, UnboundedReceiver<ScheduleRequest<K>>>>>,
    running: HashSet<K>,
    failures: HashMap<K, Backoff>,
}

// === impl WorkQueue ===

impl<K: Clone + Eq + Hash> WorkQueue<K> {
    /// Creates a queue that processes up to `concurrency` keys at a time. `retries` holds the
    /// initial and the maximum backoff after a failure.
    pub fn new(concurrency: usize, retries: [Duration; 2]) -> Self {
        let (requests, received) = unbounded();
        Self {
            concurrency,
            retries,
            requests,
            scheduler: Box::pin(scheduler(received)),
            running: HashSet::new(),
            failures: HashMap::new(),
        }
    }

    /// Schedules `key` to be processed after the delay `after`. If the key is already queued, it is
    /// processed at the earlier of the two times.
    pub fn add(&self, key: K, after: Duration) {
        let request = ScheduleRequest {
            message: key,
            run_at: Instant::now() + after,
        };
        // Sending cannot fail, because `self` owns the receiver.
        let _ = self.requests.unbounded_send(request);
    }

    /// Waits for the next key that is due. The key is in progress until [`Self::succeeded`] or
    /// [`Self::failed`] is called for it. This method is cancel safe.
    pub async fn next(&mut self) -> K {
        let running = &self.running;
        if running.len() >= self.concurrency {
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

    /// Marks `key` as processed, and resets its backoff.
    pub fn succeeded(&mut self, key: &K) {
        self.running.remove(key);
        self.failures.remove(key);
    }

    /// Marks `key` as failed, and schedules a retry. Returns the delay before the retry.
    pub fn failed(&mut self, key: K) -> Duration {
        self.running.remove(&key);
        let [initial, max] = self.retries;
        let backoff = self.failures.entry(key.clone());
        let wait = backoff
            .or_insert_with(|| Backoff::new(initial, max))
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

    /// Returns the next key, or `None` if no key is due within a second.
    async fn next(queue: &mut WorkQueue<&'static str>) -> Option<&'static str> {
        timeout(SECOND, queue.next()).await.ok()
    }

    #[tokio::test(start_paused = true)]
    async fn deduplicates_keys_and_requeues_key_added_in_progress() {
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
    async fn limits_concurrency() {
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
    async fn earliest_scheduled_time_wins() {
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
    async fn backoff_grows_until_success() {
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
