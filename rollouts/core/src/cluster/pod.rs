//! Pods that run daprd.

use std::net::IpAddr;

use jiff::Timestamp;
use serde_json::Value;
use smol_str::SmolStr;
use trilby_model::{
    DAPRD,
    pod::{ANCHORS_EXPIRING, SIDECAR_IMAGE, TEMPLATE_HASH, deployment_name},
    rollout::{CHOSEN_IMAGE, REVISION},
    shared::{INSTANCE, SIDECAR_INJECTED},
};

use crate::{
    json::{anchors_hash, controller, items, text, time},
    printable::printable,
};

/// Reasons of a waiting container that is starting normally or has started before.
const NORMAL_WAITS: [&str; 3] = ["ContainerCreating", "PodInitializing", "CrashLoopBackOff"];

/// A pod whose daprd comes from Trilby or Dapr, and that is neither terminating nor finished.
#[derive(Debug, PartialEq)]
pub(crate) struct ObservedPod {
    pub(crate) name: SmolStr,
    /// Kind of the pod's workload, such as `Deployment`. `Pod` if the pod has no controller.
    pub(crate) owner_kind: SmolStr,
    pub(crate) owner_name: SmolStr,
    /// Value of the revision annotation, which the pod inherits from its template.
    pub(crate) annotation: Option<SmolStr>,
    /// The image that Trilby chose for daprd, which a webhook may have rewritten afterward.
    pub(crate) image: SmolStr,
    pub(crate) is_pinned: bool,
    /// Hash of the sidecar's trust anchors, if they expire soon.
    pub(crate) expiring_anchors: Option<SmolStr>,
    pub(crate) created: Timestamp,
    pub(crate) ready_since: Option<Timestamp>,
    pub(crate) address: Option<IpAddr>,
    pub(crate) metrics_port: Option<u16>,
    /// The exit status and last log line of daprd, if it has exited at least once.
    pub(crate) crash: Option<Box<str>>,
    /// The reason why the kubelet cannot start daprd.
    pub(crate) sidecar_problem: Option<Box<str>>,
    /// The reason why the pod cannot run that is unrelated to daprd.
    pub(crate) own_problem: Option<Box<str>>,
}

impl ObservedPod {
    pub(super) fn read(pod: &Value) -> Option<Self> {
        let metadata = &pod["metadata"];
        let status = &pod["status"];
        let is_managed = [SIDECAR_INJECTED, INSTANCE]
            .iter()
            .any(|label| metadata["labels"][label].is_string());
        let is_finished = matches!(status["phase"].as_str(), Some("Succeeded" | "Failed"));
        if !is_managed || is_finished || !metadata["deletionTimestamp"].is_null() {
            return None;
        }
        let containers =
            items(&pod["spec"]["containers"]).chain(items(&pod["spec"]["initContainers"]));
        let daprd = named(containers, DAPRD)?;
        let statuses =
            items(&status["containerStatuses"]).chain(items(&status["initContainerStatuses"]));
        let daprd_status = named(statuses.clone(), DAPRD);
        let (owner_kind, owner_name) = owner(metadata)?;
        let anchors = named(items(&daprd["env"]), "DAPR_TRUST_ANCHORS");
        let metrics_port = named(items(&daprd["ports"]), "dapr-metrics");
        Some(Self {
            name: text(&metadata["name"])?,
            owner_kind,
            owner_name,
            annotation: text(&metadata["annotations"][REVISION]),
            image: text(&metadata["annotations"][CHOSEN_IMAGE])
                .or_else(|| text(&daprd["image"]))?,
            is_pinned: metadata["annotations"][SIDECAR_IMAGE].is_string(),
            expiring_anchors: condition(status, ANCHORS_EXPIRING, "True")
                .and_then(|_| anchors_hash(&anchors?["value"])),
            created: time(&metadata["creationTimestamp"])?,
            ready_since: condition(status, "Ready", "True")
                .and_then(|ready| time(&ready["lastTransitionTime"])),
            address: status["podIP"]
                .as_str()
                .and_then(|address| address.parse().ok()),
            metrics_port: metrics_port
                .and_then(|port| port["containerPort"].as_u64()?.try_into().ok()),
            crash: daprd_status.and_then(crash),
            sidecar_problem: daprd_status.and_then(start_problem),
            own_problem: condition(status, "PodScheduled", "False")
                .map(describe)
                .or_else(|| {
                    statuses
                        .filter(|status| status["name"] != DAPRD)
                        .find_map(start_problem)
                }),
        })
    }
}

/// Returns the kind and name of a pod's workload.
fn owner(metadata: &Value) -> Option<(SmolStr, SmolStr)> {
    let Some(owner) = controller(metadata) else {
        return Some(("Pod".into(), text(&metadata["name"])?));
    };
    let kind = owner["kind"].as_str()?;
    let name = owner["name"].as_str()?;
    let hash = metadata["labels"][TEMPLATE_HASH].as_str();
    match deployment_name(kind, name, hash) {
        Some(deployment) => Some(("Deployment".into(), deployment.into())),
        None => Some((printable(kind).into(), printable(name).into())),
    }
}

fn named<'a>(mut all: impl Iterator<Item = &'a Value>, name: &str) -> Option<&'a Value> {
    all.find(|item| item["name"] == name)
}

pub(super) fn condition<'a>(status: &'a Value, type_: &str, value: &str) -> Option<&'a Value> {
    items(&status["conditions"])
        .find(|condition| condition["type"] == type_ && condition["status"] == value)
}

fn crash(status: &Value) -> Option<Box<str>> {
    let candidates = [
        &status["state"]["terminated"],
        &status["lastState"]["terminated"],
    ];
    candidates
        .into_iter()
        .find(|state| state.is_object())
        // The message can quote daprd's log, which the readers of a rollout may not see.
        .map(|state| {
            describe(&serde_json::json!({"reason": state["reason"], "exitCode": state["exitCode"]}))
        })
}

fn start_problem(status: &Value) -> Option<Box<str>> {
    let waiting = &status["state"]["waiting"];
    (!NORMAL_WAITS.contains(&waiting["reason"].as_str()?)).then(|| describe(waiting))
}

/// Returns the reason of a state or a condition, its exit status if any, and the last line of its message.
pub(super) fn describe(state: &Value) -> Box<str> {
    let [reason, message] =
        ["reason", "message"].map(|field| state[field].as_str().unwrap_or_default());
    let code = state["exitCode"]
        .as_i64()
        .map(|code| format!(" (status {code})"));
    let line = message
        .trim()
        .lines()
        .last()
        .map(|line| format!(": {line}"));
    let code = code.unwrap_or_default();
    let line = line.unwrap_or_default();
    printable(&format!("{reason}{code}{line}")).into()
}
