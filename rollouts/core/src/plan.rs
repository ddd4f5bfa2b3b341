//! Predicts the waves of a rollout, for `trilby rollout plan`.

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
    survey::Due,
    wave,
};

/// The workloads that a rollout would restart if it began now.
#[derive(Debug, Serialize)]
pub struct Plan {
    /// The workloads of each wave, in order.
    pub waves: Vec<Vec<WorkloadRef>>,
    /// Workloads that would restart later.
    pub waiting: Vec<WorkloadNote>,
    /// Outdated workloads that would not restart.
    pub skipped: Vec<WorkloadNote>,
    /// Number of workloads that need no restart.
    pub updated: usize,
}

impl Plan {
    /// Plans the rollout of `settings.image`, assuming that every workload passes its health gates.
    pub fn new(cluster: &Cluster, settings: &Settings, now: Timestamp) -> Self {
        let round = Round {
            cluster,
            settings,
            spec: &SidecarRolloutSpec::default(),
            images: &cluster.images().cloned().unwrap_or_default(),
            now,
        };
        let census = Census::take(round, &Attempt::default());
        let (skipped, waiting): (Vec<_>, Vec<_>) = census
            .held
            .iter()
            .partition(|(_, hold)| hold.effect() == Effect::Skipped);
        let note = |(owner, hold): (&WorkloadRef, &Hold)| hold.note(owner);
        Self {
            waves: waves(round, census.due),
            waiting: waiting.into_iter().map(note).collect(),
            skipped: skipped.into_iter().map(note).collect(),
            updated: census.updated.len() + census.outdated.len(),
        }
    }
}

fn waves(round: Round<'_>, mut due: Vec<Due<'_>>) -> Vec<Vec<WorkloadRef>> {
    let mut attempt = Attempt::default();
    let mut waves = Vec::new();
    loop {
        let next = wave::next(round, &attempt, &due);
        let wave: Vec<_> = next.iter().map(|due| due.owner.clone()).collect();
        if wave.is_empty() {
            return waves;
        }
        due.retain(|due| !wave.contains(&due.owner));
        attempt.verified += i32::try_from(wave.len()).unwrap_or_default();
        waves.push(wave);
    }
}
