//! Counts the workloads of a round by their standing.

use trilby_crds::sidecar_rollout::{Counts, WorkloadRef};

use crate::{
    hold::{Effect, Hold},
    survey::Standing,
};

/// The standings of all workloads.
#[derive(Debug)]
pub(crate) struct Summary {
    /// The reason why no wave can start now.
    pub(crate) obstacle: Option<String>,
    pub(crate) counts: Counts,
    /// Number of workloads that are restarting or could restart now.
    unfinished: usize,
    pub(crate) held: Vec<(WorkloadRef, Hold)>,
}

impl Summary {
    pub(crate) fn new(obstacle: Option<String>) -> Self {
        Self {
            obstacle,
            counts: Counts::default(),
            unfinished: 0,
            held: Vec::new(),
        }
    }

    pub(crate) fn add(
        &mut self,
        owner: &WorkloadRef,
        standing: &Standing<'_>,
        is_restarting: bool,
    ) {
        match standing {
            Standing::Updated if !is_restarting => self.counts.updated += 1,
            Standing::Held(hold) if !is_restarting => {
                let is_skipped = hold.effect() == Effect::Skipped;
                self.counts.skipped += i32::from(is_skipped);
                self.counts.remaining += i32::from(!is_skipped);
                self.held.push((owner.clone(), hold.clone()));
            }
            _ => {
                self.counts.remaining += 1;
                self.unfinished += 1;
            }
        }
    }

    pub(crate) fn holds(&self) -> impl Iterator<Item = &Hold> {
        self.held.iter().map(|(_, hold)| hold)
    }

    /// Returns true if the new image may become the default. That needs a verified workload, unless
    /// no workload could ever be the canary.
    pub(crate) fn is_complete(&self, verified: i32) -> bool {
        let blocks = |hold: &Hold| match hold.effect() {
            Effect::Waits => true,
            Effect::Deferred => verified == 0,
            Effect::Skipped => verified == 0 && matches!(hold, Hold::Excluded(_)),
        };
        self.unfinished == 0 && !self.holds().any(blocks)
    }
}
