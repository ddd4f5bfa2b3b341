//! Ties sentry's readiness to whether the API server is reachable.

use std::time::Duration;

use kube::Client;
use tokio::time::{sleep, timeout};
use trilby_runtime::{Target, chain};

/// Intervals between probes. The first applies while the API server is reachable, and the second
/// while it is unreachable.
const INTERVALS: [Duration; 2] = [Duration::from_secs(10), Duration::from_secs(2)];
/// Timeout of a probe. If the API server takes longer to respond, it is also too slow for sidecars.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Reports sentry as ready only while the API server is reachable. Without the API server, this
/// replica rejects every service account token. Other replicas may still reach the API server and
/// can serve the requests.
pub(crate) async fn monitor_api_server(client: Client, target: Target) {
    let mut was_reachable = true;
    loop {
        let error = match timeout(TIMEOUT, client.apiserver_version()).await {
            Ok(Ok(_)) => None,
            Ok(Err(kube::Error::Api(status))) if status.code < 500 => None,
            Ok(Err(error)) => Some(chain(&error)),
            Err(error) => Some(chain(&error)),
        };
        let is_reachable = error.is_none();
        target.set(is_reachable);
        if let Some(error) = error
            && was_reachable
        {
            tracing::warn!(
                error,
                "failed to reach the API server; no certificates are issued until it is reachable"
            );
        } else if is_reachable && !was_reachable {
            tracing::info!("the API server is reachable again");
        }
        was_reachable = is_reachable;
        sleep(INTERVALS[usize::from(!is_reachable)]).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use serde_json::json;
    use trilby_k8s::testing::scripted_api;
    use trilby_runtime::Health;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn is_ready_only_while_api_server_is_reachable() {
        let is_down = Arc::new(AtomicBool::new(false));
        let down = Arc::clone(&is_down);
        let version = json!({"major": "1", "minor": "34", "gitVersion": "v1.34.0", "gitCommit": "",
            "gitTreeState": "", "buildDate": "", "goVersion": "", "compiler": "", "platform": ""});
        let failure = json!({"kind": "Status", "message": "no etcd", "code": 500});
        let api = scripted_api(move |_, _| {
            if down.load(Ordering::SeqCst) {
                return (500, failure.clone());
            }
            (200, version.clone())
        });
        let health = Health::default();
        let monitor = monitor_api_server(api.client(), health.target("api-server"));
        let seen = async {
            for expected in [true, false, true] {
                is_down.store(!expected, Ordering::SeqCst);
                sleep(INTERVALS[0] + TIMEOUT).await;
                assert_eq!(health.is_healthy(), expected);
            }
        };
        tokio::select! {
            () = monitor => unreachable!("the probe loop never returns"),
            () = seen => {}
        }
    }
}
