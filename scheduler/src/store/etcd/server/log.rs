//! Forwards etcd's log, and learns from it whether etcd's member was removed from the cluster, and
//! whether its clock is ahead of another member's.
//!
//! etcd's exit status does not show a removal reliably. A removed member that is still starting
//! exits with status 0 or 1, depending on a race between two of its goroutines.

use std::io::{Write, stderr};

use jiff::SignedDuration;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use trilby_k8s::PodEvents;

use crate::store::etcd::events;

/// The error with which a removed member stops (etcd: `server/etcdserver/server.go`).
const REMOVED: &str = "the member has been permanently removed from the cluster";
/// The smallest difference between two clocks that causes an Event. etcd already warns at one second,
/// which a slow response can also cause.
const MIN_SKEW: SignedDuration = SignedDuration::from_secs(30);

/// Copies `log` to standard error until etcd closes it. Returns true if etcd reported its removal.
pub(crate) async fn forward(log: impl AsyncRead + Unpin, pod_events: &PodEvents) -> bool {
    let mut lines = BufReader::new(log).split(b'\n');
    let mut is_removed = false;
    while let Ok(Some(mut line)) = lines.next_segment().await {
        let entry = serde_json::from_slice(&line).unwrap_or_default();
        is_removed |= reports_removal(&entry);
        if reports_skew(&entry) {
            events::clock_skewed(pod_events);
        }
        line.push(b'\n');
        // Ignore errors: etcd would block if its log were no longer read.
        let _ = stderr().write_all(&line);
    }
    is_removed
}

/// Compares whole fields, because other entries quote the names of jobs, which tenants choose.
fn reports_removal(entry: &Value) -> bool {
    entry["msg"] == "server error" && entry["error"] == REMOVED
}

/// etcd compares its clock with each peer's (etcd: `server/etcdserver/api/rafthttp/probing_status.go`).
fn reports_skew(entry: &Value) -> bool {
    let skew = entry["clock-drift"].as_str();
    let skew = skew.and_then(|skew| skew.parse::<SignedDuration>().ok());
    entry["msg"] == "prober found high clock drift" && skew >= Some(MIN_SKEW)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    fn removal() -> Value {
        json!({"level": "warn", "msg": "server error", "error": REMOVED})
    }

    #[rstest]
    #[case::removed(removal(), true)]
    #[case::other_error(json!({"msg": "server error", "error": "disk full"}), false)]
    #[case::job_name(json!({"msg": "request stats", "key": format!("\n{}\n", removal())}), false)]
    #[tokio::test]
    async fn only_etcds_own_error_means_removal(#[case] entry: Value, #[case] expected: bool) {
        let log = format!("not JSON\n{entry}\n{}", json!({"msg": "listener failed"}));
        let is_removed = forward(log.as_bytes(), &PodEvents::default()).await;
        assert_eq!(is_removed, expected);
    }

    #[rstest]
    #[case::months("5999h59m59.998941553s", true)]
    #[case::slow_response("1.204s", false)]
    fn only_a_large_drift_means_skew(#[case] drift: &str, #[case] expected: bool) {
        let entry = json!({"msg": "prober found high clock drift", "clock-drift": drift});
        assert_eq!(reports_skew(&entry), expected);
    }
}
