//! Per-key limits on the concurrent use of a resource.

use std::{collections::HashMap, hash::Hash, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A semaphore per key: each key may hold a fixed number of permits at a time. Clones share the
/// same state.
#[derive(Debug)]
pub struct Quota<K: Eq + Hash> {
    limit: usize,
    taken: Arc<Mutex<HashMap<K, Arc<Semaphore>>>>,
}

/// One or more permits of a [`Quota`]. They are released on drop.
#[derive(Debug)]
pub struct Share<K: Eq + Hash> {
    quota: Quota<K>,
    key: K,
    permit: Option<OwnedSemaphorePermit>,
}

// === impl Quota ===

impl<K: Eq + Hash> Clone for Quota<K> {
    fn clone(&self) -> Self {
        Self {
            limit: self.limit,
            taken: Arc::clone(&self.taken),
        }
    }
}

impl<K: Clone + Eq + Hash> Quota<K> {
    /// Creates a quota that allows each key up to `limit` permits.
    pub fn new(limit: usize) -> Self {
        Self {
            limit,
            taken: Arc::default(),
        }
    }

    /// Returns the number of permits that each key may hold.
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// Takes `count` permits for `key` without waiting. Returns `None` if fewer are available.
    pub fn try_take_many(&self, key: K, count: usize) -> Option<Share<K>> {
        let mut share = self.share(key);
        let shares = self.shares(&share.key);
        let permit = shares.try_acquire_many_owned(u32::try_from(count).ok()?);
        share.permit = Some(permit.ok()?);
        Some(share)
    }

    /// Returns true if `key` holds a permit or is waiting for one.
    pub fn is_used_by(&self, key: &K) -> bool {
        self.taken.lock().contains_key(key)
    }

    /// Waits for one permit for `key`. Waiters are served in FIFO order.
    pub async fn take(&self, key: K) -> Share<K> {
        self.take_many(key, 1).await
    }

    /// Waits for `count` permits for `key`. If `count` exceeds the limit, takes all of the key's
    /// permits instead.
    pub async fn take_many(&self, key: K, count: usize) -> Share<K> {
        let mut share = self.share(key);
        let shares = self.shares(&share.key);
        let count = u32::try_from(count.min(self.limit)).unwrap_or(u32::MAX);
        // Acquiring only fails on a closed semaphore, and this one is never closed.
        share.permit = shares.acquire_many_owned(count).await.ok();
        share
    }

    fn share(&self, key: K) -> Share<K> {
        Share {
            quota: self.clone(),
            key,
            permit: None,
        }
    }

    fn shares(&self, key: &K) -> Arc<Semaphore> {
        let mut taken = self.taken.lock();
        let shares = taken
            .entry(key.clone())
            .or_insert_with(|| Arc::new(Semaphore::new(self.limit)));
        Arc::clone(shares)
    }
}

/// Removes the key's entry once it has no holders or waiters, so that unused keys take no memory.
impl<K: Eq + Hash> Drop for Share<K> {
    fn drop(&mut self) {
        self.permit = None;
        let mut taken = self.quota.taken.lock();
        if taken
            .get(&self.key)
            .is_some_and(|shares| Arc::strong_count(shares) == 1)
        {
            taken.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn exhausted_key_does_not_affect_other_keys() {
        let quota = Quota::new(2);
        let shares = [quota.try_take_many("a", 1), quota.try_take_many("a", 1)];
        assert!(shares.iter().all(Option::is_some));
        assert!(quota.try_take_many("a", 1).is_none());
        assert!(quota.try_take_many("b", 1).is_some());
        drop(shares);
        assert!(quota.try_take_many("a", 1).is_some());
        assert!(quota.taken.lock().is_empty());
    }

    #[tokio::test]
    async fn waiter_gets_released_permit() {
        let quota = Quota::new(1);
        let first = quota.take("a").await;
        let mut second = std::pin::pin!(quota.take("a"));
        assert!(futures_pending(second.as_mut()).await);
        drop(first);
        drop(second.await);
        assert!(quota.taken.lock().is_empty());
    }

    #[tokio::test]
    async fn request_above_limit_takes_all_permits() {
        let quota = Quota::new(3);
        let all = quota.take_many("a", 5).await;
        assert!(quota.try_take_many("a", 1).is_none());
        drop(all);
        assert!(quota.try_take_many("a", 1).is_some());
    }

    async fn futures_pending<F: Future>(mut future: std::pin::Pin<&mut F>) -> bool {
        std::future::poll_fn(|context| {
            std::task::Poll::Ready(future.as_mut().poll(context).is_pending())
        })
        .await
    }
}
