//! Pods, reduced to the fields that checks use. This saves memory in clusters with tens of
//! thousands of pods.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{self as core, ContainerStatus, PodSpec, PodStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use smol_str::SmolStr;
use trilby_config::name::is_subdomain;
use trilby_model::{
    APP_ID, DAPRD,
    pod::{SIDECAR_IMAGE, TEMPLATE_HASH, deployment_name},
};
use trilby_operator_core::{
    pods::{CONFIG, first_field},
    termination::{Failure, container_status, last_failure, start_failure},
    watchdog::{PodPlan, plan},
};
use trilby_sentry_core::ca::KnownRoots;
use trilby_sidecar::{Listener, NodeDns};

use super::{labels::Labels, mesh::Membership, service::SERVICES};
use crate::ObjectKey;

/// Environment variable that holds the root certificates that a sidecar trusts.
const TRUST_ANCHORS_VAR: &str = "DAPR_TRUST_ANCHORS";

/// The kinds that are accepted as the owner of a pod. Remedies suggest commands that act on the
/// owner. All these kinds are namespaced, so such a command affects only the pod's namespace.
const OWNER_KINDS: [&str; 6] = [
    "DaemonSet",
    "Deployment",
    "Job",
    "ReplicaSet",
    "ReplicationController",
    "StatefulSet",
];

/// A pod that is expected to run and is related to Dapr. The pod has a sidecar, should have one, or
/// belongs to the control plane.
#[derive(Debug)]
pub struct PodFacts {
    /// The workload that created the pod, such as a Deployment (not its `ReplicaSet`). If no
    /// built-in workload owns the pod, this is the pod's own key.
    pub owner: ObjectKey,
    /// The control plane service that the pod belongs to, if any.
    pub service: Option<&'static str>,
    /// The name of the pod's node. Empty until the pod is scheduled.
    pub node: SmolStr,
    /// The message from kube-scheduler that explains why the pod is not scheduled.
    pub pending: Option<SmolStr>,
    /// The pod's IP address. Empty until one is assigned.
    pub address: SmolStr,
    /// The pod's app ID, if it has one.
    pub app_id: Option<SmolStr>,
    /// The name of the Configuration that the sidecar loads.
    pub(crate) configuration: Option<SmolStr>,
    /// True if an annotation of the pod selects the sidecar's image.
    pub(crate) pins_sidecar_image: bool,
    /// The pod's labels.
    pub(crate) labels: Labels,
    /// The port on which the sidecar connects to the app.
    pub app_port: Option<SmolStr>,
    /// The ports declared by the containers other than daprd.
    pub(crate) ports: Box<[i32]>,
    /// The ports on which daprd listens.
    pub(crate) listeners: Box<[Listener]>,
    /// The reason why the pod does not use the cluster's DNS, if any.
    pub(crate) node_dns: Option<NodeDns>,
    /// The pod's part in a service mesh, if any.
    pub(crate) mesh: Option<Membership>,
    /// True if the pod should have a sidecar but has none.
    pub lacks_sidecar: bool,
    /// The pod's containers, including daprd if it runs as a native sidecar.
    pub containers: Box<[Container]>,
    /// The root certificates that the sidecar trusts.
    pub roots: Option<KnownRoots>,
}

/// A container of a pod, with its status.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Container {
    /// The container name, such as `daprd`.
    pub name: SmolStr,
    /// The image reference from the pod spec.
    pub image: SmolStr,
    /// True if the container has a memory limit.
    pub has_memory_limit: bool,
    /// True if `GOMEMLIMIT` is set for Go's garbage collector.
    pub(crate) has_go_memory_limit: bool,
    /// True if the container is ready.
    pub is_ready: bool,
    /// The restart count.
    pub restarts: i32,
    /// The time at which the container started, if it is running.
    pub running_since: Option<Timestamp>,
    /// True if the container is in the terminated state.
    pub has_terminated: bool,
    /// The error that prevents the container from starting, if any.
    pub start_failure: Option<String>,
    /// The container's most recent failure. It is kept even if the container is running again.
    pub last_failure: Option<Box<Failure>>,
}

// === impl PodFacts ===

impl PodFacts {
    /// Extracts the fields that checks use from a pod. Returns `None` if the pod has finished, is
    /// being deleted, or is unrelated to Dapr.
    pub(super) fn read(key: &ObjectKey, pod: &core::Pod) -> Option<Self> {
        let metadata = &pod.metadata;
        let spec = pod.spec.as_ref()?;
        let status = pod.status.as_ref();
        let phase = status.and_then(|status| status.phase.as_deref());
        if metadata.deletion_timestamp.is_some() || matches!(phase, Some("Succeeded" | "Failed")) {
            return None;
        }
        let label = |name: &str| Some(metadata.labels.as_ref()?.get(name)?.as_str());
        let annotation = |name: &str| Some(metadata.annotations.as_ref()?.get(name)?.as_str());
        let containers = containers(pod, spec);
        let service =
            label("app").and_then(|app| SERVICES.into_iter().find(|service| *service == app));
        let lacks_sidecar = matches!(plan(pod), PodPlan::Missing(_));
        let has_sidecar = containers.iter().any(|container| &*container.name == DAPRD);
        (service.is_some() || lacks_sidecar || has_sidecar).then(|| Self {
            owner: owner(key, pod),
            service,
            node: spec.node_name.as_deref().unwrap_or_default().into(),
            pending: status.and_then(pending),
            address: status
                .and_then(|status| status.pod_ip.as_deref())
                .unwrap_or_default()
                .into(),
            app_id: label(APP_ID)
                .or_else(|| annotation(APP_ID))
                .map(SmolStr::from),
            configuration: annotation(CONFIG).and_then(first_field).map(SmolStr::from),
            pins_sidecar_image: annotation(SIDECAR_IMAGE).is_some_and(|image| !image.is_empty()),
            labels: Labels::new(metadata.labels.as_ref()),
            app_port: annotation("dapr.io/app-port")
                .filter(|port| *port != "0")
                .map(SmolStr::from),
            ports: ports(spec),
            listeners: daprd(spec).map(Listener::all).unwrap_or_default().into(),
            node_dns: NodeDns::of(
                spec.host_network == Some(true),
                spec.dns_policy.as_deref().unwrap_or_default(),
            ),
            mesh: Membership::read(pod, spec),
            lacks_sidecar,
            containers,
            roots: roots(spec),
        })
    }

    /// Returns the daprd container, if the pod has one.
    pub fn sidecar(&self) -> Option<&Container> {
        self.containers
            .iter()
            .find(|container| &*container.name == DAPRD)
    }

    /// Returns true if all containers are ready.
    pub fn is_ready(&self) -> bool {
        self.containers.iter().all(|container| container.is_ready)
    }

    /// Returns the reason why the pod is not running. Returns `None` if it is running or still
    /// starting.
    pub fn failure_cause(&self) -> Option<&str> {
        let mut containers = self
            .containers
            .iter()
            .filter(|container| container.running_since.is_none());
        let pending = self.pending.as_deref();
        pending.or_else(|| containers.find_map(Container::failure_cause))
    }
}

/// Returns the message from kube-scheduler for a pod that cannot be scheduled, for example because
/// a volume is missing.
fn pending(status: &PodStatus) -> Option<SmolStr> {
    let mut conditions = status.conditions.iter().flatten();
    let pending = conditions
        .find(|condition| condition.type_ == "PodScheduled" && condition.status == "False")?;
    pending.message.as_deref().map(SmolStr::from)
}

/// Returns the workload that owns a pod. A Deployment's name is derived by removing the pod
/// template hash from the name of the `ReplicaSet`.
fn owner(key: &ObjectKey, pod: &core::Pod) -> ObjectKey {
    let mut owners = pod.metadata.owner_references.iter().flatten();
    // Remedies name the owner in commands, and the API server accepts any kind and name here.
    let is_valid =
        |owner: &OwnerReference| is_subdomain(&owner.name) && OWNER_KINDS.contains(&&*owner.kind);
    let Some(owner) = owners.find(|owner| owner.controller == Some(true) && is_valid(owner)) else {
        return key.clone();
    };
    let labels = pod.metadata.labels.as_ref();
    let hash = labels.and_then(|labels| labels.get(TEMPLATE_HASH));
    match deployment_name(&owner.kind, &owner.name, hash.map(String::as_str)) {
        Some(name) => ObjectKey::new("Deployment", &key.namespace, name),
        None => ObjectKey::new(&owner.kind, &key.namespace, &owner.name),
    }
}

/// Returns the regular containers, plus daprd if it is an init container (a native sidecar).
fn all_containers(spec: &PodSpec) -> impl Iterator<Item = &core::Container> {
    let inits = spec.init_containers.iter().flatten();
    spec.containers
        .iter()
        .chain(inits.filter(|container| container.name == DAPRD))
}

fn containers(pod: &core::Pod, spec: &PodSpec) -> Box<[Container]> {
    let status = pod.status.as_ref();
    let known = |name: &str| container_status(status?, name);
    let read = |container: &core::Container| Container::read(container, known(&container.name));
    all_containers(spec).map(read).collect()
}

fn ports(spec: &PodSpec) -> Box<[i32]> {
    let apps = spec
        .containers
        .iter()
        .filter(|container| container.name != DAPRD);
    let ports = apps.flat_map(|container| container.ports.iter().flatten());
    ports.map(|port| port.container_port).collect()
}

fn daprd(spec: &PodSpec) -> Option<&core::Container> {
    all_containers(spec).find(|container| container.name == DAPRD)
}

fn roots(spec: &PodSpec) -> Option<KnownRoots> {
    let variable = daprd(spec)?
        .env
        .iter()
        .flatten()
        .find(|variable| variable.name == TRUST_ANCHORS_VAR)?;
    let text = variable.value.as_deref().filter(|text| !text.is_empty())?;
    Some(KnownRoots::from_pem(text))
}

// === impl Container ===

impl Container {
    fn read(container: &core::Container, status: Option<&ContainerStatus>) -> Self {
        let limits = container
            .resources
            .as_ref()
            .and_then(|resources| resources.limits.as_ref());
        let state = status.and_then(|status| status.state.as_ref());
        let running = state.and_then(|state| state.running.as_ref());
        Self {
            name: container.name.as_str().into(),
            image: container.image.as_deref().unwrap_or_default().into(),
            has_memory_limit: limits.is_some_and(|limits| limits.contains_key("memory")),
            has_go_memory_limit: container
                .env
                .iter()
                .flatten()
                .any(|variable| variable.name == "GOMEMLIMIT"),
            is_ready: status.is_some_and(|status| status.ready),
            restarts: status.map_or(0, |status| status.restart_count),
            running_since: running.and_then(|running| Some(running.started_at.as_ref()?.0)),
            has_terminated: state.is_some_and(|state| state.terminated.is_some()),
            start_failure: status.and_then(start_failure),
            last_failure: status.and_then(last_failure).map(Box::new),
        }
    }

    /// Returns the reason why the container cannot start or keeps failing. Returns `None` if it is
    /// healthy or still starting.
    pub fn failure_cause(&self) -> Option<&str> {
        let is_down = (!self.is_ready && self.restarts > 0) || self.has_terminated;
        match (&self.start_failure, &self.last_failure) {
            (Some(cause), _) => Some(cause),
            (None, Some(failure)) if is_down => Some(&failure.cause),
            (None, _) => None,
        }
    }
}
