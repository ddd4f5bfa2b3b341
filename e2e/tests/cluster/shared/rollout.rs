//! Instances come and go, and the apps that use them notice nothing.

use std::{thread, time::Duration};

use rstest::rstest;
use trilby_e2e::{
    Apps,
    modes::{Moded, rolled_out},
};

use crate::{
    load::{self, DAPR},
    stage::{settled, stage},
};

/// Calls per second.
const RATE: u32 = 50;
const SOON: Duration = Duration::from_mins(2);

#[rstest]
fn calls_through_an_instance_outlive_its_rolling_restart(
    #[values("deployment", "daemonset")] kind: &str,
) {
    stage(|_, apps| {
        let mode = format!("shared-{kind}");
        Moded::new("steady", Some(&mode)).up(apps).unwrap();
        let workload = format!("{kind}/steady-shared");
        while_called(apps, || {
            apps.kube.run(&["rollout", "restart", &workload]).unwrap();
            rolled_out(apps, &workload).unwrap();
            settled(apps);
        });
    });
}

/// The bound app calls back, and back's sidecar calls it, until `meanwhile` is over.
fn while_called(apps: &Apps<'_>, meanwhile: impl FnOnce() + Send) {
    load::reached(apps, "front", "call/steady/hello", SOON);
    load::reached(apps, "steady", "call/back/hello", SOON);
    thread::scope(|scope| {
        let busy = scope.spawn(meanwhile);
        while !busy.is_finished() {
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
