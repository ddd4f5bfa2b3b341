//! Generates continuous traffic between apps: service invocation, actors, state and pub/sub.

use std::{thread, time::Instant};

use serde_json::{Value, json};
use trilby_e2e::{Apps, load::Outcome};

use crate::cluster::load::{self, DAPR};

/// Calls per second from each app, per kind of traffic. The three kinds are reads, state writes and
/// published events.
const RATE: u32 = 10;
/// Duration of one batch of calls, in seconds. Failures are collected after each batch.
const ROUND: u32 = 5;

/// Runs `work` while the apps generate traffic, and asserts that no call fails. Each app calls all
/// apps, an actor, the state store and the message broker. One more batch of calls runs after
/// `work` finishes.
pub(crate) fn during<T: Send>(
    apps: &Apps<'_>,
    names: &[String],
    work: impl FnOnce() -> T + Send,
) -> T {
    thread::scope(|scope| {
        let worker = scope.spawn(work);
        let mut calls = Outcome::default();
        let mut last = false;
        while !last {
            last = worker.is_finished();
            round(apps, names, &mut calls);
        }
        println!("{}: {calls}", names.join(", "));
        assert_eq!(calls.failed, 0, "{calls:#?}");
        worker.join().unwrap()
    })
}

fn round(apps: &Apps<'_>, names: &[String], calls: &mut Outcome) {
    let loads = loads(names);
    let started = Instant::now();
    thread::scope(|scope| {
        let loads = names
            .iter()
            .flat_map(|name| loads.iter().map(move |request| (name, request)));
        let rounds: Vec<_> = loads
            .map(|(name, request)| scope.spawn(move || load::run(apps, name, request)))
            .collect();
        for round in rounds {
            calls.add(started, &round.join().unwrap());
        }
    });
}

/// Returns the three `/load` requests that make an app generate traffic: one for all reads, one for
/// state writes, and one for publishing.
fn loads(names: &[String]) -> [Value; 3] {
    let mut reads: Vec<String> = names
        .iter()
        .map(|name| format!("{DAPR}/invoke/{name}/method/hello"))
        .collect();
    reads.push(format!("{DAPR}/actors/counter/one/method/increment"));
    reads.push(format!("{DAPR}/state/statestore/switched"));
    let write = |url: &str, body: &str| json!({"urls": [format!("{DAPR}/{url}")], "body": body, "rate": RATE, "seconds": ROUND});
    [
        json!({"urls": reads, "rate": RATE, "seconds": ROUND}),
        write("state/statestore", r#"[{"key": "switched", "value": #}]"#),
        write("publish/pubsub/orders", r#"{"order": #}"#),
    ]
}
