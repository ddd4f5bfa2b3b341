//! Selects the workloads that restart together.

use trilby_crds::sidecar_rollout::WorkloadRef;

use crate::survey::{Due, Survey};

/// Returns the size of the wave that follows `verified` healthy workloads. The first wave is the
/// canary, and each wave is one larger than all earlier waves together: 1, 2, 4, 8 and so on.
pub(crate) fn size(verified: usize, max: u8) -> usize {
    verified.saturating_add(1).min(max.into())
}

/// Removes the next wave from `due`, which is ordered by namespace.
///
/// Shared instances go first, because their restart does not restart an app.
pub(crate) fn take<'a>(
    survey: Survey<'_>,
    due: &mut Vec<(WorkloadRef, Due<'a>)>,
    size: usize,
) -> Vec<(WorkloadRef, Due<'a>)> {
    let is_instance = |due: &Due<'_>| due.workload.instance.is_some();
    let has_instances = due.iter().any(|(_, due)| is_instance(due));
    let mut selected = Vec::new();
    let wave = due.extract_if(.., |(owner, due)| {
        if selected.len() == size || is_instance(due) != has_instances {
            return false;
        }
        let neighbors = selected
            .iter()
            .filter(|(namespace, _)| *namespace == owner.namespace);
        let together: Vec<_> = neighbors
            .map(|(_, workload)| *workload)
            .chain([due.workload])
            .collect();
        let fits = survey
            .exceeded_budget(&owner.namespace, &together)
            .is_none();
        if fits {
            selected.push((owner.namespace.clone(), due.workload));
        }
        fits
    });
    wave.collect()
}
