//! Watches the pods that have a sidecar. Hosts are identified by address, so pods are matched to
//! hosts by IP address.
//!
//! Sidecars do not report that they are terminating. They serve until the grace period expires, and
//! then abort the calls in flight. Placement therefore moves actors off a terminating pod early.
//! When a pod is deleted, placement also stops reserving actors for the pod's unreachable host.
//!
//! The image and the flags of a pod's daprd show whether it can hold a lease.
//!
//! Followers also watch pods, so that a new leader knows which pods were deleted during the
//! election.

use std::{
    collections::{BTreeSet, HashMap},
    net::IpAddr,
    pin::pin,
    sync::Arc,
    time::Duration,
};

use futures::StreamExt as _;
use k8s_openapi::{api::core::v1::Pod, apimachinery::pkg::apis::meta::v1::ObjectMeta};
use kube::{Client, api::ListParams};
use serde::{Deserialize, Deserializer};
use tokio::time::Instant;
use trilby_k8s::{Event, scoped_api};
use trilby_model::{DAPRD, NamespacedName, lease};

/// The injector's label on pods that have a sidecar.
const SIDECAR_LABEL: &str = "dapr.io/app-id";
/// How long the address of a stopped pod is remembered. Placement needs the address when it detects
/// that the pod's sidecar is unreachable. This detection happens within seconds after the pod
/// stops, or at the next election.
const STOPPED_RETENTION: Duration = Duration::from_mins(10);

/// A change to the watched pods.
pub(crate) type PodEvent = Event<SidecarPod>;

/// The subset of a pod's fields that placement reads.
#[derive(Clone, Debug, Deserialize, kube::Resource)]
#[resource(inherit = Pod)]
pub(crate) struct SidecarPod {
    #[serde(deserialize_with = "reduced_metadata")]
    metadata: ObjectMeta,
    /// The duration of the lease that the pod's daprd can hold.
    #[serde(default, rename = "spec", deserialize_with = "lease_of_spec")]
    lease: Option<Duration>,
    #[serde(default)]
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    containers: Vec<Container>,
    init_containers: Vec<Container>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Container {
    name: String,
    image: String,
    command: Vec<String>,
    args: Vec<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
struct Status {
    phase: Option<String>,
    #[serde(default, rename = "podIPs")]
    addresses: Option<Vec<Address>>,
}

#[derive(Clone, Debug, Deserialize)]
struct Address {
    ip: String,
}

/// The addresses of running, terminating and recently stopped pods.
///
/// An address counts as stopped only if a watched pod once had it. Any other address may belong to
/// a VM, or to a pod that is not watched.
#[derive(Debug, Default)]
pub(crate) struct PodAddresses {
    /// The pods that may be running.
    running: HashMap<NamespacedName, RunningPod>,
    /// For each namespace and IP address, the time at which the last pod that used this address
    /// stopped.
    stopped: HashMap<(String, IpAddr), Instant>,
    /// The lease of each running pod, by namespace and address. Pods on the host network share an
    /// address.
    users: HashMap<(String, IpAddr), Vec<Option<Duration>>>,
    /// The addresses whose pods have changed since the last [`Self::take_identified`].
    changed: Vec<(String, IpAddr)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct RunningPod {
    addresses: Vec<IpAddr>,
    is_terminating: bool,
    lease: Option<Duration>,
}

/// Forwards pod changes in the namespace `scope` to `on_event`. An empty scope means all
/// namespaces.
pub(crate) async fn watch(client: Client, scope: String, on_event: impl Fn(PodEvent)) {
    let pods = scoped_api(client, (!scope.is_empty()).then_some(scope.as_str()));
    let selector = ListParams::default().labels(SIDECAR_LABEL);
    let mut events = pin!(trilby_k8s::watch(pods, selector));
    while let Some(event) = events.next().await {
        on_event(event);
    }
}

// === impl PodAddresses ===

impl PodAddresses {
    /// Applies an event. Returns true if [`Self::terminating`] may have changed.
    pub(crate) fn handle_event(&mut self, event: PodEvent) -> bool {
        match event {
            Event::Reset(pods) => {
                for key in self.running.keys().cloned().collect::<Vec<_>>() {
                    self.set(key, None);
                }
                for pod in pods {
                    self.set(pod.key(), pod.running());
                }
                true
            }
            Event::Apply(pod) => self.set(pod.key(), pod.running()),
            Event::Delete(pod) => {
                self.stopped
                    .retain(|_, since| since.elapsed() < STOPPED_RETENTION);
                self.set(pod.key(), None)
            }
        }
    }

    /// Returns true if the last pod with this address was deleted or has completed.
    pub(crate) fn has_stopped(&self, namespace: &str, address: IpAddr) -> bool {
        self.stopped.contains_key(&(namespace.into(), address))
    }

    /// Returns true if a pod of the namespace has this address and may be running.
    pub(crate) fn is_in_use(&self, namespace: &str, address: IpAddr) -> bool {
        self.users.contains_key(&(namespace.into(), address))
    }

    /// Returns the duration of the lease of the sidecar with this address. Returns `None` unless all
    /// pods with the address agree.
    pub(crate) fn lease_at(&self, namespace: &str, address: IpAddr) -> Option<Duration> {
        let (first, others) = self
            .users
            .get(&(namespace.into(), address))?
            .split_first()?;
        first.filter(|_| others.iter().all(|other| other == first))
    }

    /// Returns an event for each address whose pods have changed since the last call, with its
    /// namespace. A sidecar keeps its lease if its pod is deleted, because it may still be running.
    pub(crate) fn take_identified(&mut self) -> Vec<(String, trilby_placement_core::Event)> {
        let changed = std::mem::take(&mut self.changed).into_iter();
        let used = changed.filter(|address| self.users.contains_key(address));
        let events = used.map(|(namespace, address)| {
            let lease = self.lease_at(&namespace, address);
            (
                namespace,
                trilby_placement_core::Event::Identified { address, lease },
            )
        });
        events.collect()
    }

    /// Returns the addresses of the pods that are being deleted, by namespace.
    pub(crate) fn terminating(&self) -> HashMap<String, Arc<BTreeSet<IpAddr>>> {
        let mut namespaces: HashMap<String, BTreeSet<IpAddr>> = HashMap::new();
        for (key, pod) in self.running.iter().filter(|(_, pod)| pod.is_terminating) {
            let all = namespaces.entry(key.namespace.to_string()).or_default();
            all.extend(&pod.addresses);
        }
        let shared = |(namespace, addresses)| (namespace, Arc::new(addresses));
        namespaces.into_iter().map(shared).collect()
    }

    /// Replaces the state of a pod. Returns true if a terminating pod changed.
    fn set(&mut self, key: NamespacedName, pod: Option<RunningPod>) -> bool {
        if self.running.get(&key) == pod.as_ref() {
            return false;
        }
        let before = self.running.remove(&key);
        if let Some(before) = &before {
            for address in &before.addresses {
                self.remove_user((key.namespace.to_string(), *address), before.lease);
            }
        }
        if let Some(pod) = &pod {
            for address in &pod.addresses {
                self.add_user((key.namespace.to_string(), *address), pod.lease);
            }
        }
        let is_terminating = before.iter().chain(&pod).any(|pod| pod.is_terminating);
        self.running.extend(pod.map(|pod| (key, pod)));
        is_terminating
    }

    fn add_user(&mut self, address: (String, IpAddr), lease: Option<Duration>) {
        self.stopped.remove(&address);
        self.users.entry(address.clone()).or_default().push(lease);
        self.changed.push(address);
    }

    fn remove_user(&mut self, address: (String, IpAddr), lease: Option<Duration>) {
        let mut leases = self.users.remove(&address).unwrap_or_default();
        if let Some(at) = leases.iter().position(|other| *other == lease) {
            leases.swap_remove(at);
        }
        if leases.is_empty() {
            self.stopped.insert(address, Instant::now());
        } else {
            self.users.insert(address.clone(), leases);
            self.changed.push(address);
        }
    }
}

// === impl SidecarPod ===

impl SidecarPod {
    fn key(&self) -> NamespacedName {
        let namespace = self.metadata.namespace.as_deref().unwrap_or_default();
        NamespacedName::new(namespace, self.metadata.name.as_deref().unwrap_or_default())
    }

    /// Returns the state of the pod, or `None` if it has completed and will not run again.
    fn running(&self) -> Option<RunningPod> {
        let has_completed = matches!(self.status.phase.as_deref(), Some("Succeeded" | "Failed"));
        let addresses = self.status.addresses.iter().flatten();
        let addresses = addresses.filter_map(|address| address.ip.parse().ok());
        (!has_completed).then(|| RunningPod {
            addresses: addresses.collect(),
            is_terminating: self.metadata.deletion_timestamp.is_some(),
            lease: self.lease,
        })
    }
}

/// Deserializes only the pod metadata that placement and its watch read. This saves memory, because
/// a list holds all pods at once.
fn reduced_metadata<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ObjectMeta, D::Error> {
    let all = ObjectMeta::deserialize(deserializer)?;
    Ok(ObjectMeta {
        name: all.name,
        namespace: all.namespace,
        resource_version: all.resource_version,
        deletion_timestamp: all.deletion_timestamp,
        ..ObjectMeta::default()
    })
}

fn lease_of_spec<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    let spec = Option::<Spec>::deserialize(deserializer)?.unwrap_or_default();
    let mut containers = spec.containers.iter().chain(&spec.init_containers);
    let daprd = containers.find(|container| container.name == DAPRD);
    Ok(daprd.and_then(|daprd| {
        let arguments = daprd.command.iter().chain(&daprd.args);
        lease::duration(&daprd.image, arguments.map(String::as_str))
    }))
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::json;

    use super::*;

    pub(crate) fn pod(name: &str, ip: &str, terminating: bool) -> SidecarPod {
        let deleted = terminating.then_some("2026-01-01T00:00:00Z");
        let metadata = json!({"namespace": "shop", "name": name, "deletionTimestamp": deleted});
        let pod = json!({"metadata": metadata, "status": {"podIPs": [{"ip": ip}]}});
        serde_json::from_value(pod).unwrap()
    }

    fn terminating(pods: &PodAddresses) -> Vec<String> {
        let all = pods.terminating();
        let shop = all.get("shop").into_iter().flat_map(|all| all.iter());
        shop.map(ToString::to_string).collect()
    }

    fn stopped(pods: &PodAddresses) -> Vec<u8> {
        let has_stopped = |last: &u8| pods.has_stopped("shop", [10, 0, 0, *last].into());
        (1..10).filter(has_stopped).collect()
    }

    #[test]
    fn tracks_terminating_pods() {
        let mut pods = PodAddresses::default();
        let all = vec![pod("a", "10.0.0.1", false), pod("b", "10.0.0.2", true)];
        assert!(pods.handle_event(Event::Reset(all)));
        assert_eq!(terminating(&pods), ["10.0.0.2"]);
        assert!(pods.handle_event(Event::Apply(pod("a", "10.0.0.1", true))));
        assert!(!pods.handle_event(Event::Apply(pod("a", "10.0.0.1", true))));
        assert_eq!(terminating(&pods), ["10.0.0.1", "10.0.0.2"]);
        assert!(pods.handle_event(Event::Delete(pod("b", "10.0.0.2", true))));
        assert!(!pods.handle_event(Event::Delete(pod("c", "10.0.0.3", false))));
        assert_eq!(terminating(&pods), ["10.0.0.1"]);
        assert!(
            pods.handle_event(Event::Apply(pod("a", "10.0.0.1", false))),
            "a new pod with the same name must replace the terminating one"
        );
        assert!(pods.terminating().is_empty());
    }

    #[test]
    fn an_address_has_a_lease_only_if_all_of_its_pods_can_hold_one() {
        let with_daprd = |name: &str, image: &str| -> SidecarPod {
            let args = ["--actors-disseminate-timeout", "15s"];
            let pod = json!({"metadata": {"namespace": "shop", "name": name},
                "spec": {"initContainers": [{"name": "daprd", "image": image, "args": args}]},
                "status": {"podIPs": [{"ip": "10.0.0.1"}]}});
            serde_json::from_value(pod).unwrap()
        };
        let mut pods = PodAddresses::default();
        let mut after = |event| {
            pods.handle_event(event);
            let identified = pods.take_identified().len();
            (pods.lease_at("shop", [10, 0, 0, 1].into()), identified)
        };
        let new = with_daprd("new", "daprd:1.18.12");
        let old = with_daprd("old", "daprd:1.17.21");
        let lease = Some(Duration::from_secs(15));
        assert_eq!(after(Event::Apply(new.clone())), (lease, 1));
        assert_eq!(after(Event::Apply(new.clone())), (lease, 0));
        assert_eq!(after(Event::Apply(old.clone())), (None, 1));
        assert_eq!(after(Event::Delete(old)), (lease, 1));
        assert_eq!(after(Event::Delete(new)), (None, 0));
    }

    #[test]
    fn accepts_pods_without_an_address() {
        let pod = json!({"metadata": {"name": "a", "deletionTimestamp": "2026-01-01T00:00:00Z"}});
        let pod = serde_json::from_value(pod).unwrap();
        let mut pods = PodAddresses::default();
        assert!(pods.handle_event(Event::Apply(pod)));
        assert_eq!(terminating(&pods), Vec::<String>::new());
    }

    #[test]
    fn an_address_has_stopped_once_its_last_pod_is_deleted_or_has_completed() {
        let mut pods = PodAddresses::default();
        let [a, b] = ["a", "b"].map(|name| pod(name, "10.0.0.1", true));
        let mut c = pod("c", "10.0.0.2", false);
        let d = pod("d", "10.0.0.3", false);
        pods.handle_event(Event::Reset(vec![a.clone(), b.clone(), c.clone(), d]));
        pods.handle_event(Event::Delete(a));
        assert!(stopped(&pods).is_empty(), "a terminating pod still runs");
        pods.handle_event(Event::Delete(b));
        c.status.phase = Some("Failed".into());
        pods.handle_event(Event::Apply(c));
        assert_eq!(stopped(&pods), [1, 2]);
        pods.handle_event(Event::Reset(vec![pod("e", "10.0.0.1", false)]));
        assert_eq!(stopped(&pods), [2, 3], "the first address is in use again");
    }
}
