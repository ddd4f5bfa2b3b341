//! Rotates the API token and the relay keys of a shared instance while its app makes calls.

use std::{thread, time::Duration};

use serde_json::Value;
use trilby_e2e::{
    Apps,
    modes::{TestApp, rolled_out},
};
use trilby_test_process::until;

use super::{SHARED, field, restart, wait_until};
use crate::cluster::{
    load::{self, DAPR},
    stage::with_apps,
};

/// The maximum time that a kubelet with default settings needs to update a mounted Secret.
const PROPAGATION_TIMEOUT: Duration = Duration::from_mins(3);
const TIMES: &str = "trilby.dev/token-times";
const SECRET: &str = "keys-shared-token";
/// A timestamp far in the past. A token with this issue time has exceeded its lifetime.
const PAST: &str = "2020-01-01T00:00:00Z";

#[test]
#[ignore = "needs the local cluster"]
fn no_call_fails_during_key_rotation() {
    with_apps(|_, apps| {
        TestApp::new("keys", SHARED).up(apps).unwrap();
        load::wait_for_response(
            apps,
            "front",
            "call/keys/call/back/hello",
            PROPAGATION_TIMEOUT,
        );
        let keys = || field(apps, &format!("secret/{SECRET}"), ".data.relay-keys");
        let old = keys();
        let url = [format!("{DAPR}/invoke/keys/method/call/back/hello")];
        let (outcome, ()) = trilby_e2e::load::during(apps, &url, 20, || {
            backdate(apps, "trilby.dev/relay-keys-rotated", PAST);
            wait_until(apps, "the keys are rotated", || keys() != old);
            // The new pod has the new keys at once, while the kubelet updates the replica later.
            restart(apps, "deployment/keys");
        })
        .unwrap();
        assert_eq!(outcome.failed, 0, "{outcome}: {:?}", outcome.failures);
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn no_call_fails_during_token_rotation() {
    with_apps(|_, apps| {
        let app = TestApp {
            relay: false,
            ..TestApp::new("keys", SHARED)
        };
        app.up(apps).unwrap();
        let (old, _) = tokens(apps);
        load::wait_for_response(apps, "keys", "call/back/hello", PROPAGATION_TIMEOUT);
        thread::scope(|scope| {
            let worker = scope.spawn(|| {
                // Backdate the current token, so that a second token is added.
                backdate(apps, TIMES, PAST);
                let added = || Ok((tokens(apps).1.len() == 2).then_some(()));
                until("a second token is accepted", PROPAGATION_TIMEOUT, added).unwrap();
                // Backdate the second token too, so that new pods get it.
                backdate(apps, TIMES, &format!("-{PAST},{PAST}"));
                let given = || Ok((tokens(apps).0 != old).then_some(()));
                until("new pods get the second token", PROPAGATION_TIMEOUT, given).unwrap();
            });
            while !worker.is_finished() {
                assert_calls_succeed(apps, "with the old token");
            }
        });
        let args = ["rollout", "restart", "deployment/keys"];
        apps.kube.run(&args).unwrap();
        rolled_out(apps, "deployment/keys").unwrap();
        load::wait_for_response(apps, "keys", "call/back/hello", PROPAGATION_TIMEOUT);
        assert_calls_succeed(apps, "with the new token");
    });
}

fn assert_calls_succeed(apps: &Apps<'_>, when: &str) {
    let url = [format!("{DAPR}/invoke/back/method/hello")];
    let outcome = load::call(apps, "keys", &url, 100, 5);
    println!(
        "{when}: {} calls, {} failed",
        outcome["calls"], outcome["failed"]
    );
    assert_eq!(outcome["failed"], 0, "{when}: {outcome}");
}

/// Returns the API token for new pods, and the issue times of all tokens that are currently
/// accepted.
fn tokens(apps: &Apps<'_>) -> (Value, Vec<String>) {
    let args = ["get", "secret", SECRET];
    let mut secret = apps.kube.json(&args).unwrap();
    let times = secret["metadata"]["annotations"][TIMES]
        .as_str()
        .unwrap_or_default();
    let times = times.split(',').map(str::to_owned).collect();
    (secret["data"]["token"].take(), times)
}

/// Sets the times in an annotation of the Secret, and restarts the service that manages shared instances. The
/// restart makes the service check the token Secrets immediately. Otherwise, the service checks
/// them only every few minutes.
fn backdate(apps: &Apps<'_>, annotation: &str, times: &str) {
    let annotation = format!("{annotation}={times}");
    let args = ["annotate", "secret", SECRET, &annotation, "--overwrite"];
    apps.kube.run(&args).unwrap();
    let rollout = |verb| {
        let args = ["rollout", verb, "deployment/dapr-shared-instances"];
        apps.kube.control_plane().run(&args)
    };
    // kubectl refuses a restart within a second of another one, which a concurrent test can cause.
    let restarted = || Ok(rollout("restart").ok());
    until("the service restarts", Duration::from_secs(10), restarted).unwrap();
    rollout("status").unwrap();
}
