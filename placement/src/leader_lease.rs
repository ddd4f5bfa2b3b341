//! The lease that limits how long this replica may send tables.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use tokio::time::Instant;

/// The lease that a leader must hold to send tables. Clones share the same lease.
///
/// The lease is checked immediately before each write to a sidecar. A paused or partitioned leader
/// cannot renew its lease. It therefore stops sending before another leader can be elected.
#[derive(Clone, Debug)]
pub struct LeaderLease {
    since: Instant,
    /// The expiry time, in nanoseconds after `since`.
    until: Arc<AtomicU64>,
}

/// The expiry value of a lease that never expires.
const UNLIMITED: u64 = u64::MAX;

// === impl LeaderLease ===

impl LeaderLease {
    /// Returns a lease that has already expired.
    pub fn none() -> Self {
        Self {
            since: Instant::now(),
            until: Arc::default(),
        }
    }

    /// Returns a lease that never expires, for a replica without peers.
    pub fn unlimited() -> Self {
        let lease = Self::none();
        lease.renew_unlimited();
        lease
    }

    pub(crate) fn renew_unlimited(&self) {
        self.until.store(UNLIMITED, Ordering::Release);
    }

    /// Extends the lease to `until`. Does nothing if the lease already expires later.
    pub(crate) fn renew(&self, until: Instant) {
        let nanoseconds = until.saturating_duration_since(self.since).as_nanos();
        let until = u64::try_from(nanoseconds).unwrap_or(UNLIMITED);
        self.until.fetch_max(until, Ordering::AcqRel);
    }

    pub(crate) fn revoke(&self) {
        self.until.store(0, Ordering::Release);
    }

    /// Returns true if the lease has not expired, so tables may be sent.
    pub fn is_valid(&self) -> bool {
        match self.until.load(Ordering::Acquire) {
            UNLIMITED => true,
            until => self.since.elapsed() < Duration::from_nanos(until),
        }
    }

    /// Waits until the lease expires.
    pub(crate) async fn expired(&self) {
        while self.is_valid() {
            let until = Duration::from_nanos(self.until.load(Ordering::Acquire));
            tokio::time::sleep_until(self.since + until).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{future::poll_fn, pin::pin};

    use tokio::time::{advance, sleep_until};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn expires_unless_renewed() {
        let lease = LeaderLease::none();
        let now = Instant::now();
        assert!(!lease.is_valid());
        lease.renew(now + Duration::from_millis(300));
        lease.renew(now + Duration::from_millis(1));
        sleep_until(now + Duration::from_millis(2)).await;
        assert!(lease.is_valid(), "renewal must not shorten the lease");
        lease.expired().await;
        assert_eq!(now.elapsed().as_millis(), 300);
    }

    #[tokio::test(start_paused = true)]
    async fn waits_without_polling_after_hours_of_uptime() {
        let lease = LeaderLease::none();
        advance(Duration::from_hours(2)).await;
        lease.renew(Instant::now() + Duration::from_secs(2));
        let mut expired = pin!(lease.expired());
        let mut polls = 0;
        poll_fn(|context| {
            polls += 1;
            assert!(polls < 10, "woken too often");
            expired.as_mut().poll(context)
        })
        .await;
        assert!(!lease.is_valid());
    }

    #[test]
    fn an_unlimited_lease_can_be_revoked() {
        let lease = LeaderLease::unlimited();
        assert!(lease.is_valid());
        lease.revoke();
        assert!(!lease.is_valid());
    }
}
