//! The pods of the cluster that have a sidecar, as far as they matter for identities and for the
//! life of roots.

use std::{collections::HashMap, pin::pin, sync::Arc};

use futures::{StreamExt as _, TryStreamExt as _};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Container, ObjectReference, Pod as PodObject, PodCondition};
use kube::{Api, Client, Resource as _, ResourceExt as _, api::ListParams};
use parking_lot::RwLock;
use tokio::sync::watch;
use trilby_k8s::{Event, list, scoped_api, watch_reduced};
use trilby_runtime::chain;
use trilby_sentry_core::{
    images::Image,
    rotation::KnownRoots,
    validator::kubernetes::{Pod, ServiceAccount},
};

use super::restart::Owner;

/// The condition of pods whose last known root ends soon.
pub(super) const CONDITION: &str = "trilby.dev/TrustAnchorsExpiring";

/// What the injector labels the pods with that it gave a sidecar. Others that ask for an identity
/// are few, and read one by one: so a watch needs not bring every pod of the cluster.
const INJECTED: &str = "dapr.io/sidecar-injected";

/// The services of the control plane, which are ready only with a certificate.
const SERVICES: &str = "app in (dapr-operator,dapr-placement-server,dapr-scheduler-server,\
    dapr-sentry,dapr-sidecar-injector)";

/// Which namespaces matter to a sentry.
#[derive(Clone, Debug)]
pub struct Namespaces {
    /// Its own, which the sidecars of its control plane know.
    pub own: String,
    /// The one whose pods it may see, if it is not all.
    pub watched: Option<String>,
}

/// A running sidecar that was given roots.
#[derive(Clone, Debug)]
pub(super) struct Sidecar {
    /// Its pod, in the version that was read: so that of several replicas one writes to it.
    pub(super) pod: ObjectReference,
    /// What made its pod.
    pub(super) owner: Option<Owner>,
    /// The reason that its pod's condition gives already.
    pub(super) notified: Option<String>,
    /// The roots it was given.
    pub(super) roots: Arc<KnownRoots>,
}

/// The pods of the cluster that have a sidecar, kept by a watch. A pod that the watch has not
/// brought yet is read directly, so that a sidecar which starts at once is not refused.
pub struct Pods {
    client: Client,
    namespaces: Namespaces,
    known: RwLock<HashMap<Key, Known>>,
    /// Pods share the few texts there are.
    roots: RwLock<HashMap<String, Arc<KnownRoots>>>,
    synced: watch::Sender<bool>,
}

/// Namespace and name.
type Key = (String, String);
type Known = (Pod, Option<Sidecar>);

/// A pod whose sidecar trusts a root that has not ended, if there is one, and if the control plane
/// still runs by the authority before.
///
/// Anybody can make a pod that looks like one with a sidecar, so that alone proves nothing. Where
/// no service is ready, as at an install, there is also nothing to protect: the key of the old root
/// is lost, and its sidecars are told to restart.
pub(crate) async fn dependent_pod(
    client: Client,
    namespaces: &Namespaces,
    now: Timestamp,
) -> Result<Option<String>, kube::Error> {
    let services = Api::namespaced(client.clone(), &namespaces.own);
    if find(services, SERVICES, is_ready).await?.is_none() {
        return Ok(None);
    }
    let trusts = |pod: &PodObject| {
        let end = roots(pod, &namespaces.own).and_then(|text| KnownRoots::from_pem(text).end());
        end.is_some_and(|end| end > now)
    };
    let pods = scoped_api(client, namespaces.watched.as_deref());
    find(pods, INJECTED, trusts).await
}

/// The first pod of the selected ones for which this holds, by namespace and name.
async fn find(
    pods: Api<PodObject>,
    selector: &str,
    holds: impl Fn(&PodObject) -> bool,
) -> Result<Option<String>, kube::Error> {
    let mut pods = pin!(list(pods, ListParams::default().labels(selector)));
    while let Some(pod) = pods.try_next().await? {
        if holds(&pod) {
            let (namespace, name) = key(&pod);
            return Ok(Some(format!("{namespace}/{name}")));
        }
    }
    Ok(None)
}

fn key(pod: &PodObject) -> Key {
    (pod.namespace().unwrap_or_default(), pod.name_any())
}

fn conditions(pod: &PodObject) -> impl Iterator<Item = &PodCondition> {
    let status = pod.status.iter();
    status.flat_map(|status| status.conditions.iter().flatten())
}

/// Whether it serves, and goes on doing so.
fn is_ready(pod: &PodObject) -> bool {
    let is_ready = |one: &PodCondition| one.type_ == "Ready" && one.status == "True";
    pod.metadata.deletion_timestamp.is_none() && conditions(pod).any(is_ready)
}

/// The roots that its sidecar was given, as long as it runs, by the control plane of this
/// namespace: others have roots of their own.
fn roots<'p>(pod: &'p PodObject, own: &str) -> Option<&'p str> {
    let status = pod.status.as_ref();
    let phase = status.and_then(|status| status.phase.as_deref());
    if matches!(phase, Some("Succeeded" | "Failed")) {
        return None;
    }
    let spec = pod.spec.as_ref()?;
    let containers = spec.init_containers.iter().flatten();
    let mut containers = containers.chain(&spec.containers);
    let sidecar = containers.find(|container| container.name == "daprd")?;
    let variable = |name| {
        let mut variables = sidecar.env.iter().flatten();
        let found = variables.find(|variable| variable.name == name)?;
        found.value.as_deref()
    };
    let control_plane = variable("DAPR_CONTROLPLANE_NAMESPACE");
    variable("DAPR_TRUST_ANCHORS").filter(|_| control_plane.is_none_or(|found| found == own))
}

fn identity(object: &PodObject) -> Pod {
    let ((namespace, name), spec) = (key(object), object.spec.as_ref());
    let account = spec.and_then(|spec| spec.service_account_name.clone());
    let mut pod = Pod {
        namespace,
        name,
        uid: object.metadata.uid.clone(),
        service_account: account.unwrap_or_default(),
        images: images(object),
        ..Pod::default()
    };
    pod.annotate(object.annotations());
    pod
}

/// Native sidecars first, then the ordinary containers, each in the order of the spec.
fn images(pod: &PodObject) -> Vec<Image> {
    let (Some(spec), status) = (&pod.spec, pod.status.as_ref()) else {
        return Vec::new();
    };
    let first = status.and_then(|status| status.init_container_statuses.as_ref());
    let others = status.and_then(|status| status.container_statuses.as_ref());
    let statuses: Vec<_> = first.into_iter().chain(others).flatten().collect();
    let image = |container: &Container| {
        let status = statuses.iter().find(|status| status.name == container.name);
        let id = status.map_or("", |status| &status.image_id);
        let reference = container.image.as_deref().unwrap_or_default();
        Image::new(&container.name, reference, id)
    };
    let sidecars = spec.init_containers.iter().flatten();
    let sidecars = sidecars.filter(|one| one.restart_policy.as_deref() == Some("Always"));
    sidecars.chain(&spec.containers).map(image).collect()
}

// === impl Pods ===

impl Pods {
    /// No pods yet; [`Pods::run`] brings them.
    pub fn new(client: Client, namespaces: Namespaces) -> Self {
        Self {
            client,
            namespaces,
            known: RwLock::default(),
            roots: RwLock::default(),
            synced: watch::Sender::new(false),
        }
    }

    /// Follows the pods, for ever.
    pub async fn run(self: Arc<Self>) {
        let api = scoped_api::<PodObject>(self.client.clone(), self.namespaces.watched.as_deref());
        let pods = Arc::clone(&self);
        let reduce = move |pod| Some(pods.reduce(&pod));
        let params = ListParams::default().labels(INJECTED);
        let mut events = pin!(watch_reduced(api, "Pod", params, reduce));
        while let Some(event) = events.next().await {
            self.handle_event(event);
        }
    }

    /// Ends when the first list of pods is in.
    pub async fn synced(&self) {
        // The sender lives in self, so waiting can't fail.
        let _ = self.synced.subscribe().wait_for(|synced| *synced).await;
    }

    /// The pod of this name that the token was made for. Waits for the first list of pods.
    pub(super) async fn find(&self, account: &ServiceAccount, name: &str) -> Option<Pod> {
        self.synced().await;
        let key = (account.namespace.clone(), name.to_owned());
        let known = self.known.read().get(&key).map(|(pod, _)| pod.clone());
        if let Some(pod) = known.filter(|pod| pod.is_of(account)) {
            return Some(pod);
        }
        let pods = Api::namespaced(self.client.clone(), &account.namespace);
        let found = pods.get(name).await.inspect_err(|error| {
            let (error, namespace) = (chain(error), &key.0);
            tracing::warn!(error, "cannot read pod {namespace}/{name}");
        });
        found.ok().map(|pod| identity(&pod))
    }

    /// The different sets of roots that running sidecars know, once all are known.
    pub(crate) fn roots(&self) -> Option<Vec<KnownRoots>> {
        let mut roots = self.roots.write();
        roots.retain(|_, roots| Arc::strong_count(roots) > 1);
        let known = || roots.values().map(|roots| (**roots).clone()).collect();
        self.synced.borrow().then(known)
    }

    /// The running sidecars for which this holds.
    pub(super) fn sidecars(&self, holds: impl Fn(&Sidecar) -> bool) -> Vec<Sidecar> {
        let known = self.known.read();
        let sidecars = known.values().filter_map(|(_, sidecar)| sidecar.as_ref());
        sidecars.filter(|sidecar| holds(sidecar)).cloned().collect()
    }

    fn handle_event(&self, event: Event<(Key, Known)>) {
        match event {
            Event::Reset(pods) => {
                *self.known.write() = pods.into_iter().collect();
                self.synced.send_replace(true);
            }
            Event::Apply((key, known)) => _ = self.known.write().insert(key, known),
            Event::Delete((key, _)) => _ = self.known.write().remove(&key),
        }
    }

    /// What is kept of a pod.
    fn reduce(&self, object: &PodObject) -> (Key, Known) {
        let roots = roots(object, &self.namespaces.own).map(|text| self.intern(text));
        let sidecar = roots.map(|roots| {
            let (metadata, mut pod) = (&object.metadata, object.object_ref(&()));
            pod.resource_version.clone_from(&metadata.resource_version);
            let mut owners = metadata.owner_references.iter().flatten();
            let owner = owners.find(|owner| owner.controller == Some(true));
            let owner = owner.map(|owner| (key(object).0, owner.kind.clone(), owner.name.clone()));
            let condition = conditions(object).find(|condition| condition.type_ == CONDITION);
            Sidecar {
                pod,
                owner,
                notified: condition.and_then(|condition| condition.reason.clone()),
                roots,
            }
        });
        (key(object), (identity(object), sidecar))
    }

    fn intern(&self, text: &str) -> Arc<KnownRoots> {
        let mut roots = self.roots.write();
        if let Some(known) = roots.get(text) {
            return Arc::clone(known);
        }
        let known = Arc::new(KnownRoots::from_pem(text));
        roots.insert(text.to_owned(), Arc::clone(&known));
        known
    }
}
