//! The metrics of the rollout controller.

use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{counter::Counter, family::Family, gauge::Gauge},
    registry::Registry,
};
use trilby_crds::sidecar_rollout::{Phase, SidecarRolloutStatus};

#[derive(Clone, Debug, Default)]
pub(crate) struct Metrics {
    workloads: Family<State, Gauge>,
    halted: Gauge,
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
        let help = "1 if a failed health gate has halted the rollout";
        registry.register("trilby_rollout_halted", help, self.halted.clone());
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
    }
}
