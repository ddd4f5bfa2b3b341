//! Determines which apps with sidecars can move to a shared instance, and how much memory they would
//! save. These results are no findings, because a sidecar is no problem.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use trilby_config::{Quantity, truthy};
use trilby_sidecar::shared::{Choice, PROXY_MEMORY_REQUEST_MIB, replicas_for};

use crate::facts::Candidate;
use crate::finding::printable;
use crate::{Facts, ObjectKey};

const MIB: i64 = 1 << 20;
/// Memory request of the relay in a bound pod, in MiB.
const RELAY_MEMORY_REQUEST_MIB: i64 = 8;

/// The memory in use follows the table "Deployment models" in `docs/benchmarks.md`. Sidecars on one
/// node share the pages of daprd's binary.
const SIDECARS: Usage = Usage {
    fixed: 533,
    per_pod: 177,
};
const INSTANCE_WITH_RELAYS: Usage = Usage {
    fixed: 820,
    per_pod: 14,
};
/// The memory of each replica after the first, without the pages of daprd's binary. Sidecars would
/// load those pages on at least as many nodes.
const FURTHER_REPLICA: i64 = INSTANCE_WITH_RELAYS.fixed - SIDECARS.fixed;

/// The memory that a deployment model uses, in tenths of a MiB.
struct Usage {
    fixed: i64,
    per_pod: i64,
}

/// The result of moving an app from sidecars to a shared instance with its default replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Move {
    /// The namespace of the app.
    pub namespace: String,
    /// The app ID, or the name of the workload if it has no app ID.
    pub app: String,
    /// The workloads of the app that have sidecars.
    pub workloads: Vec<ObjectKey>,
    /// The number of pods that run permanently. `None` if it depends on the number of nodes.
    pub pods: Option<u32>,
    /// The reasons why the app cannot move, each with its remedy. Empty if the app can move.
    pub obstacles: Vec<String>,
    /// The sum of the memory requests. `None` if the number of pods is unknown.
    pub reserved: Option<Memory>,
    /// An estimate of the memory in use. `None` if the number of pods is unknown.
    pub used: Option<Memory>,
}

/// The memory of an app's Dapr containers before and after a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Memory {
    /// The memory with sidecars, in MiB.
    #[serde(rename = "sidecarsMiB")]
    pub sidecars: i64,
    /// The memory with a shared instance and relays, in MiB.
    #[serde(rename = "sharedMiB")]
    pub shared: i64,
}

/// A workload with sidecars.
struct Workload {
    key: ObjectKey,
    pods: Option<u32>,
    /// The memory request of one sidecar, in MiB.
    request: i64,
    has_relay: bool,
    obstacles: Vec<String>,
}

/// Returns one entry for each app that has sidecars, sorted by namespace and app ID.
pub fn moves(facts: &Facts) -> Vec<Move> {
    let mut apps = BTreeMap::<_, Vec<_>>::new();
    facts.for_each_candidate(|candidate| {
        if matches!(candidate.choice(), Choice::Sidecar | Choice::Fallback(_)) {
            let key = candidate.key;
            let app_id = candidate.pods.profile.app_id();
            let app = if app_id.is_empty() { &key.name } else { app_id };
            let workloads = apps.entry((printable(&key.namespace), printable(app)));
            workloads.or_default().push(Workload::new(&candidate));
        }
    });
    let apps = apps.into_iter();
    apps.map(|((namespace, app), workloads)| Move::new(namespace, app, workloads))
        .collect()
}

// === impl Move ===

impl Move {
    fn new(namespace: String, app: String, workloads: Vec<Workload>) -> Self {
        let mut counts = workloads.iter().map(|workload| workload.pods);
        let pods = counts.try_fold(0, |sum, count| Some(count?.saturating_add(sum)));
        let mut seen = BTreeSet::new();
        let obstacles = workloads.iter().flat_map(|workload| &workload.obstacles);
        let obstacles = obstacles.filter(|obstacle| seen.insert(*obstacle));
        let obstacles = obstacles.cloned().collect();
        Self {
            namespace,
            app,
            pods,
            obstacles,
            reserved: pods.map(|pods| Memory::reserved(&workloads, pods)),
            used: pods.map(Memory::used),
            workloads: workloads.into_iter().map(|workload| workload.key).collect(),
        }
    }

    /// Returns true if the app can move, and would then reserve or use less memory.
    pub fn saves_memory(&self) -> bool {
        let mut amounts = self.reserved.iter().chain(&self.used);
        self.obstacles.is_empty() && amounts.any(|memory| memory.saving() > 0)
    }
}

// === impl Memory ===

impl Memory {
    /// Returns the memory that the move saves, in MiB. It is negative if the move costs memory.
    pub const fn saving(self) -> i64 {
        self.sidecars.saturating_sub(self.shared)
    }

    fn reserved(workloads: &[Workload], pods: u32) -> Self {
        let sum = |of_pod: fn(&Workload) -> i64| {
            let amounts = workloads
                .iter()
                .map(|workload| of_pod(workload).saturating_mul(workload.pods.unwrap_or(0).into()));
            amounts.fold(0, i64::saturating_add)
        };
        let relays = sum(|workload| i64::from(workload.has_relay) * RELAY_MEMORY_REQUEST_MIB);
        let daprd = workloads.iter().map(|workload| workload.request).max();
        let replica = daprd.filter(|request| *request > 0);
        let replica = replica.map_or(0, |request| request + PROXY_MEMORY_REQUEST_MIB);
        Self {
            sidecars: sum(|workload| workload.request),
            shared: replica
                .saturating_mul(replicas_for(pods).into())
                .saturating_add(relays),
        }
    }

    fn used(pods: u32) -> Self {
        let tenths = |usage: Usage| usage.fixed + usage.per_pod * i64::from(pods);
        let further_replicas = i64::from(replicas_for(pods) - 1) * FURTHER_REPLICA;
        Self {
            sidecars: if pods == 0 { 0 } else { tenths(SIDECARS) / 10 },
            shared: (tenths(INSTANCE_WITH_RELAYS) + further_replicas) / 10,
        }
    }
}

// === impl Workload ===

impl Workload {
    fn new(candidate: &Candidate<'_>) -> Self {
        let bytes = |name| candidate.setting(name)?.parse::<Quantity>().ok()?.units();
        // Kubernetes requests the limit of a container that has no request.
        let request = bytes("dapr.io/sidecar-memory-request");
        let request = request.or_else(|| bytes("dapr.io/sidecar-memory-limit"));
        let obstacles = candidate.obstacles();
        Self {
            key: candidate.key.clone(),
            pods: candidate.pods.count,
            request: request.unwrap_or(0).max(0) / MIB,
            has_relay: candidate.setting("trilby.dev/relay").is_none_or(truthy),
            obstacles: obstacles
                .iter()
                .map(|found| printable(&found.to_string()))
                .collect(),
        }
    }
}
