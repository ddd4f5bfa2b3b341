//! Applications that call each other all the time, in every way there is.

use std::thread;

use e2e::Apps;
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
    let (result, failures) = failures_during(apps, names, work);
    assert!(failures.is_empty(), "{failures:#?}");
    result
}

/// The same, but calls to actors may fail.
pub(crate) fn during_gap_of_placement(
    apps: &Apps<'_>,
    names: &[String],
    work: impl FnOnce() + Send,
) {
    let ((), mut failures) = failures_during(apps, names, work);
    failures.retain(|failure| !failure.contains(ACTOR_PATH));
    assert!(failures.is_empty(), "{failures:#?}");
}

fn failures_during<T: Send>(
    apps: &Apps<'_>,
    names: &[String],
    work: impl FnOnce() -> T + Send,
) -> (T, Vec<String>) {
    thread::scope(|scope| {
        let working = scope.spawn(work);
        let (mut outcomes, mut last) = (Vec::new(), false);
        while !last {
            last = working.is_finished();
            outcomes.extend(round(apps, names));
        }
        let counts = outcomes.iter().map(|it| it["calls"].as_u64().unwrap());
        let (calls, failures) = (counts.sum::<u64>(), outcomes.iter().flat_map(failures));
        let failures: Vec<_> = failures.collect();
        let (names, failed) = (names.join(", "), failures.len());
        println!("{calls} calls of {names}, {failed} failed");
        (working.join().unwrap(), failures)
    })
}

fn round(apps: &Apps<'_>, names: &[String]) -> Vec<Value> {
    let orders = orders(names);
    thread::scope(|scope| {
        let orders = names
            .iter()
            .flat_map(|name| orders.iter().map(move |order| (name, order)));
        let rounds: Vec<_> = orders
            .map(|(name, order)| scope.spawn(move || load::run(apps, name, order)))
            .collect();
        let outcomes = rounds.into_iter().map(|round| round.join().unwrap());
        outcomes.collect()
    })
}

/// One text for each call that failed. The application names only the first ones.
fn failures(outcome: &Value) -> impl Iterator<Item = String> {
    let count = usize::try_from(outcome["failed"].as_u64().unwrap()).unwrap();
    (0..count).map(|index| outcome["failures"][index].to_string())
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
