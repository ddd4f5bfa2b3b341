//! Applications that call each other all the time, in every way there is.

use std::{thread, time::Instant};

use e2e::{Apps, load::Outcome};
use serde_json::{Value, json};

use crate::load::{self, DAPR};

/// Calls per second of each application and each way.
const RATE: u32 = 10;
/// Seconds after which failures are looked for.
const ROUND: u32 = 5;

/// How each failure of a call to an actor names that call.
const ACTOR_PATH: &str = "/actors/";

/// Every application calls every other one, the actors, the state store and the broker while
/// `work` goes on, and for some seconds longer. No call may fail.
pub(crate) fn during<T: Send>(
    apps: &Apps<'_>,
    names: &[String],
    work: impl FnOnce() -> T + Send,
) -> T {
    let (result, calls) = calls_during(apps, names, work);
    assert_eq!(calls.failed, 0, "{calls:#?}");
    result
}

/// The same, but calls to actors may fail.
pub(crate) fn during_gap_of_placement(
    apps: &Apps<'_>,
    names: &[String],
    work: impl FnOnce() + Send,
) {
    let ((), calls) = calls_during(apps, names, work);
    let failures = calls.failures.iter();
    let of_actors = failures.filter(|(_, text)| text.contains(ACTOR_PATH));
    assert_eq!(calls.failed, of_actors.count() as u64, "{calls:#?}");
}

fn calls_during<T: Send>(
    apps: &Apps<'_>,
    names: &[String],
    work: impl FnOnce() -> T + Send,
) -> (T, Outcome) {
    thread::scope(|scope| {
        let working = scope.spawn(work);
        let (mut calls, mut last) = (Outcome::default(), false);
        while !last {
            last = working.is_finished();
            round(apps, names, &mut calls);
        }
        println!("{}: {calls}", names.join(", "));
        (working.join().unwrap(), calls)
    })
}

fn round(apps: &Apps<'_>, names: &[String], calls: &mut Outcome) {
    let (orders, begun) = (orders(names), Instant::now());
    thread::scope(|scope| {
        let orders = names
            .iter()
            .flat_map(|name| orders.iter().map(move |order| (name, order)));
        let rounds: Vec<_> = orders
            .map(|(name, order)| scope.spawn(move || load::run(apps, name, order)))
            .collect();
        for round in rounds {
            calls.add(begun, &round.join().unwrap());
        }
    });
}

/// What each application does: one order for all that is read, one for each that is written.
fn orders(names: &[String]) -> [Value; 3] {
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
