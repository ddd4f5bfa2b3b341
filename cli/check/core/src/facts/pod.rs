//! Pods, reduced to the fields that checks use. This saves memory in clusters with tens of
//! thousands of pods.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{self as core, ContainerStatus, PodSpec, PodStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use smol_str::SmolStr;
use trilby_config::name::is_subdomain;
use trilby_model::{
    APP_ID, DAPRD, lease,
    pod::{SIDECAR_IMAGE, TEMPLATE_HASH, deployment_name},
    shared::{BOUND_TO, INSTANCE, PROXY, RELAY, RELAY_PORT_NAME},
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

/// A pod that is expected to run and is related to Dapr. The pod has a sidecar, should have one,
/// uses a shared instance, or belongs to a shared instance or to the control plane.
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
    /// The pod's relation to the shared instance of its app, if any.
    pub sharing: Option<Sharing>,
    /// The time since which the pod has not been ready.
    pub(crate) unready_since: Option<Timestamp>,
    /// The name of the Configuration that the sidecar loads.
    pub(crate) configuration: Option<SmolStr>,
    /// True if an annotation of the pod selects the sidecar's image.
    pub(crate) pins_sidecar_image: bool,
    /// The pod's labels.
    pub(crate) labels: Labels,
    /// The port on which the sidecar connects to the app.
    pub app_port: Option<SmolStr>,
    /// The port of daprd's metrics, unless it is the default port.
    pub metrics_port: Option<u16>,
    /// The ports declared by the containers other than daprd and the relay.
    pub(crate) ports: Box<[i32]>,
    /// The ports on which daprd listens.
    pub(crate) listeners: Box<[Listener]>,
    /// The reason why the pod does not use the cluster's DNS, if any.
    pub(crate) node_dns: Option<NodeDns>,
    /// The pod's part in a service mesh, if any.
    pub(crate) mesh: Option<Membership>,
    /// True if the pod should have a sidecar but has none.
    pub lacks_sidecar: bool,
    /// The pod's containers, including daprd, the relay and the proxy if they are native sidecars.
    pub containers: Box<[Container]>,
    /// The root certificates that the sidecar trusts.
    pub roots: Option<KnownRoots>,
}

/// The relation of a pod to a shared instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sharing {
    /// The pod runs the app, and uses the instance instead of a sidecar.
    Bound,
    /// The pod runs the instance's daprd and proxy.
    Replica,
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
    /// True if the container runs a daprd that gets a lease from Trilby's placement.
    pub(crate) has_lease: bool,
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
        let has_sidecar = daprd(spec).is_some();
        let bound_to = label(BOUND_TO).filter(|_| !has_sidecar);
        let is_replica = has_sidecar && label(INSTANCE).is_some();
        let sharing = match bound_to {
            Some(_) => Some(Sharing::Bound),
            None => is_replica.then_some(Sharing::Replica),
        };
        let service =
            label("app").and_then(|app| SERVICES.into_iter().find(|service| *service == app));
        let lacks_sidecar = matches!(plan(pod), PodPlan::Missing(_));
        (service.is_some() || lacks_sidecar || has_sidecar || sharing.is_some()).then(|| Self {
            owner: owner(key, pod),
            service,
            node: spec.node_name.as_deref().unwrap_or_default().into(),
            pending: status.and_then(pending),
            address: status
                .and_then(|status| status.pod_ip.as_deref())
                .unwrap_or_default()
                .into(),
            app_id: bound_to
                .or_else(|| label(APP_ID))
                .or_else(|| annotation(APP_ID))
                .map(SmolStr::from),
            sharing,
            unready_since: status.and_then(unready_since),
            configuration: annotation(CONFIG).and_then(first_field).map(SmolStr::from),
            pins_sidecar_image: annotation(SIDECAR_IMAGE).is_some_and(|image| !image.is_empty()),
            labels: Labels::new(metadata.labels.as_ref()),
            app_port: annotation("dapr.io/app-port")
                .filter(|port| *port != "0")
                .map(SmolStr::from),
            metrics_port: annotation("dapr.io/metrics-port").and_then(|port| port.parse().ok()),
            ports: ports(spec),
            listeners: daprd(spec).map_or_default(Listener::all).into(),
            node_dns: NodeDns::of(
                spec.host_network == Some(true),
                spec.dns_policy.as_deref().unwrap_or_default(),
            ),
            mesh: Membership::read(pod, spec),
            lacks_sidecar,
            containers: containers(pod, spec, is_replica),
            roots: roots(spec),
        })
    }

    /// Returns the daprd container, if the pod has one.
    pub fn sidecar(&self) -> Option<&Container> {
        self.container(DAPRD)
    }

    /// Returns the relay container, if the pod has one.
    pub(crate) fn relay(&self) -> Option<&Container> {
        self.container(RELAY)
    }

    fn container(&self, name: &str) -> Option<&Container> {
        let mut containers = self.containers.iter();
        containers.find(|container| container.name == name)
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

fn unready_since(status: &PodStatus) -> Option<Timestamp> {
    let mut conditions = status.conditions.iter().flatten();
    let unready =
        conditions.find(|condition| condition.type_ == "Ready" && condition.status == "False")?;
    Some(unready.last_transition_time.as_ref()?.0)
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

/// Returns the regular containers, plus those of Trilby that are init containers (native sidecars).
fn containers(pod: &core::Pod, spec: &PodSpec, is_replica: bool) -> Box<[Container]> {
    let inits = spec.init_containers.iter().flatten();
    let natives = inits.filter(|container| match &*container.name {
        DAPRD | RELAY => true,
        // An app can have an init container of this name.
        PROXY => is_replica,
        _ => false,
    });
    let status = pod.status.as_ref();
    let known = |name: &str| container_status(status?, name);
    let read = |container: &core::Container| Container::read(container, known(&container.name));
    spec.containers.iter().chain(natives).map(read).collect()
}

fn ports(spec: &PodSpec) -> Box<[i32]> {
    let apps = spec
        .containers
        .iter()
        .filter(|container| !matches!(&*container.name, DAPRD | RELAY));
    let ports = apps.flat_map(|container| container.ports.iter().flatten());
    // The port of a native relay is declared in the app's container.
    let ports = ports.filter(|port| port.name.as_deref() != Some(RELAY_PORT_NAME));
    ports.map(|port| port.container_port).collect()
}

fn daprd(spec: &PodSpec) -> Option<&core::Container> {
    let inits = spec.init_containers.iter().flatten();
    let mut all = spec.containers.iter().chain(inits);
    all.find(|container| container.name == DAPRD)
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
        let image = container.image.as_deref().unwrap_or_default();
        let arguments = container.command.iter().chain(&container.args).flatten();
        Self {
            name: container.name.as_str().into(),
            image: image.into(),
            has_lease: lease::duration(image, arguments.map(String::as_str)).is_some(),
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
