//! Chooses the workloads that start next.

use crate::{
    attempt::{Attempt, Direction},
    round::Round,
    survey::Due,
};

/// Returns the workloads of `due` that start now. A wave starts when the last one is over.
///
/// Shared instances go first, because their restart does not restart an app.
pub(crate) fn next<'a>(
    round: Round<'_>,
    attempt: &Attempt,
    due: &'a [Due<'a>],
) -> Vec<&'a Due<'a>> {
    if !attempt.restarts.is_empty() {
        return Vec::new();
    }
    let is_instance = |due: &Due<'_>| due.workload.instance.is_some();
    let has_instances = due.iter().any(is_instance);
    let size = size(round, attempt);
    let mut wave = Vec::new();
    for candidate in due.iter().filter(|due| is_instance(due) == has_instances) {
        if wave.len() == size {
            break;
        }
        if fits_budgets(round, &wave, candidate) {
            wave.push(candidate);
        }
    }
    wave
}

/// Returns the maximum size of the next wave. For a new image, the first wave is the canary, and
/// each wave is one larger than all earlier waves together: 1, 2, 4, 8 and so on.
fn size(round: Round<'_>, attempt: &Attempt) -> usize {
    let max = usize::from(round.settings.max_wave_size);
    if round.settings.image.is_none() || attempt.direction(round) != Direction::Forward {
        return max;
    }
    let verified = usize::try_from(attempt.verified).unwrap_or_default();
    max.min(verified + 1)
}

/// Returns true if `candidate` can restart together with `wave` within all disruption budgets.
fn fits_budgets(round: Round<'_>, wave: &[&Due<'_>], candidate: &Due<'_>) -> bool {
    let namespace = &candidate.owner.namespace;
    let neighbors = wave.iter().filter(|due| due.owner.namespace == *namespace);
    let together: Vec<_> = neighbors
        .map(|due| due.workload)
        .chain([candidate.workload])
        .collect();
    let exceeded = round.cluster.exceeded_budget(namespace, &together);
    exceeded.is_none()
}
