//! Predicts the waves of a rollout, for `trilby rollout plan`.

use jiff::Timestamp;
use serde::Serialize;
use trilby_crds::sidecar_rollout::{WorkloadNote, WorkloadRef};

use crate::{
    Cluster, Settings,
    hold::Effect,
    survey::{Direction, Standing, Survey},
    wave,
};

/// The workloads that a rollout would restart if it began now.
#[derive(Debug, Default, Serialize)]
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
        let images = &cluster.images().cloned().unwrap_or_default();
        let survey = Survey {
            cluster,
            settings,
            images,
            direction: Direction::Forward,
            excluded: &[],
            now,
        };
        let mut plan = Self::default();
        let mut due = Vec::new();
        for (owner, standing) in survey.all() {
            match standing {
                Standing::Updated | Standing::Outdated => plan.updated += 1,
                Standing::Held(hold) if hold.effect() == Effect::Skipped => {
                    plan.skipped.push(hold.note(&owner));
                }
                Standing::Held(hold) => plan.waiting.push(hold.note(&owner)),
                Standing::Due(restart) => due.push((owner, restart)),
            }
        }
        let mut verified = 0;
        plan.waves.extend(std::iter::from_fn(|| {
            let wave = wave::take(
                survey,
                &mut due,
                wave::size(verified, settings.max_wave_size),
            );
            verified += wave.len();
            (!wave.is_empty()).then(|| wave.into_iter().map(|(owner, _)| owner).collect())
        }));
        plan
    }
}
