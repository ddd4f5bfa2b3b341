//! Leases. The keys attached to a lease are deleted unless a client keeps renewing the lease.
//!
//! Leases are kept only in memory. The scheduler runs in the same process as the store, so no lease
//! holder survives a restart. All leased keys are therefore deleted when the store is opened.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use crate::error::Error;

/// Maximum number of leases. A scheduler needs only one.
const MAX_LEASES: usize = 1024;
/// Maximum TTL of a lease, in seconds. etcd has the same limit.
const MAX_TTL_SECONDS: i64 = 9_000_000_000;

/// The TTL in seconds and the expiration time of each lease, by lease ID.
#[derive(Debug, Default)]
pub(crate) struct Leases(HashMap<i64, (i64, Instant)>);

// === impl Leases ===

impl Leases {
    /// Grants a lease, and returns its TTL in seconds. A `ttl` below 1 is raised to 1.
    ///
    /// # Errors
    /// Fails if the ID is in use, there are too many leases, or `ttl` exceeds [`MAX_TTL_SECONDS`].
    pub(crate) fn grant(&mut self, id: i64, ttl: i64, now: Instant) -> Result<i64, Error> {
        if self.0.contains_key(&id) {
            return Err(Error::LeaseExists);
        }
        if ttl > MAX_TTL_SECONDS {
            return Err(Error::LeaseTooLong);
        }
        if self.0.len() == MAX_LEASES {
            return Err(Error::TooManyRequests);
        }
        let ttl = ttl.max(1);
        self.0.insert(id, (ttl, expiration(now, ttl)));
        Ok(ttl)
    }

    /// Renews a lease for its full TTL. Returns the TTL in seconds, or `None` if the lease does not
    /// exist.
    pub(crate) fn renew(&mut self, id: i64, now: Instant) -> Option<i64> {
        let (ttl, expiration) = self.0.get_mut(&id)?;
        *expiration = self::expiration(now, *ttl);
        Some(*ttl)
    }

    /// Returns true if the lease exists, so that keys can be attached to it.
    pub(crate) fn contains(&self, id: i64) -> bool {
        self.0.contains_key(&id)
    }

    /// Removes a lease. Returns true if it existed.
    pub(crate) fn remove(&mut self, id: i64) -> bool {
        self.0.remove(&id).is_some()
    }

    /// Returns the IDs of the leases that have expired at `now`.
    pub(crate) fn expired(&self, now: Instant) -> Vec<i64> {
        let expired = self
            .0
            .iter()
            .filter(|(_, (_, expiration))| *expiration <= now);
        expired.map(|(id, _)| *id).collect()
    }
}

fn expiration(now: Instant, ttl: i64) -> Instant {
    now + Duration::from_secs(ttl.unsigned_abs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leases_expire_unless_renewed() {
        let mut leases = Leases::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        leases.grant(1, 10, start).unwrap();
        assert!(matches!(
            leases.grant(1, 10, start),
            Err(Error::LeaseExists)
        ));
        assert!(matches!(
            leases.grant(2, i64::MAX, start),
            Err(Error::LeaseTooLong)
        ));
        assert_eq!(leases.renew(1, at(9)), Some(10));
        assert!(leases.expired(at(18)).is_empty());
        assert_eq!(leases.expired(at(19)), [1]);
        assert!(leases.remove(1) && !leases.remove(1));
        assert_eq!(leases.renew(1, at(19)), None);
    }
}
