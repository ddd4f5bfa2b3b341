//! Tests that no call fails during a rolling restart of the called app.

use std::{thread, time::Duration};

use serde_json::Value;
use trilby_e2e::Apps;

use crate::cluster::{
    load::{self, DAPR},
    stage::{wait_for_terminations, with_shutdown_delay},
};

/// Calls per second.
const RATE: u32 = 100;
/// How long the test makes calls before the restart begins.
const BEFORE: Duration = Duration::from_secs(3);
/// How long the calls continue after the restart begins. This time covers the rollout and the old
/// pods' shutdown delay, with a margin.
const RESTART: Duration = Duration::from_secs(45);

#[test]
#[ignore = "needs the local cluster"]
fn a_rolling_restart_fails_no_call() {
    with_shutdown_delay(|_, apps| {
        scale(apps, 2);
        wait_for_terminations(apps.kube);
        let urls = [
            format!("{DAPR}/invoke/back/method/hello"),
            format!("{DAPR}/actors/counter/one/method/increment"),
            format!("{DAPR}/invoke/back/method/hello"),
            format!("{DAPR}/actors/counter/two/method/increment"),
        ];
        let outcome = while_called(apps, &urls, || {
            thread::sleep(BEFORE);
            restart(apps);
        });
        println!("{outcome}");
        assert_eq!(outcome["failed"], 0, "{outcome}");
        let calls = u64::from(RATE) * (BEFORE + RESTART).as_secs();
        assert_eq!(outcome["calls"], calls);
    });
}

/// Makes `front` call the URLs in round-robin order while `work` runs.
fn while_called(apps: &Apps<'_>, urls: &[String], work: impl FnOnce()) -> Value {
    let seconds = (BEFORE + RESTART).as_secs();
    thread::scope(|scope| {
        let calls = scope.spawn(|| load::call(apps, "front", urls, RATE, seconds));
        work();
        calls.join().unwrap()
    })
}

pub(crate) fn scale(apps: &Apps<'_>, replicas: u8) {
    let replicas = format!("--replicas={replicas}");
    let args = ["scale", "deployment/back", &replicas];
    apps.kube.run(&args).unwrap();
    apps.ready().unwrap();
}

fn restart(apps: &Apps<'_>) {
    let args = ["rollout", "restart", "deployment/back"];
    apps.kube.run(&args).unwrap();
    apps.ready().unwrap();
}
