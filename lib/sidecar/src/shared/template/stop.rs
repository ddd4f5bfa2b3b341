//! Shutdown timing that lets a shared instance's pod terminate without losing events.
//!
//! ```text
//! deleted                              delay                grace            drain
//!    | proxy: asks its clients to leave   |                   | SIGTERM        |
//!    | daprd: serves during preStop       | finishes requests | exited         | exited
//! ```
//!
//! The proxy is a native sidecar, so the kubelet stops it only after daprd has exited. Until then,
//! daprd can still deliver events to the app, and apps can still call daprd.

use crate::{SidecarConfig, options::Shutdown};

/// Default time that daprd keeps running after its pod is deleted, in seconds. The daprd processes of
/// other apps cache the pod's address for 20 seconds, and DNS usually for 5 (`docs/concepts/shutdown.md`).
/// The rest is for a busy cluster, in which the address leaves DNS late.
const DELAY: u32 = 30;
/// daprd's default graceful shutdown timeout, in seconds (Dapr: `pkg/runtime/config.go`).
const DEFAULT_GRACE_SECONDS: u64 = 5;
/// Maximum time that the proxy waits for in-flight requests (its `--drain-timeout`), in seconds.
const DRAIN: u64 = 15;
/// Extra time for processes to exit and for the kubelet to detect their exit, in seconds.
const MARGIN: u64 = 5;

/// Returns a copy of `config` whose default shutdown delay is at least [`DELAY`].
pub(super) fn with_long_delay(config: &SidecarConfig) -> SidecarConfig {
    SidecarConfig {
        shutdown_delay: config.shutdown_delay.max(DELAY),
        ..config.clone()
    }
}

/// Returns how long an instance's daprd keeps running after its pod is deleted, in seconds. Returns
/// `None` if `dapr.io/block-shutdown-duration` is set.
pub(super) fn delay(shutdown: &Shutdown) -> Option<u32> {
    if shutdown.block.is_some() {
        return None;
    }
    let delay = shutdown.delay;
    Some(if delay == 0 { DELAY } else { delay })
}

/// Returns the pod's `terminationGracePeriodSeconds`. The value is longer than all shutdown phases
/// combined.
pub(super) fn seconds(shutdown: &Shutdown) -> i64 {
    let steps = [
        delay(shutdown).unwrap_or_default().into(),
        shutdown.block_seconds() + 1,
        u64::try_from(shutdown.grace).unwrap_or(DEFAULT_GRACE_SECONDS),
        DRAIN,
        MARGIN,
    ];
    let all = steps
        .iter()
        .fold(0_u64, |sum, step| sum.saturating_add(*step));
    i64::try_from(all).unwrap_or(i64::MAX)
}

/// Returns how long daprd serves the last bound pods of an app that moves to sidecars, in seconds.
///
/// daprd stops just before the app does, so that the app can finish daprd's calls. It stops no earlier,
/// because it would cancel the actor calls that still wait for the new sidecars to join placement.
pub(super) const fn handover_delay(pod_delay: u32) -> u32 {
    pod_delay.saturating_sub(2)
}
