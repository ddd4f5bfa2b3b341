//! How much of something each of many may have at once.

use std::{collections::HashMap, hash::Hash, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Up to `each` shares for every key. Clones are the same quota.
#[derive(Debug)]
pub struct Quota<K: Eq + Hash> {
    each: usize,
    taken: Arc<Mutex<HashMap<K, Arc<Semaphore>>>>,
}

/// One share, until it is dropped.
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
            each: self.each,
            taken: Arc::clone(&self.taken),
        }
    }
}

impl<K: Clone + Eq + Hash> Quota<K> {
    /// Nobody has a share yet.
    pub fn new(each: usize) -> Self {
        Self {
            each,
            taken: Arc::default(),
        }
    }

    /// So many shares for `key` as one, at once or not at all.
    pub fn try_take_many(&self, key: K, count: usize) -> Option<Share<K>> {
        let mut share = self.share(key);
        let shares = self.shares(&share.key);
        let permit = shares.try_acquire_many_owned(u32::try_from(count).ok()?);
        share.permit = Some(permit.ok()?);
        Some(share)
    }

    /// Whether `key` has a share, or waits for one.
    pub fn is_used_by(&self, key: &K) -> bool {
        self.taken.lock().contains_key(key)
    }

    /// A share for `key`, once there is one; who asked first gets it first.
    pub async fn take(&self, key: K) -> Share<K> {
        self.take_many(key, 1).await
    }

    /// So many shares for `key` as one, or all that there are if those are fewer.
    pub async fn take_many(&self, key: K, count: usize) -> Share<K> {
        let mut share = self.share(key);
        let shares = self.shares(&share.key);
        let count = u32::try_from(count.min(self.each)).unwrap_or(u32::MAX);
        // It fails only if the semaphore is closed, which nobody does.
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
            .or_insert_with(|| Arc::new(Semaphore::new(self.each)));
        Arc::clone(shares)
    }
}

/// Nothing is remembered of who has no share and waits for none.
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
    async fn one_that_has_all_its_shares_leaves_those_of_others() {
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
    async fn who_waits_gets_the_next_share() {
        let quota = Quota::new(1);
        let first = quota.take("a").await;
        let mut second = std::pin::pin!(quota.take("a"));
        assert!(futures_pending(second.as_mut()).await);
        drop(first);
        drop(second.await);
        assert!(quota.taken.lock().is_empty());
    }

    #[tokio::test]
    async fn more_than_there_are_is_all() {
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
