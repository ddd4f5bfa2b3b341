//! Calls actors through real sidecars. The calls to each actor are sequential.

use std::{
    collections::BTreeSet,
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::{task::JoinSet, time::sleep};

use crate::replicas::{FAILOVER_TIMEOUT, fault::Fault, get, wait};

/// The tasks that call the actors, and their results.
pub(crate) struct Visits {
    journal: Arc<Mutex<Journal>>,
    _tasks: JoinSet<()>,
}

#[derive(Default)]
struct Journal {
    actors: Vec<Actor>,
    calls: usize,
    failures: Vec<Failure>,
    slowest: Duration,
    splits: Vec<String>,
}

/// A call that failed.
#[derive(Debug)]
struct Failure {
    actor: usize,
    waited: Duration,
    #[expect(dead_code, reason = "only printed when an assertion fails")]
    error: String,
}

/// The observed state of one actor.
#[derive(Default)]
struct Actor {
    /// Start time of the last successful call.
    last_success: Option<Instant>,
    /// The app that last hosted the actor, and the value of the actor's call counter at that time.
    last_seen: Option<(String, u64)>,
    failed_since: u64,
}

/// Summary of the calls since the last check.
pub(crate) struct Outcome {
    pub(crate) calls: usize,
    pub(crate) failed: usize,
    pub(crate) slowest: Duration,
}

const ACTORS: usize = 12;
/// Delay between two calls to the same actor.
const PAUSE: Duration = Duration::from_millis(200);
/// The highest value of an actor's call counter that is accepted in the first response after an
/// activation. The counter can exceed 1, because the first call may have been attempted twice.
const MAX_INITIAL_COUNT: u64 = 2;
/// The minimum time that a failed call must have waited for a placement leader. This time is less
/// than daprd's 5 s timeout, because daprd needs part of the timeout to find the leader.
const MIN_WAIT_FOR_LEADER: Duration = Duration::from_secs(3);

// === impl Visits ===

impl Visits {
    pub(crate) fn start(sidecars: &[u16]) -> Self {
        let journal = Journal {
            actors: (0..ACTORS).map(|_| Actor::default()).collect(),
            ..Journal::default()
        };
        let journal = Arc::new(Mutex::new(journal));
        let mut tasks = JoinSet::new();
        for actor in 0..ACTORS {
            tasks.spawn(visit(actor, sidecars.to_vec(), Arc::clone(&journal)));
        }
        Self {
            journal,
            _tasks: tasks,
        }
    }

    /// Waits until every actor has responded to a new call. Only calls that started later than the
    /// instant `after` count.
    pub(crate) async fn wait_for_responses(&self, time: Duration, after: Instant) {
        let all_responded = async || self.journal.lock().all_responded_since(after);
        let waited = wait("the actors respond", time).holds(all_responded).await;
        assert!(
            waited.is_ok(),
            "timed out waiting for the actors to respond: {:?}",
            self.journal.lock().failures
        );
    }

    /// Discards the results so far, which may include calls made before the actors were available.
    pub(crate) fn reset(&self) {
        self.journal.lock().take();
    }

    /// Checks the calls made since the last check. `fault` is the fault that was injected in that
    /// period. The replicas must have recovered before this method is called.
    pub(crate) fn check(&self, fault: &Fault) -> Outcome {
        let (outcome, failures) = self.outcome();
        assert!(
            failures.is_empty() || !fault.hit_follower(),
            "calls failed although the leader was not affected: {failures:?}"
        );
        assert!(
            outcome.slowest < FAILOVER_TIMEOUT,
            "a call took {:?}",
            outcome.slowest
        );
        outcome
    }

    /// Checks the calls made since the last check. Use this method after one replica was replaced.
    pub(crate) fn check_replacement(&self, leader_changed: bool) -> Outcome {
        let (outcome, failures) = self.outcome();
        assert!(
            failures.is_empty() || leader_changed,
            "calls failed under the same leader: {failures:?}"
        );
        assert!(
            is_one_election(&failures),
            "more calls failed than one election explains: {failures:?}"
        );
        outcome
    }

    /// Removes and returns the results since the last check: a summary of the calls, and the list
    /// of failed calls.
    fn outcome(&self) -> (Outcome, Vec<Failure>) {
        let mut journal = self.journal.lock();
        assert_eq!(
            journal.splits,
            Vec::<String>::new(),
            "an actor was active in two apps"
        );
        journal.take()
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let calls = self.calls;
        let failed = self.failed;
        let slowest = self.slowest;
        write!(f, "{calls} calls, slowest {slowest:.2?}, {failed} failed")
    }
}

// === impl Journal ===

impl Journal {
    fn all_responded_since(&self, after: Instant) -> bool {
        let has_responded = |actor: &Actor| actor.last_success.is_some_and(|sent| sent >= after);
        self.actors.iter().all(has_responded)
    }

    fn take(&mut self) -> (Outcome, Vec<Failure>) {
        let failures = std::mem::take(&mut self.failures);
        let outcome = Outcome {
            calls: std::mem::take(&mut self.calls),
            failed: failures.len(),
            slowest: std::mem::take(&mut self.slowest),
        };
        (outcome, failures)
    }

    fn record(&mut self, actor: usize, sent: Instant, response: Result<String, String>) {
        self.calls += 1;
        self.slowest = self.slowest.max(sent.elapsed());
        match response {
            Ok(body) => {
                if let Some(split) = self.actors[actor].observe(sent, &body) {
                    self.splits.push(format!("actor {actor}: {split}"));
                }
            }
            Err(error) => {
                self.actors[actor].failed_since += 1;
                let waited = sent.elapsed();
                self.failures.push(Failure {
                    actor,
                    waited,
                    error,
                });
            }
        }
    }
}

// === impl Actor ===

impl Actor {
    /// Records an actor's response. Returns an error message if the response came from an outdated
    /// activation, after the actor had moved to another app.
    fn observe(&mut self, sent: Instant, body: &str) -> Option<String> {
        let mut fields = body.split_whitespace();
        let app = fields.next().unwrap();
        let count = fields.next().unwrap();
        let count: u64 = count.parse().unwrap();
        let before = self.last_seen.replace((app.to_owned(), count));
        self.last_success = Some(sent);
        let is_new_activation = count <= MAX_INITIAL_COUNT + std::mem::take(&mut self.failed_since);
        let continues = before
            .as_ref()
            .is_none_or(|(home, last)| home == app && *last < count);
        (!is_new_activation && !continues).then(|| format!("{body} after {before:?}"))
    }
}

/// Returns true if a single leader election explains all failures. At most one call to each actor
/// may have failed, and that call must have timed out waiting for a leader.
///
/// On a busy host, an election can take longer than one call timeout, but not longer than two.
fn is_one_election(failures: &[Failure]) -> bool {
    let mut actors = BTreeSet::new();
    failures
        .iter()
        .all(|failure| failure.waited >= MIN_WAIT_FOR_LEADER && actors.insert(failure.actor))
}

/// Calls an actor in a loop, through each sidecar in turn.
async fn visit(actor: usize, sidecars: Vec<u16>, journal: Arc<Mutex<Journal>>) {
    let path = format!("/v1.0/actors/counter/actor-{actor}/method/visit");
    for sidecar in sidecars.into_iter().cycle() {
        let sent = Instant::now();
        let response = get(sidecar, &path, FAILOVER_TIMEOUT * 2).await;
        journal.lock().record(actor, sent, response);
        sleep(PAUSE).await;
    }
}

#[test]
fn detects_actor_that_resumes_in_its_previous_app() {
    let mut actor = Actor::default();
    let now = Instant::now();
    for body in ["one 1", "one 2", "one 3", "two 1", "two 2", "two 3"] {
        assert_eq!(actor.observe(now, body), None);
    }
    assert!(actor.observe(now, "one 4").is_some());
}

#[test]
fn an_election_explains_one_timed_out_call_per_actor() {
    let failure = |actor, waited| Failure {
        actor,
        waited,
        error: String::new(),
    };
    assert!(is_one_election(&[
        failure(0, MIN_WAIT_FOR_LEADER),
        failure(1, MIN_WAIT_FOR_LEADER)
    ]));
    assert!(!is_one_election(&[
        failure(0, MIN_WAIT_FOR_LEADER),
        failure(0, MIN_WAIT_FOR_LEADER)
    ]));
    assert!(!is_one_election(&[failure(0, Duration::ZERO)]));
}
