//! Calls of actors through real sidecars, one after the other for each actor.

use std::{
    collections::BTreeSet,
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::{FAIL_OVER, harm::Harm, http};

/// Who calls, and what came of it.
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

/// What is known of one actor.
#[derive(Default)]
struct Actor {
    /// When the last call was made that was answered.
    answered: Option<Instant>,
    /// In which application it lived, and its count.
    life: Option<(String, u64)>,
    failed_since: u64,
}

/// What came of the calls since the last look.
pub(crate) struct Outcome {
    pub(crate) calls: usize,
    pub(crate) failed: usize,
    pub(crate) slowest: Duration,
}

const ACTORS: usize = 12;
/// Between two calls of one actor.
const PAUSE: Duration = Duration::from_millis(200);
/// A new life begins with one call, which may have been tried twice.
const BEGINNING: u64 = 2;
/// A call that waits for a leader does not fail sooner. daprd gives up after 5 s, and needs a part
/// of that time to find the leader.
const PATIENCE: Duration = Duration::from_secs(3);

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

    /// Waits until every actor has answered a call that was made after this moment.
    pub(crate) async fn answered_within(&self, time: Duration, after: Instant) {
        let answered = async {
            while !self.journal.lock().all_answered(after) {
                sleep(Duration::from_millis(10)).await;
            }
        };
        let waited = timeout(time, answered).await;
        assert!(
            waited.is_ok(),
            "actors do not answer: {:?}",
            self.journal.lock().failures
        );
    }

    /// Forgets the calls so far, which may have come before the actors.
    pub(crate) fn forget(&self) {
        self.journal.lock().take();
    }

    /// Checks the calls since the last look, in which this was done to a replica. All is well
    /// again now.
    pub(crate) fn check(&self, harm: &Harm) -> Outcome {
        let (outcome, failures) = self.outcome();
        assert!(
            failures.is_empty() || !harm.spares_the_leader(),
            "calls failed while the leader was there: {failures:?}"
        );
        assert!(
            outcome.slowest < FAIL_OVER,
            "a call took {:?}",
            outcome.slowest
        );
        outcome
    }

    /// Checks the calls since the last check, during which one replica was replaced.
    pub(crate) fn check_replacement(&self, leader_changed: bool) -> Outcome {
        let (outcome, failures) = self.outcome();
        assert!(
            failures.is_empty() || leader_changed,
            "calls failed under the same leader: {failures:?}"
        );
        assert!(
            is_one_election(&failures),
            "more calls failed than those that waited for one election: {failures:?}"
        );
        outcome
    }

    /// What came of the calls since the last look, and those that failed.
    fn outcome(&self) -> (Outcome, Vec<Failure>) {
        let mut journal = self.journal.lock();
        assert_eq!(journal.splits, Vec::<String>::new(), "actors lived twice");
        journal.take()
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (calls, failed, slowest) = (self.calls, self.failed, self.slowest);
        write!(f, "{calls} calls, slowest {slowest:.2?}, {failed} failed")
    }
}

// === impl Journal ===

impl Journal {
    fn all_answered(&self, after: Instant) -> bool {
        let answered = |actor: &Actor| actor.answered.is_some_and(|sent| sent >= after);
        self.actors.iter().all(answered)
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

    fn note(&mut self, actor: usize, sent: Instant, answer: Result<String, String>) {
        self.calls += 1;
        self.slowest = self.slowest.max(sent.elapsed());
        match answer {
            Ok(said) => {
                if let Some(split) = self.actors[actor].answered(sent, &said) {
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
    /// Says what is wrong if the actor went on in an application that it had left.
    fn answered(&mut self, sent: Instant, said: &str) -> Option<String> {
        let mut words = said.split_whitespace();
        let (app, count) = (words.next().unwrap(), words.next().unwrap());
        let count: u64 = count.parse().unwrap();
        let before = self.life.replace((app.to_owned(), count));
        self.answered = Some(sent);
        let begins = count <= BEGINNING + std::mem::take(&mut self.failed_since);
        let goes_on = before
            .as_ref()
            .is_none_or(|(home, last)| home == app && *last < count);
        (!begins && !goes_on).then(|| format!("{said} after {before:?}"))
    }
}

/// Returns true if each actor lost at most one call, and that call timed out waiting for a leader.
///
/// On a busy machine an election can outlast the timeout of one call, but not that of two.
fn is_one_election(failures: &[Failure]) -> bool {
    let mut actors = BTreeSet::new();
    failures
        .iter()
        .all(|failure| failure.waited >= PATIENCE && actors.insert(failure.actor))
}

/// Calls an actor through one sidecar after the other.
async fn visit(actor: usize, sidecars: Vec<u16>, journal: Arc<Mutex<Journal>>) {
    let path = format!("/v1.0/actors/counter/actor-{actor}/method/visit");
    for sidecar in sidecars.into_iter().cycle() {
        let sent = Instant::now();
        let answer = timeout(FAIL_OVER * 2, http::get(sidecar, &path)).await;
        let answer = answer.unwrap_or_else(|_| Err("no answer".into()));
        journal.lock().note(actor, sent, answer);
        sleep(PAUSE).await;
    }
}

#[test]
fn an_actor_that_goes_on_where_it_had_left_is_seen() {
    let (mut actor, now) = (Actor::default(), Instant::now());
    for said in ["one 1", "one 2", "one 3", "two 1", "two 2", "two 3"] {
        assert_eq!(actor.answered(now, said), None);
    }
    assert!(actor.answered(now, "one 4").is_some());
}

#[test]
fn an_election_explains_one_timed_out_call_per_actor() {
    let failure = |actor, waited| Failure {
        actor,
        waited,
        error: String::new(),
    };
    assert!(is_one_election(&[
        failure(0, PATIENCE),
        failure(1, PATIENCE)
    ]));
    assert!(!is_one_election(&[
        failure(0, PATIENCE),
        failure(0, PATIENCE)
    ]));
    assert!(!is_one_election(&[failure(0, Duration::ZERO)]));
}
