//! Calls actors while a test disrupts placement.

use std::{
    thread,
    time::{Duration, Instant},
};

use serde_json::Value;
use trilby_e2e::{Apps, load::Outcome};

use crate::cluster::load::{self, DAPR};

/// A client that calls actors through the sidecar of the app `front`. The app `back` hosts the
/// actors.
pub(crate) struct Calls<'a>(&'a Apps<'a>);

/// Calls per second.
const RATE: u32 = 40;
/// Duration of one batch of calls, in seconds.
const BATCH_SECONDS: u32 = 5;
const ACTORS: usize = 12;
const TIMEOUT: Duration = Duration::from_mins(1);

// === impl Calls ===

impl<'a> Calls<'a> {
    /// Waits until a call to an actor succeeds.
    pub(crate) fn wait_for_actors(apps: &'a Apps<'a>) -> Self {
        load::wait_for_response(apps, "front", "count/first", TIMEOUT);
        Self(apps)
    }

    /// Calls actors until `work` is done.
    pub(crate) fn during(&self, work: impl FnOnce() + Send) -> Outcome {
        thread::scope(|scope| {
            let worker = scope.spawn(work);
            let mut outcome = Outcome::default();
            while !worker.is_finished() {
                outcome.add(Instant::now(), &self.run_batch());
            }
            worker.join().unwrap();
            outcome
        })
    }

    fn run_batch(&self) -> Value {
        let url = |actor: usize| format!("{DAPR}/actors/counter/actor-{actor}/method/increment");
        let urls: Vec<_> = (0..ACTORS).map(url).collect();
        load::call(self.0, "front", &urls, RATE, BATCH_SECONDS.into())
    }
}

/// Asserts that every failed call happened during a failover. `leader_faults` lists the times at
/// which a leader was killed or paused. Each of these times starts a failover of duration
/// `fail_over`.
pub(crate) fn check_failures(outcome: &Outcome, leader_faults: &[Instant], fail_over: Duration) {
    let excused = |made: Instant| {
        leader_faults.iter().any(|fault| {
            let since = made + IN_FLIGHT_MARGIN;
            since >= *fault && made <= *fault + fail_over
        })
    };
    let failures = outcome.failures.iter();
    let unexpected: Vec<_> = failures.filter(|(made, _)| !excused(*made)).collect();
    assert!(
        unexpected.is_empty(),
        "calls failed while placement had a leader: {unexpected:?}"
    );
}

/// The maximum time that a call is assumed to be in flight. A fault can interrupt calls that
/// started up to this long before the fault.
const IN_FLIGHT_MARGIN: Duration = Duration::from_secs(1);
