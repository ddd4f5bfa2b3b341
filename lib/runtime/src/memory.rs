//! Gives the system back what a burst of requests has needed.
//!
//! glibc keeps for ever what was freed below something that is still used, in a heap for each thread.

use std::{convert::Infallible, time::Duration};

use tokio::time::sleep;

use crate::collector::resident_bytes;

/// Between two looks at how much there is.
const INTERVAL: Duration = Duration::from_secs(30);

/// So many bytes more than after the last time are worth it. A process at rest never gets there.
const TRIM_THRESHOLD: i64 = 1024 * 1024;

/// Bytes that may stay free at the end of a heap. That is glibc's own default, but as long as nobody sets it,
/// it grows to twice the largest block that was ever freed, and [`give_back`] does not reach all heaps' ends.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
const FREE_AT_END: i32 = 128 * 1024;

/// Gives memory back whenever there has come more.
pub(crate) async fn give_back() -> Infallible {
    let mut needed = 0;
    loop {
        sleep(INTERVAL).await;
        let resident = resident_bytes().unwrap_or_default();
        if resident > needed + TRIM_THRESHOLD {
            trim();
            needed = resident_bytes().unwrap_or_default();
        }
        needed = needed.min(resident);
    }
}

/// Other systems and C libraries have their own ways.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
fn trim() {}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(unsafe_code, reason = "glibc can't be asked in another way")]
fn trim() {
    // SAFETY: it may be called at any time by any thread, and touches no memory that is in use.
    unsafe { libc::malloc_trim(0) };
}

/// Bounds what heaps keep at their ends.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub(crate) fn bound_heaps() {}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(unsafe_code, reason = "glibc can't be asked in another way")]
pub(crate) fn bound_heaps() {
    // SAFETY: it sets a number, and glibc's lock guards that.
    unsafe { libc::mallopt(libc::M_TRIM_THRESHOLD, FREE_AT_END) };
}

#[cfg(all(test, target_os = "linux", target_env = "gnu"))]
mod tests {
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_burst_leaves_no_memory_behind() {
        const BLOCKS: usize = 40_000;
        const SIZE: usize = 1000;
        let mut burst: Vec<_> = (0..BLOCKS).map(|_| vec![1_u8; SIZE]).collect();
        // What is used still, at the end of the heap, has glibc keep all before it.
        let used = burst.pop();
        drop(burst);
        let before = resident_bytes().unwrap();
        assert!(timeout(INTERVAL * 2, give_back()).await.is_err());
        let given_back = before - resident_bytes().unwrap();
        assert!(
            given_back > (BLOCKS * SIZE / 2).try_into().unwrap(),
            "{given_back}"
        );
        drop(used);
    }
}
