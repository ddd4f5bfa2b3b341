//! An actor's memory stays in one pod of the app, whichever instance is asked.

use std::{collections::BTreeMap, thread, time::Duration};

use serde_json::{Value, json};
use trilby_e2e::{Apps, modes::Moded, steps::pod};

use super::{SHARED, instance};
use crate::{
    load::{self, DAPR},
    stage::stage,
};

const RATE: usize = 125;
const SECONDS: usize = 40;
const ACTORS: usize = 20;
const SOON: Duration = Duration::from_mins(1);

#[test]
fn no_actor_is_split_over_three_pods_and_two_instances_when_a_pod_dies() {
    stage(|_, apps| {
        instance(apps, "ring", &json!({"replicas": 2}));
        let app = Moded {
            replicas: 3,
            actors: true,
            ..Moded::new("ring", SHARED)
        };
        app.up(apps).unwrap();
        load::reached(apps, "ring", "count/first", SOON);
        let outcome = thread::scope(|scope| {
            let visits = scope.spawn(|| visit(apps));
            thread::sleep(Duration::from_secs(10));
            let dies = pod(apps.kube, "ring").unwrap();
            let words = ["delete", "pod", &dies, "--wait=false"];
            apps.kube.run(&words).unwrap();
            visits.join().unwrap()
        });
        let lives = lives(&outcome);
        println!(
            "{} calls, {} failed, {} lives of {ACTORS} actors",
            outcome["calls"],
            outcome["failed"],
            lives.values().sum::<usize>()
        );
        assert_eq!(outcome["failed"], 0, "{}", outcome["failures"]);
        // One for its first pod, one after its end, and one in the pod that came instead.
        assert!(lives.values().all(|lives| *lives <= 3), "{lives:?}");
    });
}

fn visit(apps: &Apps<'_>) -> Value {
    let url = |actor: usize| format!("{DAPR}/actors/ring/actor-{actor}/method/visit");
    let urls: Vec<_> = (0..ACTORS).map(url).collect();
    let load = json!({"urls": urls, "rate": RATE, "seconds": SECONDS, "keep": true});
    load::run(apps, "front", &load)
}

/// How often each actor began anew. In between every visit is in the same pod and counts one more.
fn lives(outcome: &Value) -> BTreeMap<&str, usize> {
    let mut last: BTreeMap<&str, (&str, u64)> = BTreeMap::new();
    let mut lives = BTreeMap::new();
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
        let goes_on = last.insert(actor, (pod, count)) == Some((pod, count - 1));
        *lives.entry(actor).or_default() += usize::from(!goes_on);
    }
    lives
}

struct Visit<'a> {
    actor: &'a str,
    pod: &'a str,
    count: u64,
    at: u64,
}

/// Reads a URL and what it answered: where the actor lives, its count, and the time in microseconds.
fn read(answer: &Value) -> Visit<'_> {
    let said: Vec<&str> = answer[1].as_str().unwrap().split(' ').collect();
    Visit {
        actor: answer[0].as_str().unwrap(),
        pod: said[0],
        count: said[1].parse().unwrap(),
        at: said[2].parse().unwrap(),
    }
}
