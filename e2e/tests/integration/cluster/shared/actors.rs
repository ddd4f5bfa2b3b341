//! Tests that each actor runs in only one app pod, regardless of which shared instance receives the
//! call.

use std::{collections::BTreeMap, thread, time::Duration};

use serde_json::{Value, json};
use trilby_e2e::{Apps, modes::TestApp, pod};

use super::{SHARED, instance};
use crate::cluster::{
    load::{self, DAPR},
    stage::with_front,
};

const RATE: usize = 125;
const SECONDS: usize = 40;
const ACTORS: usize = 20;
const TIMEOUT: Duration = Duration::from_mins(1);

#[test]
#[ignore = "needs the local cluster"]
fn actors_stay_in_one_pod_when_an_app_pod_is_deleted() {
    with_front(|_, apps| {
        instance(apps, "ring", &json!({"replicas": 2}));
        let app = TestApp {
            replicas: 3,
            actors: true,
            ..TestApp::new("ring", SHARED)
        };
        app.up(apps).unwrap();
        load::wait_for_response(apps, "ring", "count/first", TIMEOUT);
        let outcome = thread::scope(|scope| {
            let visits = scope.spawn(|| visit(apps));
            thread::sleep(Duration::from_secs(10));
            let victim = pod(apps.kube, "ring").unwrap();
            let args = ["delete", "pod", &victim, "--wait=false"];
            apps.kube.run(&args).unwrap();
            visits.join().unwrap()
        });
        let activations = activations(&outcome);
        println!(
            "{} calls, {} failed, {} activations of {ACTORS} actors",
            outcome["calls"],
            outcome["failed"],
            activations.values().sum::<usize>()
        );
        assert_eq!(outcome["failed"], 0, "{}", outcome["failures"]);
        // An actor may activate in its first pod, again after that pod is deleted, and again in the
        // replacement pod.
        assert!(
            activations.values().all(|activations| *activations <= 3),
            "{activations:?}"
        );
    });
}

fn visit(apps: &Apps<'_>) -> Value {
    let url = |actor: usize| format!("{DAPR}/actors/ring/actor-{actor}/method/visit");
    let urls: Vec<_> = (0..ACTORS).map(url).collect();
    let load = json!({"urls": urls, "rate": RATE, "seconds": SECONDS, "keep": true});
    load::run(apps, "front", &load)
}

/// Returns how many times each actor was activated. Consecutive calls count as one activation if
/// they reach the same pod and the actor's counter increases by one each time.
fn activations(outcome: &Value) -> BTreeMap<&str, usize> {
    let mut last: BTreeMap<&str, (&str, u64)> = BTreeMap::new();
    let mut activations = BTreeMap::new();
    let mut visits: Vec<_> = outcome["answers"]
        .as_array()
        .unwrap()
        .iter()
        .map(read)
        .collect();
    visits.sort_unstable_by_key(|visit| visit.at);
    for Visit {
        actor, pod, count, ..
    } in visits
    {
        let continues = last.insert(actor, (pod, count)) == Some((pod, count - 1));
        *activations.entry(actor).or_default() += usize::from(!continues);
    }
    activations
}

struct Visit<'a> {
    actor: &'a str,
    pod: &'a str,
    count: u64,
    at: u64,
}

/// Parses a (URL, response) pair. The response contains the name of the actor's pod, the actor's
/// counter, and the time in microseconds.
fn read(response: &Value) -> Visit<'_> {
    let fields: Vec<&str> = response[1].as_str().unwrap().split(' ').collect();
    Visit {
        actor: response[0].as_str().unwrap(),
        pod: fields[0],
        count: fields[1].parse().unwrap(),
        at: fields[2].parse().unwrap(),
    }
}
