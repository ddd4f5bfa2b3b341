//! Returns memory to the operating system after a burst of requests.
//!
//! glibc has a heap for each thread. On its own, glibc releases free memory only from the top of a
//! heap, above the last allocation that is still in use.

use std::time::Duration;

use tokio::time::sleep;

use crate::collector::resident_bytes;

/// Interval between checks of the resident memory.
const INTERVAL: Duration = Duration::from_secs(30);

/// Growth of the resident memory that triggers the next release of free memory to the operating
/// system, in bytes. An idle process never reaches this threshold.
const TRIM_THRESHOLD: i64 = 1024 * 1024;

/// Maximum free space that glibc keeps at the top of a heap, in bytes.
///
/// The value equals glibc's default, but must be set explicitly. Otherwise, glibc raises the limit
/// to twice the size of the largest block ever freed. [`trim_periodically`] is not enough, because
/// it does not reach the top of every heap.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
const MAX_FREE_AT_HEAP_TOP: i32 = 128 * 1024;

/// Releases free memory to the operating system whenever the resident memory has grown. Runs
/// forever.
pub(crate) async fn trim_periodically() -> ! {
    let mut baseline = 0;
    loop {
        sleep(INTERVAL).await;
        let resident = resident_bytes().unwrap_or_default();
        if resident > baseline + TRIM_THRESHOLD {
            trim();
            baseline = resident_bytes().unwrap_or_default();
        }
        baseline = baseline.min(resident);
    }
}

/// Does nothing. Other operating systems and C libraries manage free memory themselves.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
fn trim() {}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(unsafe_code, reason = "malloc_trim has no safe wrapper")]
fn trim() {
    // SAFETY: any thread may call `malloc_trim` at any time, and it does not touch memory that is
    // in use.
    unsafe { libc::malloc_trim(0) };
}

/// Does nothing. Only glibc needs a limit on the free space at the top of its heaps.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub(crate) fn bound_heaps() {}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(unsafe_code, reason = "mallopt has no safe wrapper")]
pub(crate) fn bound_heaps() {
    // SAFETY: `mallopt` only sets an integer parameter, under glibc's own lock.
    unsafe { libc::mallopt(libc::M_TRIM_THRESHOLD, MAX_FREE_AT_HEAP_TOP) };
}

#[cfg(all(test, target_os = "linux", target_env = "gnu"))]
mod tests {
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn releases_memory_after_burst() {
        const BLOCKS: usize = 40_000;
        const SIZE: usize = 1000;
        let mut burst: Vec<_> = (0..BLOCKS).map(|_| vec![1_u8; SIZE]).collect();
        // A live allocation at the top of the heap makes glibc keep all the memory below it.
        let used = burst.pop();
        drop(burst);
        let before = resident_bytes().unwrap();
        assert!(timeout(INTERVAL * 2, trim_periodically()).await.is_err());
        let released = before - resident_bytes().unwrap();
        assert!(
            released > (BLOCKS * SIZE / 2).try_into().unwrap(),
            "{released}"
        );
        drop(used);
    }
}
