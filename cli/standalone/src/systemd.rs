//! Readiness and watchdog notifications for systemd.

use std::time::Duration;

use sd_notify::NotifyState;
use tokio::time::sleep;
use trilby_runtime::Health;

/// Notifies systemd that the process is ready. Afterward, sends periodic keep-alive notifications
/// if the systemd watchdog is enabled.
pub(crate) async fn notify(health: Health) {
    send(NotifyState::Ready);
    if let Some(timeout) = sd_notify::watchdog_enabled() {
        feed_watchdog(&health, timeout, || send(NotifyState::Watchdog)).await;
    }
}

/// Sends a notification to systemd. Does nothing if the process was not started by systemd.
fn send(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!(%error, "failed to notify systemd");
    }
}

/// Calls `feed` periodically while the process passes its liveness check. If the process stalls,
/// the calls stop and systemd restarts the process.
async fn feed_watchdog(health: &Health, timeout: Duration, mut feed: impl FnMut()) {
    loop {
        sleep(timeout / 4).await;
        let loops = health.stalled().join(", ");
        if loops.is_empty() {
            feed();
        } else {
            tracing::error!(
                loops,
                "not feeding the systemd watchdog: main loop is stalled"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;
    use trilby_runtime::LoopMonitor;

    use super::*;

    const WATCHDOG: Duration = Duration::from_secs(20);

    async fn is_fed(health: &Health) -> bool {
        let mut is_fed = false;
        let feeding = feed_watchdog(health, WATCHDOG, || is_fed = true);
        timeout(WATCHDOG, feeding).await.unwrap_err();
        is_fed
    }

    /// Checks that watchdog notifications depend on liveness, not on readiness. The process in this
    /// test is not ready, like a host without a quorum. A restart would not help such a host.
    #[tokio::test(start_paused = true)]
    async fn the_watchdog_is_fed_only_while_the_process_is_live() {
        let health = Health::default();
        assert!(is_fed(&health).await);
        let iteration = health.monitor("dispatcher").iteration();
        sleep(LoopMonitor::STALL_TIMEOUT).await;
        assert!(!is_fed(&health).await);
        drop(iteration);
        assert!(is_fed(&health).await);
    }
}
