//! Pods, reduced to what checks look at: there may be tens of thousands.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{self as core, ContainerStatus, PodSpec, PodStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use smol_str::SmolStr;
use trilby_config::name::is_subdomain;
use trilby_model::{APP_ID, DAPRD};
use trilby_operator_core::{
    termination::{Failure, container_status, last_failure, start_failure},
    watchdog::{PodPlan, plan},
};
use trilby_sentry_core::rotation::KnownRoots;

use super::service::SERVICES;
use crate::ObjectKey;

/// In it, the roots that the sidecar knows.
const ROOTS: &str = "DAPR_TRUST_ANCHORS";

/// The kinds that are accepted as the owner of a pod. All of them are namespaced, so a command that
/// names an owner affects only the namespace of the pod.
const OWNER_KINDS: [&str; 6] = [
    "DaemonSet",
    "Deployment",
    "Job",
    "ReplicaSet",
    "ReplicationController",
    "StatefulSet",
];

/// A pod that should run, and has to do with Dapr.
#[derive(Debug)]
pub struct Pod {
    /// The workload that created the pod: a Deployment rather than its `ReplicaSet`. The pod itself
    /// if no built-in workload owns it.
    pub owner: ObjectKey,
    /// The service of the control plane that it is of.
    pub service: Option<&'static str>,
    /// Empty until it has one.
    pub node: SmolStr,
    /// Why it has none, if the scheduler of Kubernetes says so.
    pub pending: Option<SmolStr>,
    /// Its IP address; empty until it has one.
    pub address: SmolStr,
    /// Its app, if it has one.
    pub app_id: Option<SmolStr>,
    /// The port at which its sidecar expects the app.
    pub app_port: Option<SmolStr>,
    /// The ports that its other containers declare.
    pub(crate) ports: Box<[i32]>,
    /// Whether it should have a sidecar, and has none.
    pub lacks_sidecar: bool,
    /// Its containers, and a native sidecar.
    pub containers: Box<[Container]>,
    /// Those that its sidecar knows.
    pub roots: Option<KnownRoots>,
}

/// A container of a pod, and how it is.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Container {
    /// Its name, such as `daprd`.
    pub name: SmolStr,
    /// Its image, as the pod names it.
    pub image: SmolStr,
    /// Whether it may not take all memory of its node.
    pub has_memory_limit: bool,
    /// Whether Go's garbage collector is told a limit.
    pub(crate) has_go_memory_limit: bool,
    /// Whether it is ready.
    pub is_ready: bool,
    /// How often it was started again.
    pub restarts: i32,
    /// Since when it runs, if it does.
    pub running_since: Option<Timestamp>,
    /// Whether it ended, and is not started again.
    pub has_ended: bool,
    /// Why it could not be started, if that is so.
    pub start_failure: Option<String>,
    /// How it failed last, whether or not it runs again.
    pub last_failure: Option<Box<Failure>>,
}

// === impl Pod ===

impl Pod {
    /// None for pods that have ended, or that have nothing to do with Dapr.
    pub(super) fn read(key: &ObjectKey, pod: &core::Pod) -> Option<Self> {
        let (metadata, spec) = (&pod.metadata, pod.spec.as_ref()?);
        let status = pod.status.as_ref();
        let phase = status.and_then(|it| it.phase.as_deref());
        if metadata.deletion_timestamp.is_some() || matches!(phase, Some("Succeeded" | "Failed")) {
            return None;
        }
        let label = |name: &str| Some(metadata.labels.as_ref()?.get(name)?.as_str());
        let annotation = |name: &str| Some(metadata.annotations.as_ref()?.get(name)?.as_str());
        let containers = containers(pod, spec);
        let service = label("app").and_then(|app| SERVICES.into_iter().find(|it| *it == app));
        let lacks_sidecar = matches!(plan(pod), PodPlan::Missing(_));
        let has_sidecar = containers.iter().any(|it| &*it.name == DAPRD);
        (service.is_some() || lacks_sidecar || has_sidecar).then(|| Self {
            owner: owner(key, pod),
            service,
            node: spec.node_name.as_deref().unwrap_or_default().into(),
            pending: status.and_then(pending),
            address: status
                .and_then(|it| it.pod_ip.as_deref())
                .unwrap_or_default()
                .into(),
            app_id: label(APP_ID)
                .or_else(|| annotation(APP_ID))
                .map(SmolStr::from),
            app_port: annotation("dapr.io/app-port")
                .filter(|port| *port != "0")
                .map(SmolStr::from),
            ports: ports(spec),
            lacks_sidecar,
            containers,
            roots: roots(spec),
        })
    }

    /// Its daprd.
    pub fn sidecar(&self) -> Option<&Container> {
        self.containers.iter().find(|it| &*it.name == DAPRD)
    }

    /// Whether all its containers are.
    pub fn is_ready(&self) -> bool {
        self.containers.iter().all(|it| it.is_ready)
    }

    /// Why it does not run, if it does not just start.
    pub fn trouble(&self) -> Option<&str> {
        let mut containers = self
            .containers
            .iter()
            .filter(|it| it.running_since.is_none());
        let pending = self.pending.as_deref();
        pending.or_else(|| containers.find_map(Container::trouble))
    }
}

/// What the scheduler of Kubernetes says, such as that a disk is missing.
fn pending(status: &PodStatus) -> Option<SmolStr> {
    let mut conditions = status.conditions.iter().flatten();
    let pending = conditions.find(|it| it.type_ == "PodScheduled" && it.status == "False")?;
    pending.message.as_deref().map(SmolStr::from)
}

/// Of a `ReplicaSet` only the hash distinguishes the name from that of its Deployment.
fn owner(key: &ObjectKey, pod: &core::Pod) -> ObjectKey {
    let mut owners = pod.metadata.owner_references.iter().flatten();
    // Remedies name the owner in commands, and the API server accepts any kind and name here.
    let is_valid =
        |owner: &OwnerReference| is_subdomain(&owner.name) && OWNER_KINDS.contains(&&*owner.kind);
    let Some(owner) = owners.find(|it| it.controller == Some(true) && is_valid(it)) else {
        return key.clone();
    };
    let labels = pod.metadata.labels.as_ref();
    let hash = labels.and_then(|labels| labels.get("pod-template-hash"));
    let deployment = hash.and_then(|hash| owner.name.strip_suffix(&format!("-{hash}")));
    match deployment {
        Some(name) if owner.kind == "ReplicaSet" => {
            ObjectKey::new("Deployment", &key.namespace, name)
        }
        _ => ObjectKey::new(&owner.kind, &key.namespace, &owner.name),
    }
}

/// A native sidecar is an init container.
fn all_containers(spec: &PodSpec) -> impl Iterator<Item = &core::Container> {
    let inits = spec.init_containers.iter().flatten();
    spec.containers
        .iter()
        .chain(inits.filter(|it| it.name == DAPRD))
}

fn containers(pod: &core::Pod, spec: &PodSpec) -> Box<[Container]> {
    let status = pod.status.as_ref();
    let known = |name: &str| container_status(status?, name);
    let read = |container: &core::Container| Container::read(container, known(&container.name));
    all_containers(spec).map(read).collect()
}

fn ports(spec: &PodSpec) -> Box<[i32]> {
    let apps = spec.containers.iter().filter(|it| it.name != DAPRD);
    let ports = apps.flat_map(|it| it.ports.iter().flatten());
    ports.map(|it| it.container_port).collect()
}

fn roots(spec: &PodSpec) -> Option<KnownRoots> {
    let daprd = all_containers(spec).find(|it| it.name == DAPRD)?;
    let variable = daprd.env.iter().flatten().find(|it| it.name == ROOTS)?;
    let text = variable.value.as_deref().filter(|text| !text.is_empty())?;
    Some(KnownRoots::from_pem(text))
}

// === impl Container ===

impl Container {
    fn read(container: &core::Container, status: Option<&ContainerStatus>) -> Self {
        let limits = container
            .resources
            .as_ref()
            .and_then(|it| it.limits.as_ref());
        let state = status.and_then(|it| it.state.as_ref());
        let running = state.and_then(|it| it.running.as_ref());
        Self {
            name: container.name.as_str().into(),
            image: container.image.as_deref().unwrap_or_default().into(),
            has_memory_limit: limits.is_some_and(|limits| limits.contains_key("memory")),
            has_go_memory_limit: container
                .env
                .iter()
                .flatten()
                .any(|it| it.name == "GOMEMLIMIT"),
            is_ready: status.is_some_and(|it| it.ready),
            restarts: status.map_or(0, |it| it.restart_count),
            running_since: running.and_then(|it| Some(it.started_at.as_ref()?.0)),
            has_ended: state.is_some_and(|it| it.terminated.is_some()),
            start_failure: status.and_then(start_failure),
            last_failure: status.and_then(last_failure).map(Box::new),
        }
    }

    /// Why it does not run, if it does not just start: it could not be started, or it fails again
    /// and again.
    pub fn trouble(&self) -> Option<&str> {
        let failure = self.last_failure.as_ref().map(|it| it.cause.as_str());
        let is_down = (!self.is_ready && self.restarts > 0) || self.has_ended;
        self.start_failure
            .as_deref()
            .or_else(|| failure.filter(|_| is_down))
    }
}
