//! Retries startup steps that depend on cluster resources, and reports failures as Events on
//! sentry's own pod.
//!
//! Sentry does not exit on these failures, because a restart would not fix the resource. An
//! administrator has to fix it, and can find the cause by inspecting the unready pod.

use std::time::Duration;

use anyhow::Result;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client, Resource as _};
use trilby_diagnostics::Reason;
use trilby_k8s::Events;
use trilby_runtime::Backoff;

const MIN_WAIT: Duration = Duration::from_millis(250);
const MAX_WAIT: Duration = Duration::from_secs(10);

/// Retries `attempt` with backoff until it succeeds.
///
/// If `attempt` fails twice in a row with the same error, an Event is published on sentry's pod in
/// `namespace`. Brief failures are normal during an install and produce no Event.
pub(crate) async fn until_ready<T, F: Future<Output = Result<T>>>(
    client: &Client,
    namespace: &str,
    attempt: impl Fn() -> F,
) -> T {
    let mut backoff = Backoff::new(MIN_WAIT, MAX_WAIT);
    let mut last = String::new();
    let mut is_reported = false;
    loop {
        let reason = match attempt().await {
            Ok(done) => return done,
            Err(error) => trilby_runtime::chain(&*error),
        };
        if reason != last {
            tracing::warn!("sentry is not ready yet: {reason}");
            last = reason;
            is_reported = false;
        } else if !is_reported {
            is_reported = notify(client, namespace, &last).await.unwrap_or(false);
        }
        backoff.wait().await;
    }
}

/// Publishes a Warning Event on sentry's own pod. Returns `None` if the pod cannot be read, for
/// example when sentry runs outside the cluster.
async fn notify(client: &Client, namespace: &str, note: &str) -> Option<bool> {
    let pods = Api::<Pod>::namespaced(client.clone(), namespace);
    let own = rustix::system::uname();
    let pod = pods.get(own.nodename().to_str().ok()?).await;
    let pod = pod.inspect_err(|error| tracing::debug!(%error, "failed to get sentry's own pod"));
    let events = Events::new(client.clone(), "dapr-sentry");
    let own = pod.ok()?.object_ref(&());
    Some(
        events
            .publish(&own, "Start", Reason::SentryNotReady, note)
            .await,
    )
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use anyhow::ensure;
    use serde_json::json;
    use trilby_k8s::testing::scripted_api;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn reports_repeated_failure_as_event_on_own_pod() {
        let pod = json!({"metadata": {"name": "dapr-sentry-1", "uid": "u"}});
        let api = scripted_api(move |_, _| (200, pod.clone()));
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
