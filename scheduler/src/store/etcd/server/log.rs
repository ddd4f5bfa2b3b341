//! Forwards etcd's log, and learns from it whether etcd's member was removed from the cluster.
//!
//! etcd's exit status does not show a removal reliably. A removed member that is still starting
//! exits with status 0 or 1, depending on a race between two of its goroutines.

use std::io::{Write, stderr};

use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};

/// The error with which a removed member stops (etcd: `server/etcdserver/server.go`).
const REMOVED: &str = "the member has been permanently removed from the cluster";

/// Copies `log` to standard error until etcd closes it. Returns true if etcd reported its removal.
pub(crate) async fn forward(log: impl AsyncRead + Unpin) -> bool {
    let mut lines = BufReader::new(log).split(b'\n');
    let mut is_removed = false;
    while let Ok(Some(mut line)) = lines.next_segment().await {
        is_removed |= reports_removal(&line);
        line.push(b'\n');
        // Ignore errors: etcd would block if its log were no longer read.
        let _ = stderr().write_all(&line);
    }
    is_removed
}

/// Compares whole fields, because other entries quote the names of jobs, which tenants choose.
fn reports_removal(line: &[u8]) -> bool {
    let entry: Value = serde_json::from_slice(line).unwrap_or_default();
    entry["msg"] == "server error" && entry["error"] == REMOVED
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
        assert_eq!(forward(log.as_bytes()).await, expected);
    }
}
