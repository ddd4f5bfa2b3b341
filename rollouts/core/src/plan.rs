//! Predicts the restarts of a rollout, for `trilby rollout plan`.

use jiff::Timestamp;
use serde::Serialize;
use trilby_crds::sidecar_rollout::{SidecarRolloutSpec, WorkloadNote, WorkloadRef};

use crate::{
    attempt::Attempt,
    census::Census,
    cluster::Cluster,
    hold::{Effect, Hold},
    round::Round,
    settings::Settings,
    slots,
};

/// The workloads that a rollout would restart if it began now.
#[derive(Debug, Serialize)]
pub struct Plan {
    /// The workload that would restart first, and alone.
    pub canary: Option<WorkloadRef>,
    /// Workloads that would restart after the canary, ordered by namespace.
    pub following: Vec<WorkloadRef>,
    /// Workloads that would restart later.
    pub waiting: Vec<WorkloadNote>,
    /// Outdated workloads that would not restart.
    pub skipped: Vec<WorkloadNote>,
    /// Number of workloads that need no restart.
    pub updated: usize,
}

impl Plan {
    /// Plans the rollout of `settings.image`, assuming that every workload passes its health gates.
    /// `last_namespace` is the namespace that had the last turn, from the status.
    pub fn new(
        cluster: &Cluster,
        settings: &Settings,
        last_namespace: &str,
        now: Timestamp,
    ) -> Self {
        let round = Round {
            cluster,
            settings,
            spec: &SidecarRolloutSpec::default(),
            images: &cluster.images().cloned().unwrap_or_default(),
            now,
        };
        let attempt = Attempt {
            last_namespace: last_namespace.to_owned(),
            ..Attempt::default()
        };
        let census = Census::take(round, &attempt);
        let first = slots::fill(round, attempt, &census).restarts.pop();
        let canary = first.map(|restart| restart.workload);
        let due = census.due.iter().map(|due| &due.owner);
        let following = due.filter(|owner| Some(*owner) != canary.as_ref());
        let (skipped, waiting): (Vec<_>, Vec<_>) = census
            .held
            .iter()
            .partition(|(_, hold)| hold.effect() == Effect::Skipped);
        let note = |(owner, hold): (&WorkloadRef, &Hold)| hold.note(owner);
        Self {
            following: following.cloned().collect(),
            canary,
            waiting: waiting.into_iter().map(note).collect(),
            skipped: skipped.into_iter().map(note).collect(),
            updated: census.updated.len() + census.outdated.len(),
        }
    }
}
