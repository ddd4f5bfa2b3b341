//! Waits for what a cluster lacks, and says on sentry's own pod what that is.
//!
//! Ending would be no help: somebody has to put it there, and looks at the pod that isn't ready.

use std::time::Duration;

use anyhow::Result;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client, Resource as _};
use trilby_k8s::Events;
use trilby_runtime::Backoff;

const MIN_WAIT: Duration = Duration::from_millis(250);
const MAX_WAIT: Duration = Duration::from_secs(10);

/// Tries until it works. What fails twice for the same reason becomes an Event of sentry's pod in
/// `namespace`; what is there a moment later, as at an install, does not.
pub(crate) async fn until_ready<T, F: Future<Output = Result<T>>>(
    client: &Client,
    namespace: &str,
    attempt: impl Fn() -> F,
) -> T {
    let mut backoff = Backoff::new(MIN_WAIT, MAX_WAIT);
    let (mut last, mut is_told) = (String::new(), false);
    loop {
        let reason = match attempt().await {
            Ok(done) => return done,
            Err(error) => trilby_runtime::chain(&*error),
        };
        if reason != last {
            tracing::warn!("sentry is not ready yet: {reason}");
            (last, is_told) = (reason, false);
        } else if !is_told {
            is_told = notify(client, namespace, &last).await.unwrap_or(false);
        }
        backoff.wait().await;
    }
}

/// `None` where there is no such pod, as in a process outside of the cluster.
async fn notify(client: &Client, namespace: &str, reason: &str) -> Option<bool> {
    let pods = Api::<Pod>::namespaced(client.clone(), namespace);
    let own = rustix::system::uname();
    let pod = pods.get(own.nodename().to_str().ok()?).await.ok()?;
    let events = Events::new(client.clone(), "dapr-sentry");
    let own = pod.object_ref(&());
    Some(events.warn(&own, "Start", "SentryNotReady", reason).await)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use anyhow::ensure;
    use serde_json::json;
    use trilby_k8s::testing::answers;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn says_on_its_pod_what_it_waits_for() {
        let pod = json!({"metadata": {"name": "dapr-sentry-1", "uid": "u"}});
        let api = answers(move |_, _| (200, pod.clone()));
        let attempts = AtomicU32::default();
        let attempt = || async {
            let attempt = attempts.fetch_add(1, Ordering::SeqCst);
            ensure!(attempt == 5, "no daprsystem");
            Ok("found")
        };
        let found = until_ready(&api.client(), "dapr-system", attempt).await;
        assert_eq!(found, "found");
        let mut events = api.bodies();
        events.retain(|body| !body.is_null());
        assert_eq!(events.len(), 1);
        assert_eq!(events[0]["note"], "no daprsystem");
        assert_eq!(events[0]["regarding"]["name"], "dapr-sentry-1");
    }
}
