//! Chooses the workloads that start next. Each restart occupies one *slot* until it is over.

use trilby_crds::sidecar_rollout::Step;

use crate::{attempt::Attempt, census::Census, round::Round, survey::Due};

/// Unless the settings name a number, there is one slot for this many workloads.
const WORKLOADS_PER_SLOT: usize = 50;
const MIN_SLOTS: usize = 10;
/// Upper limit for the number of slots. It bounds the size of the status.
const MAX_SLOTS: usize = 100;

/// The workloads of one namespace that are due.
struct Queue<'a> {
    namespace: &'a str,
    due: &'a [Due<'a>],
    /// Number of slots that the namespace occupies.
    slots: usize,
}

/// Fills the free slots with workloads that are due.
///
/// The namespace with the fewest restarts goes first, and equal namespaces take turns. No namespace
/// gets more than half of the slots, so that its restarts cannot keep a later one waiting.
pub(crate) fn fill(round: Round<'_>, mut attempt: Attempt, census: &Census<'_>) -> Attempt {
    let limit = limit(round, census);
    // One slot is open at first, and each success opens another.
    let slow = attempt
        .restarts
        .iter()
        .filter(|restart| round.is_slow(restart));
    let open = limit.min(1 + attempt.confidence(round) + slow.count());
    let is_confident = attempt.confidence(round) >= MIN_SLOTS;
    let mut queues = queues(round, &attempt, census);
    while attempt.restarts.len() < open
        && let Some(turn) = next_turn(&attempt, &queues)
    {
        let queue = &mut queues[turn];
        let has_room = queue.slots < limit.div_ceil(2);
        let candidates = queue
            .due
            .iter()
            .filter(|due| has_room && may_join(round, &attempt, due));
        if let Some(due) = candidates.min_by_key(|due| rank(due, is_confident)) {
            attempt.start(due.restart(round.now));
            queue.slots += 1;
        } else {
            queues.remove(turn);
        }
    }
    attempt
}

fn limit(round: Round<'_>, census: &Census<'_>) -> usize {
    let proportional = (census.total() / WORKLOADS_PER_SLOT).clamp(MIN_SLOTS, MAX_SLOTS);
    let configured = round.settings.max_concurrent_restarts;
    configured.map_or(proportional, usize::from)
}

fn queues<'a>(round: Round<'_>, attempt: &Attempt, census: &'a Census<'a>) -> Vec<Queue<'a>> {
    let namespaces = census
        .due
        .chunk_by(|left, right| left.owner.namespace == right.owner.namespace);
    let queues = namespaces.map(|due| {
        let namespace = due[0].owner.namespace.as_str();
        Queue {
            namespace,
            due,
            slots: attempt.restarts_in(namespace).count(),
        }
    });
    queues
        .filter(|queue| !attempt.has_failed_as_canary(round, queue.namespace))
        .collect()
}

/// Returns the index of the namespace that gets the next slot.
fn next_turn(attempt: &Attempt, queues: &[Queue<'_>]) -> Option<usize> {
    (0..queues.len()).min_by_key(|&index| {
        let queue = &queues[index];
        let had_turn = queue.namespace <= attempt.last_namespace.as_str();
        (queue.slots, had_turn)
    })
}

/// Orders the workloads of a namespace. Shared instances go first, because their restart does not
/// restart an app. Small workloads test the image. Large ones follow, because they take longest.
fn rank(due: &Due<'_>, is_confident: bool) -> (bool, i64) {
    let replicas = i64::from(due.workload.replicas);
    let size = if is_confident { -replicas } else { replicas };
    (due.workload.instance.is_none(), size)
}

/// Returns true if `candidate` has no slot yet, and can restart together with the workloads that
/// have one within all disruption budgets.
fn may_join(round: Round<'_>, attempt: &Attempt, candidate: &Due<'_>) -> bool {
    let namespace = &candidate.owner.namespace;
    let neighbors = || attempt.restarts_in(namespace);
    if neighbors().any(|restart| restart.workload == candidate.owner) {
        return false;
    }
    let disrupted: Vec<_> = neighbors()
        .filter(|restart| restart.step != Step::Verifying)
        .filter_map(|restart| round.cluster.workload(&restart.workload))
        .collect();
    candidate.wait(round, &disrupted).is_none()
}
