//! Tests the hosted API from a host behind NAT, through Traefik.

mod install;
mod keys;
mod laptop;
mod outages;
mod sdks;
mod tenants;

use std::time::Duration;

use trilby_e2e::Apps;
use trilby_test_process::until;

use crate::cluster::{shared::broker_with_timeout, stage::with_exclusive_empty_cluster};
use laptop::Laptop;

/// Runs a test with the demo apps, a broker, a Gateway, and a host outside the cluster. That host can
/// resolve the host names of `app_ids`.
fn with_gateway(app_ids: &[&str], test: impl FnOnce(&Apps<'_>, &Laptop)) {
    with_exclusive_empty_cluster(|install, apps| {
        let gateway = install::gateway(install);
        apps.up().unwrap();
        broker_with_timeout(apps, "5s");
        let namespace = apps.kube.namespace();
        let hosts: Vec<_> = app_ids
            .iter()
            .map(|id| format!("{id}--{namespace}.dapr.test"))
            .collect();
        test(apps, &Laptop::create(&gateway, &hosts));
    });
}

/// Waits until the condition `type_` of a key has this reason, and returns its message.
fn wait_for_reason(apps: &Apps<'_>, key: &str, type_: &str, reason: &str) -> String {
    let has_reason = || {
        let key = apps.kube.json(&["get", "apikey", key])?;
        let mut conditions = key["status"]["conditions"].as_array().into_iter().flatten();
        let found = conditions.find(|found| found["type"] == type_ && found["reason"] == reason);
        Ok(found.map(|found| found["message"].to_string()))
    };
    let waited = until(
        &format!("{key} is {reason}"),
        Duration::from_mins(2),
        has_reason,
    );
    waited.unwrap_or_else(|error| {
        panic!("{error}\n{:?}", apps.kube.run(&["describe", "apikey", key]))
    })
}
