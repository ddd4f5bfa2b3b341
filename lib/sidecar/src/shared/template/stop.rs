//! How a pod of a shared instance ends without a lost event.
//!
//! ```text
//! deleted                              delay                grace            drain
//!    | proxy: not ready, clients leave    |                   | SIGTERM        |
//!    | daprd: preStop sleeps, serves on   | ends what it does | gone           | gone
//! ```
//!
//! The kubelet stops the proxy, a native sidecar, when daprd has ended: what daprd still delivers
//! reaches the app, and what apps still call reaches daprd.

use trilby_config::GoDuration;

use crate::options::Shutdown;

/// daprd goes on for so long where nobody says otherwise, in seconds: other apps' daprds remember
/// its address for 20 (`docs/concepts/injection.md`).
const DELAY: u32 = 25;
/// What daprd takes for "nobody said" (Dapr: `pkg/runtime/config.go`), in seconds.
const GRACE: u64 = 5;
/// What the proxy takes at most for calls that still run (its `--drain-timeout`), in seconds.
const DRAIN: u64 = 15;
/// What processes take to end and the kubelet to notice, in seconds.
const MARGIN: u64 = 5;

/// How long daprd of one instance goes on after its pod was deleted, in seconds. None where it
/// blocks its shutdown by itself, because somebody says so, and before Kubernetes 1.30.
pub(super) fn delay(shutdown: &Shutdown) -> Option<u32> {
    let delay = shutdown.delay.filter(|_| shutdown.block.is_none())?;
    Some(if delay == 0 { DELAY } else { delay })
}

/// `terminationGracePeriodSeconds`: longer than all steps together.
pub(super) fn seconds(shutdown: &Shutdown) -> i64 {
    let block = shutdown.block.as_deref().unwrap_or_default();
    let block = block.parse::<GoDuration>().ok();
    let block = block.and_then(GoDuration::as_std).unwrap_or_default();
    let steps = [
        delay(shutdown).unwrap_or_default().into(),
        block.as_secs() + 1,
        u64::try_from(shutdown.grace).unwrap_or(GRACE),
        DRAIN,
        MARGIN,
    ];
    let all = steps
        .iter()
        .fold(0_u64, |sum, step| sum.saturating_add(*step));
    i64::try_from(all).unwrap_or(i64::MAX)
}
