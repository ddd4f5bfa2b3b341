//! A Deployment, StatefulSet or DaemonSet.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::Value;
use smol_str::SmolStr;
use trilby_model::shared::HAS_API_KEYS;
use trilby_model::{APP_ID, ENABLED, rollout::REVISION};

use super::{
    pod::{condition, describe},
    source::Source,
};
use crate::{
    hold::Hold,
    json::{controller, count, items, string_map, text, time},
    share::small_share,
    window::WINDOW,
};

/// Pod annotation that names the control plane service that the pod runs.
const CONTROL_PLANE: &str = "dapr.io/control-plane";
/// Value of [`CONTROL_PLANE`] for the rollout controller.
const ROLLOUT_CONTROLLER: &str = "rollouts";

/// A workload that uses Dapr or belongs to a control plane.
#[derive(Debug, PartialEq)]
pub(crate) struct ObservedWorkload {
    pub(crate) source: Source,
    pub(crate) uid: SmolStr,
    /// Name of the `SharedInstance` that controls the workload, if any.
    pub(crate) instance: Option<SmolStr>,
    /// True if the workload is a shared instance whose app has API keys.
    pub(crate) has_api_keys: bool,
    /// Name of the control plane service that the workload runs, if any.
    pub(crate) service: Option<SmolStr>,
    /// Time of the last change of a control plane Deployment's pods.
    pub(crate) changed: Option<Timestamp>,
    /// Value of the revision annotation in the pod template.
    pub(crate) annotation: Option<SmolStr>,
    pub(crate) window: Option<SmolStr>,
    pub(crate) app_id: Option<SmolStr>,
    pub(crate) replicas: u32,
    /// Number of pods that may be unavailable during a restart.
    pub(crate) max_unavailable: u32,
    /// Number of pods that may be unready or outdated in a workload that is at rest. A large
    /// DaemonSet nearly always has a few, because some nodes are down.
    pub(crate) stragglers: usize,
    /// The reason why the API server refuses new pods, such as an exceeded `ResourceQuota`.
    pub(crate) refusal: Option<Box<str>>,
    /// Labels of the pods, if a restart can affect their `PodDisruptionBudget`.
    pub(crate) labels: BTreeMap<String, String>,
    /// The property of the workload's update strategy that prevents a safe restart.
    pub(crate) unsafe_strategy: Option<Hold>,
    /// The reason why the workload is not at rest. `None` if its pods are current and ready.
    pub(crate) unrest: Option<Hold>,
}

impl ObservedWorkload {
    pub(super) fn read(source: Source, workload: &Value) -> Option<Self> {
        let metadata = &workload["metadata"];
        let spec = &workload["spec"];
        let template = &spec["template"]["metadata"];
        let annotations = &template["annotations"];
        let service = text(&annotations[CONTROL_PLANE]);
        let is_control_plane = service.is_some();
        let is_relevant = is_control_plane || annotations[ENABLED].is_string();
        if !is_relevant || !metadata["deletionTimestamp"].is_null() {
            return None;
        }
        let (replicas, strategy) = match source {
            Source::Deployments => (count(&spec["replicas"]), &spec["strategy"]),
            Source::DaemonSets => (
                count(&workload["status"]["desiredNumberScheduled"]),
                &spec["updateStrategy"],
            ),
            _ => (count(&spec["replicas"]), &spec["updateStrategy"]),
        };
        let pace = Pace::read(source, &strategy["rollingUpdate"], replicas);
        let max_unavailable = pace.max_unavailable;
        let stragglers = pace.stragglers(replicas);
        let instance = controller(metadata).filter(|owner| owner["kind"] == "SharedInstance");
        Some(Self {
            source,
            uid: text(&metadata["uid"])?,
            instance: instance.and_then(|owner| text(&owner["name"])),
            has_api_keys: metadata["labels"][HAS_API_KEYS] == "true",
            service,
            changed: if is_control_plane {
                last_update(&workload["status"])
            } else {
                None
            },
            annotation: text(&annotations[REVISION]),
            window: text(&annotations[WINDOW]),
            app_id: text(&annotations[APP_ID]),
            replicas,
            max_unavailable,
            stragglers,
            refusal: condition(&workload["status"], "ReplicaFailure", "True").map(describe),
            labels: if max_unavailable > 0 {
                string_map(&template["labels"])
            } else {
                BTreeMap::new()
            },
            unsafe_strategy: unsafe_strategy(strategy, max_unavailable >= replicas),
            unrest: unrest(source, workload, replicas, stragglers),
        })
    }

    pub(crate) fn is_rollout_controller(&self) -> bool {
        self.service.as_deref() == Some(ROLLOUT_CONTROLLER)
    }
}

/// The numbers of pods that a rolling update may remove and add.
struct Pace {
    max_unavailable: u32,
    max_surge: u32,
}

impl Pace {
    /// Resolves the percentages as the workload's controller does.
    fn read(source: Source, rolling_update: &Value, replicas: u32) -> Self {
        let resolve = |field: &str, round_up: bool| {
            let value = &rolling_update[field];
            let percent = value
                .as_str()
                .and_then(|text| text.strip_suffix('%')?.parse::<u32>().ok());
            let share = percent.map(|percent| percent.saturating_mul(replicas));
            share.map_or(count(value), |share| {
                if round_up {
                    share.div_ceil(100)
                } else {
                    share / 100
                }
            })
        };
        let unavailable = resolve("maxUnavailable", source != Source::Deployments);
        let max_surge = resolve("maxSurge", true);
        Self {
            // Without a surge, Kubernetes has to remove at least one pod.
            max_unavailable: unavailable.max((max_surge == 0).into()),
            max_surge,
        }
    }

    /// Returns how many pods may stay unready. Each of them takes up a part of the pace, and the
    /// update stops if none is left.
    fn stragglers(&self, replicas: u32) -> usize {
        let pace = self.max_unavailable.saturating_add(self.max_surge);
        small_share(replicas as usize).min(pace.saturating_sub(1) as usize)
    }
}

fn last_update(status: &Value) -> Option<Timestamp> {
    items(&status["conditions"])
        .filter_map(|condition| time(&condition["lastUpdateTime"]))
        .max()
}

fn unsafe_strategy(strategy: &Value, removes_all_pods: bool) -> Option<Hold> {
    match strategy["type"].as_str() {
        Some("OnDelete") => Some(Hold::OnDelete),
        Some("Recreate") => Some(Hold::Recreate),
        _ if count(&strategy["rollingUpdate"]["partition"]) > 0 => Some(Hold::Partitioned),
        _ => removes_all_pods.then_some(Hold::Downtime),
    }
}

fn unrest(source: Source, workload: &Value, replicas: u32, stragglers: usize) -> Option<Hold> {
    let status = &workload["status"];
    let fields = match source {
        Source::DaemonSets => [
            "currentNumberScheduled",
            "updatedNumberScheduled",
            "numberAvailable",
        ],
        _ => ["replicas", "updatedReplicas", "availableReplicas"],
    };
    let [total, updated, available] = fields.map(|field| count(&status[field]));
    let is_observed = status["observedGeneration"] == workload["metadata"]["generation"];
    let is_off = |pods: u32| pods.abs_diff(replicas) as usize > stragglers;
    if workload["spec"]["paused"] == true {
        Some(Hold::Paused)
    } else if !is_observed || is_off(total) || is_off(updated) {
        Some(Hold::Rolling)
    } else {
        (available < replicas && is_off(available)).then_some(Hold::NotReady)
    }
}
