//! Rotates the API token of a shared instance while its app makes calls.

use std::{thread, time::Duration};

use serde_json::Value;
use trilby_e2e::{
    Apps,
    modes::{TestApp, rolled_out},
};
use trilby_test_process::until;

use super::SHARED;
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
fn no_call_fails_during_token_rotation() {
    with_apps(|_, apps| {
        TestApp::new("keys", SHARED).up(apps).unwrap();
        let (old, _) = tokens(apps);
        load::wait_for_response(apps, "keys", "call/back/hello", PROPAGATION_TIMEOUT);
        thread::scope(|scope| {
            let worker = scope.spawn(|| {
                // Backdate the current token, so that a second token is added.
                set_token_times(apps, PAST);
                let added = || Ok((tokens(apps).1.len() == 2).then_some(()));
                until("a second token is accepted", PROPAGATION_TIMEOUT, added).unwrap();
                // Backdate the second token too, so that new pods get it.
                set_token_times(apps, &format!("-{PAST},{PAST}"));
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

/// Sets the tokens' issue times, and restarts the service that manages shared instances. The
/// restart makes the service check the token Secrets immediately. Otherwise, the service checks
/// them only every few minutes.
fn set_token_times(apps: &Apps<'_>, times: &str) {
    let annotation = format!("{TIMES}={times}");
    let args = ["annotate", "secret", SECRET, &annotation, "--overwrite"];
    apps.kube.run(&args).unwrap();
    for verb in ["restart", "status"] {
        let args = ["rollout", verb, "deployment/dapr-shared-instances"];
        apps.kube.control_plane().run(&args).unwrap();
    }
}
