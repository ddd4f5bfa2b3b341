//! Helpers that generate calls at a constant rate from inside an app's pod.

use std::time::Duration;

use serde_json::{Value, json};
use trilby_e2e::{Apps, load::Outcome, pod};
use trilby_test_process::until;

pub(crate) use trilby_e2e::load::DAPR;

/// Makes an app call the URLs in round-robin order. Returns the app's report of calls and failures.
pub(crate) fn call(apps: &Apps<'_>, app: &str, urls: &[String], rate: u32, seconds: u64) -> Value {
    run(
        apps,
        app,
        &json!({"urls": urls, "rate": rate, "seconds": seconds}),
    )
}

/// Posts `load` to the `/load` endpoint of an app, and returns the app's report.
pub(crate) fn run(apps: &Apps<'_>, app: &str, load: &Value) -> Value {
    trilby_e2e::load::run(apps, app, load).unwrap()
}

/// Waits until the app has a ready pod, and a request to `path` on it succeeds.
pub(crate) fn wait_for_response(apps: &Apps<'_>, app: &str, path: &str, within: Duration) {
    until(&format!("{app} responds at {path}"), within, || {
        let called = pod(apps.kube, app).and_then(|pod| apps.kube.call(&pod, path, None));
        Ok(called.ok())
    })
    .unwrap();
}

/// Makes `front` call the URLs until `work` returns. Asserts that no call fails.
pub(crate) fn while_calling(
    apps: &Apps<'_>,
    urls: &[String],
    rate: u32,
    work: impl FnOnce() + Send,
) -> Outcome {
    let (outcome, ()) = trilby_e2e::load::during(apps, urls, rate, work).unwrap();
    let failures = &outcome.failures;
    assert!(
        outcome.calls > 0 && outcome.failed == 0,
        "{outcome}: {failures:?}"
    );
    outcome
}
