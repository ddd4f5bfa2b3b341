//! Limits the age of connections, so that clients periodically rebalance across replicas.

use std::time::Duration;

/// Returns the lifetime of a connection: `max_age` with up to 10% jitter in either direction.
/// Without jitter, connections that opened at the same time would also close at the same time.
/// `random` can be any random number.
///
/// Returns `None`, meaning no limit, if `max_age` is zero.
pub fn lifetime(max_age: Duration, random: u64) -> Option<Duration> {
    const STEPS: u32 = 1_000;
    let step = u32::try_from(random % u64::from(STEPS)).unwrap_or(0);
    (!max_age.is_zero()).then(|| max_age * 9 / 10 + max_age / 5 * step / STEPS)
}
