//! Calls of actors while something else goes on.

use std::{
    thread,
    time::{Duration, Instant},
};

use serde_json::Value;
use trilby_e2e::{Apps, load::Outcome};

use crate::load::{self, DAPR};

/// Calls by front's sidecar of actors that back hosts.
pub(crate) struct Calls<'a>(&'a Apps<'a>);

/// Calls per second.
const RATE: u32 = 40;
/// After so many seconds the outcome is asked for.
const SPELL: u32 = 5;
const ACTORS: usize = 12;
const SOON: Duration = Duration::from_mins(1);

// === impl Calls ===

impl<'a> Calls<'a> {
    /// Waits until an actor answers.
    pub(crate) fn wait_for_actors(apps: &'a Apps<'a>) -> Self {
        load::reached(apps, "front", "count/first", SOON);
        Self(apps)
    }

    /// Calls actors until `work` is done.
    pub(crate) fn during(&self, work: impl FnOnce() + Send) -> Outcome {
        thread::scope(|scope| {
            let working = scope.spawn(work);
            let mut outcome = Outcome::default();
            while !working.is_finished() {
                outcome.add(Instant::now(), &self.spell());
            }
            working.join().unwrap();
            outcome
        })
    }

    fn spell(&self) -> Value {
        let url = |actor: usize| format!("{DAPR}/actors/counter/actor-{actor}/method/increment");
        let urls: Vec<_> = (0..ACTORS).map(url).collect();
        load::call(self.0, "front", &urls, RATE, SPELL.into())
    }
}

/// No call failed but in this time after a leader was hurt.
pub(crate) fn check_failures(outcome: &Outcome, hurt: &[Instant], fail_over: Duration) {
    let excused = |made: Instant| {
        hurt.iter().any(|hurt| {
            let since = made + ON_THE_WAY;
            since >= *hurt && made <= *hurt + fail_over
        })
    };
    let failures = outcome.failures.iter();
    let left: Vec<_> = failures.filter(|(made, _)| !excused(*made)).collect();
    assert!(left.is_empty(), "failed with a leader: {left:?}");
}

/// A call that is cut off was made a little earlier.
const ON_THE_WAY: Duration = Duration::from_secs(1);
