//! Calls at a steady rate from within an application's pod.

use std::time::Duration;

use serde_json::{Value, json};
use trilby_cluster::until;
use trilby_e2e::{Apps, steps::pod};

pub(crate) use trilby_e2e::load::DAPR;

/// Has an application call the URLs in turn; returns the count and what failed.
pub(crate) fn call(apps: &Apps<'_>, app: &str, urls: &[String], rate: u32, seconds: u64) -> Value {
    run(
        apps,
        app,
        &json!({"urls": urls, "rate": rate, "seconds": seconds}),
    )
}

/// Has an application do what `load` says, in the words of its `/load`.
pub(crate) fn run(apps: &Apps<'_>, app: &str, load: &Value) -> Value {
    trilby_e2e::load::run(apps, app, load).unwrap()
}

/// Waits until an application answers at this path.
pub(crate) fn reached(apps: &Apps<'_>, app: &str, path: &str, within: Duration) {
    until(&format!("{app} answers at {path}"), within, || {
        Ok(apps.kube.call(&pod(apps.kube, app)?, path, None).ok())
    })
    .unwrap();
}
