//! Tests that a rolling restart of a shared instance does not affect the apps that use it.

use std::{thread, time::Duration};

use rstest::rstest;
use trilby_e2e::{
    Apps,
    modes::{TestApp, rolled_out},
};

use crate::cluster::{
    load::{self, DAPR},
    stage::{wait_for_terminations, with_apps},
};

/// Calls per second.
const RATE: u32 = 50;
const TIMEOUT: Duration = Duration::from_mins(2);

#[rstest]
#[ignore = "needs the local cluster"]
fn no_call_fails_during_rolling_restart_of_instance(
    #[values("deployment", "daemonset")] kind: &str,
) {
    with_apps(|_, apps| {
        let mode = format!("shared-{kind}");
        TestApp::new("steady", Some(&mode)).up(apps).unwrap();
        let workload = format!("{kind}/steady-shared");
        while_called(apps, || {
            apps.kube.run(&["rollout", "restart", &workload]).unwrap();
            rolled_out(apps, &workload).unwrap();
            wait_for_terminations(apps.kube);
        });
    });
}

/// Runs `work` while calls pass through the shared instance, and asserts that no call fails. The
/// instance's app calls `back` and receives calls from `front`.
fn while_called(apps: &Apps<'_>, work: impl FnOnce() + Send) {
    load::wait_for_response(apps, "front", "call/steady/hello", TIMEOUT);
    load::wait_for_response(apps, "steady", "call/back/hello", TIMEOUT);
    thread::scope(|scope| {
        let worker = scope.spawn(work);
        while !worker.is_finished() {
            let calls = [("steady", "back"), ("front", "steady")].map(|(from, to)| {
                let url = [format!("{DAPR}/invoke/{to}/method/hello")];
                scope.spawn(move || load::call(apps, from, &url, RATE, 5))
            });
            for outcome in calls.map(|call| call.join().unwrap()) {
                assert_eq!(outcome["failed"], 0, "{outcome}");
            }
        }
    });
}
