//! Lets one pod of an app flood the Dapr API, and counts the calls of the other pods.
//!
//! The same app with sidecars is the control. The latencies are printed, and not asserted.

use std::{thread, time::Duration};

use rstest::rstest;
use serde_json::{Value, json};
use trilby_e2e::{Apps, load::Outcome, modes::TestApp};

use super::{live, patch_spec};
use crate::cluster::{
    load::DAPR,
    stage::{wait_for_terminations, without_apps},
};

const NAME: &str = "noisy";
const PODS: u8 = 6;
/// Each flood follows a quiet period this often, so that both see the same load on the host.
const ROUNDS: usize = 3;
/// Time for a flood to reach its full strength.
const RAMP_TIME: Duration = Duration::from_secs(1);

/// A pod that saves values as fast as it can.
struct Flood {
    value_bytes: usize,
    callers: u32,
    /// Number of calls after which the test checks whether the flood is still needed.
    batch: u32,
}

const FLOODS: [Flood; 2] = [
    Flood {
        value_bytes: 1 << 10,
        callers: 490,
        batch: 8_000,
    },
    Flood {
        value_bytes: 1 << 20,
        callers: 100,
        batch: 200,
    },
];

#[rstest]
#[case::shared("shared-deployment", None)]
#[case::sidecars("sidecar", None)]
#[case::shared_with_little_memory("shared-deployment", Some("256Mi"))]
#[ignore = "needs the local cluster"]
fn other_pods_lose_no_call(#[case] mode: &str, #[case] memory_limit: Option<&str>) {
    without_apps(|_, apps| {
        apps.resources().unwrap();
        let app = TestApp {
            replicas: PODS,
            ..TestApp::new(NAME, Some(mode))
        };
        app.apply(apps).unwrap();
        if let Some(limit) = memory_limit {
            let annotations = json!({"dapr.io/sidecar-memory-limit": limit});
            let spec = json!({"template": {"metadata": {"annotations": annotations}}});
            patch_spec(apps, &format!("deployment/{NAME}"), &spec);
        }
        app.up(apps).unwrap();
        wait_for_terminations(apps.kube);
        let pods = live(apps, &format!("app={NAME}"));
        let names = pods.iter().map(|pod| pod["metadata"]["name"].as_str());
        let names: Vec<&str> = names.flatten().collect();
        assert_eq!(names.len(), usize::from(PODS));
        for flood in FLOODS {
            measure(apps, &names, &flood);
        }
    });
}

/// Lets the first pod flood, and asserts that the other pods lose no call.
fn measure(apps: &Apps<'_>, pods: &[&str], flood: &Flood) {
    let (noisy, others) = pods.split_first().unwrap();
    let state = json!([{"key": "flood", "value": "x".repeat(flood.value_bytes)}]);
    let load = json!({
        "urls": [format!("{DAPR}/state/statestore")], "body": state.to_string(),
        "rate": flood.batch, "seconds": 1, "max_in_flight": flood.callers,
    });
    let mut quiet = Vec::new();
    let mut flooded = Vec::new();
    let mut floods = Vec::new();
    for _ in 0..ROUNDS {
        quiet.extend(read(apps, others));
        thread::scope(|scope| {
            let readers = scope.spawn(|| {
                thread::sleep(RAMP_TIME);
                read(apps, others)
            });
            while !readers.is_finished() {
                floods.push(run(apps, noisy, &load));
            }
            flooded.extend(readers.join().unwrap());
        });
    }
    println!(
        "values of {} bytes: median {} µs, and {} µs during the flood; other pods: {}; flood: {}",
        flood.value_bytes,
        median(&quiet),
        median(&flooded),
        total(&flooded),
        total(&floods),
    );
    assert_eq!(total(&flooded).failures, []);
}

/// Makes each pod read a key for a few seconds, and returns their reports.
fn read(apps: &Apps<'_>, pods: &[&str]) -> Vec<Value> {
    let urls = [format!("{DAPR}/state/statestore/quiet")];
    let load = json!({"urls": urls, "rate": 10, "seconds": 5});
    thread::scope(|scope| {
        let load = &load;
        let start = |pod| scope.spawn(move || run(apps, pod, load));
        let readers: Vec<_> = pods.iter().copied().map(start).collect();
        let reports = readers.into_iter().map(|reader| reader.join().unwrap());
        reports.collect()
    })
}

fn run(apps: &Apps<'_>, pod: &str, load: &Value) -> Value {
    let report = apps.kube.call(pod, "load", Some(&load.to_string()));
    serde_json::from_str(&report.unwrap()).unwrap()
}

fn total(reports: &[Value]) -> Outcome {
    let mut outcome = Outcome::default();
    for report in reports {
        outcome.add(std::time::Instant::now(), report);
    }
    outcome
}

/// Returns the median of the reports' medians, in microseconds.
fn median(reports: &[Value]) -> u64 {
    let medians = reports.iter().map(|report| report["median_us"].as_u64());
    let mut medians: Vec<u64> = medians.flatten().collect();
    medians.sort_unstable();
    medians[medians.len() / 2]
}
