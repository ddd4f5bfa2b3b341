//! Whether the API server answers.

use std::time::Duration;

use kube::Client;
use tokio::time::{sleep, timeout};
use trilby_runtime::{Target, chain};

/// Between two questions while it answers, and while it does not.
const INTERVALS: [Duration; 2] = [Duration::from_secs(10), Duration::from_secs(2)];
/// An answer that is later than this is of no use to sidecars either.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Keeps sentry ready for as long as the API server answers. Without it each token is refused, and
/// other replicas may still have a way to it.
pub(crate) async fn follow_api_server(client: Client, target: Target) {
    let mut was_reachable = true;
    loop {
        let error = match timeout(TIMEOUT, client.apiserver_version()).await {
            Ok(Ok(_)) => None,
            Ok(Err(kube::Error::Api(refusal))) if refusal.code < 500 => None,
            Ok(Err(error)) => Some(chain(&error)),
            Err(error) => Some(chain(&error)),
        };
        let is_reachable = error.is_none();
        target.set(is_reachable);
        if let Some(error) = error.filter(|_| was_reachable) {
            tracing::warn!(
                error,
                "the API server does not answer: no certificates are issued until it does"
            );
        } else if is_reachable && !was_reachable {
            tracing::info!("the API server answers again");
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
    use trilby_k8s::testing::answers;
    use trilby_runtime::Health;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn is_ready_while_the_api_server_answers() {
        let is_down = Arc::new(AtomicBool::new(false));
        let down = Arc::clone(&is_down);
        let version = json!({"major": "1", "minor": "34", "gitVersion": "v1.34.0", "gitCommit": "",
            "gitTreeState": "", "buildDate": "", "goVersion": "", "compiler": "", "platform": ""});
        let refusal = json!({"kind": "Status", "message": "no etcd", "code": 500});
        let api = answers(move |_, _| {
            if down.load(Ordering::SeqCst) {
                return (500, refusal.clone());
            }
            (200, version.clone())
        });
        let health = Health::default();
        let following = follow_api_server(api.client(), health.target("api-server"));
        let seen = async {
            for expected in [true, false, true] {
                is_down.store(!expected, Ordering::SeqCst);
                sleep(INTERVALS[0] + TIMEOUT).await;
                assert_eq!(health.is_healthy(), expected);
            }
        };
        tokio::select! {
            () = following => unreachable!("it goes on for ever"),
            () = seen => {}
        }
    }
}
