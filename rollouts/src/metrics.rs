//! The metrics of the rollout controller.

use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{counter::Counter, family::Family, gauge::Gauge},
    registry::Registry,
};
use trilby_crds::sidecar_rollout::{Phase, SidecarRolloutStatus};
use trilby_diagnostics::Reason;

#[derive(Clone, Debug, Default)]
pub(crate) struct Metrics {
    workloads: Family<State, Gauge>,
    halted: Gauge,
    unfinished: Gauge,
    expiring: Gauge,
    pub(crate) failed_rounds: Counter,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct State {
    state: &'static str,
}

impl Metrics {
    pub(crate) fn register(&self, registry: &mut Registry) {
        let help = "Workloads with sidecars, by their state in the rollout";
        registry.register("trilby_rollout_workloads", help, self.workloads.clone());
        let help = "1 if the rollout is halted";
        registry.register("trilby_rollout_halted", help, self.halted.clone());
        let help =
            "1 if the rollout is unfinished, and not because of a user or a maintenance window";
        registry.register("trilby_rollout_unfinished", help, self.unfinished.clone());
        let help = "Workloads whose root certificates expire soon unless the rollout is resumed";
        registry.register(
            "trilby_rollout_expiring_workloads",
            help,
            self.expiring.clone(),
        );
        let help = "Rounds of the controller in which a request to the API server failed";
        registry.register(
            "trilby_rollout_failed_rounds",
            help,
            self.failed_rounds.clone(),
        );
    }

    pub(crate) fn observe(&self, status: &SidecarRolloutStatus) {
        let counts = status.workloads;
        for (state, count) in [
            ("updated", counts.updated),
            ("remaining", counts.remaining),
            ("skipped", counts.skipped),
        ] {
            self.workloads
                .get_or_create(&State { state })
                .set(count.into());
        }
        self.halted.set((status.phase == Phase::Halted).into());
        self.unfinished.set(is_unfinished(status).into());
        self.expiring.set(counts.expiring.into());
    }
}

/// Returns true if the rollout should finish soon. A maintenance window can take a week to open.
fn is_unfinished(status: &SidecarRolloutStatus) -> bool {
    let mut held = status.held.iter();
    matches!(status.phase, Phase::Waiting | Phase::Progressing)
        && !held.any(|note| note.reason == Reason::OutsideWindow.name())
}
