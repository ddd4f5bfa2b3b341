//! A cache of the pods that have a sidecar. It keeps only the fields that are needed for
//! authentication and CA rotation.

use std::{collections::HashMap, pin::pin, sync::Arc};

use futures::{StreamExt as _, TryStreamExt as _};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Container, ObjectReference, Pod, PodCondition};
use kube::{Api, Client, Resource as _, ResourceExt as _, api::ListParams};
use parking_lot::RwLock;
use tokio::sync::watch;
use trilby_k8s::{Event, list, scoped_api, watch_reduced};
use trilby_model::{NamespacedName, pod::ANCHORS_EXPIRING};
use trilby_sentry_core::{
    ca::KnownRoots,
    images::Image,
    validator::kubernetes::{PodIdentity, ServiceAccount},
};

use super::retry::{Unavailable, with_retries};

/// Label that the injector sets on pods with a sidecar. Only these pods are watched. The few other
/// pods that request a certificate are fetched individually.
const INJECTED_LABEL: &str = "dapr.io/sidecar-injected";

/// Label selector for the pods of the control plane services. These pods become ready only after
/// they have a certificate.
const SERVICES_SELECTOR: &str = "app in (dapr-operator,dapr-placement-server,dapr-scheduler-server,\
    dapr-sentry,dapr-sidecar-injector)";

/// Number of pods per page of a list. A parsed pod takes about 100 KB.
const PAGE_SIZE: u32 = 100;

/// The namespaces that sentry works with.
#[derive(Clone, Debug)]
pub struct Namespaces {
    /// The namespace that sentry runs in. Sidecars are configured with this namespace as their
    /// control plane namespace.
    pub own: String,
    /// The only namespace in which pods are watched, or `None` for all namespaces.
    pub watched: Option<String>,
}

/// A running sidecar and the root certificates that it was started with.
#[derive(Clone, Debug)]
pub(crate) struct Sidecar {
    /// Reference to the sidecar's pod. It includes the `resourceVersion`, so that only one replica
    /// succeeds in updating the pod.
    pub(crate) pod: ObjectReference,
    /// Reason of the pod's existing [`ANCHORS_EXPIRING`], if it has one.
    pub(crate) notified: Option<String>,
    /// The root certificates that the sidecar was started with.
    pub(crate) roots: Arc<KnownRoots>,
}

/// A watch-based cache of the pods that have a sidecar. A sidecar can call sentry before its pod is
/// in the cache. In that case, the pod is fetched from the API server.
pub struct Pods {
    client: Client,
    namespaces: Namespaces,
    known: RwLock<HashMap<NamespacedName, CachedPod>>,
    /// A cache of parsed root certificates, keyed by their PEM text. Most pods share one of a few
    /// distinct values.
    roots: RwLock<HashMap<String, Arc<KnownRoots>>>,
    synced: watch::Sender<bool>,
}

type CachedPod = (PodIdentity, Option<Sidecar>);

/// Returns the name of a pod that still depends on a lost CA, if there is one. A pod counts if its
/// sidecar trusts an unexpired root and at least one control plane service is ready.
///
/// Finding such a sidecar is not enough, because any user can create a pod that appears to have a
/// sidecar. If no service is ready, for example during an install, there is no working control
/// plane to protect. In that case, the old CA's key stays lost, and sentry reports that the pods
/// that trust the old CA need a restart.
pub(crate) async fn dependent_pod(
    client: Client,
    namespaces: &Namespaces,
    now: Timestamp,
) -> Result<Option<String>, kube::Error> {
    let services = Api::namespaced(client.clone(), &namespaces.own);
    if find(services, SERVICES_SELECTOR, is_ready).await?.is_none() {
        return Ok(None);
    }
    let trusts = |pod: &Pod| {
        let end =
            roots(pod, &namespaces.own).and_then(|text| KnownRoots::from_pem(text).not_after());
        end.is_some_and(|end| end > now)
    };
    let pods = scoped_api(client, namespaces.watched.as_deref());
    find(pods, INJECTED_LABEL, trusts).await
}

/// Returns `namespace/name` of the first pod that matches both `selector` and `predicate`.
async fn find(
    pods: Api<Pod>,
    selector: &str,
    predicate: impl Fn(&Pod) -> bool,
) -> Result<Option<String>, kube::Error> {
    let mut pods = pin!(list(
        pods,
        ListParams::default().labels(selector).limit(PAGE_SIZE)
    ));
    while let Some(pod) = pods.try_next().await? {
        if predicate(&pod) {
            return Ok(Some(key(&pod).to_string()));
        }
    }
    Ok(None)
}

fn key(pod: &Pod) -> NamespacedName {
    NamespacedName::new(&pod.namespace().unwrap_or_default(), &pod.name_any())
}

fn conditions(pod: &Pod) -> impl Iterator<Item = &PodCondition> {
    let status = pod.status.iter();
    status.flat_map(|status| status.conditions.iter().flatten())
}

/// Returns true if the pod is ready and not being deleted.
fn is_ready(pod: &Pod) -> bool {
    let is_ready =
        |condition: &PodCondition| condition.type_ == "Ready" && condition.status == "True";
    pod.metadata.deletion_timestamp.is_none() && conditions(pod).any(is_ready)
}

/// Returns the trust anchors of the pod's sidecar as PEM. Returns `None` if the pod has terminated.
/// Also returns `None` if the pod uses a control plane outside the namespace `own`, because that
/// control plane has different roots.
fn roots<'p>(pod: &'p Pod, own: &str) -> Option<&'p str> {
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
    if control_plane.is_some_and(|found| found != own) {
        return None;
    }
    variable("DAPR_TRUST_ANCHORS")
}

fn identity(object: &Pod) -> PodIdentity {
    let spec = object.spec.as_ref();
    let account = spec.and_then(|spec| spec.service_account_name.clone());
    let mut pod = PodIdentity {
        namespace: object.namespace().unwrap_or_default(),
        name: object.name_any(),
        uid: object.metadata.uid.clone(),
        service_account: account.unwrap_or_default(),
        images: images(object),
        ..PodIdentity::default()
    };
    pod.annotate(object.annotations());
    pod
}

/// Returns the pod's container images: first the native sidecars, then the regular containers. Each
/// group is in the order of the pod spec.
fn images(pod: &Pod) -> Vec<Image> {
    let (Some(spec), status) = (&pod.spec, pod.status.as_ref()) else {
        return Vec::new();
    };
    let init_statuses = status.and_then(|status| status.init_container_statuses.as_ref());
    let main_statuses = status.and_then(|status| status.container_statuses.as_ref());
    let statuses: Vec<_> = init_statuses
        .into_iter()
        .chain(main_statuses)
        .flatten()
        .collect();
    let image = |container: &Container| {
        let status = statuses.iter().find(|status| status.name == container.name);
        let id = status.map_or("", |status| &status.image_id);
        let reference = container.image.as_deref().unwrap_or_default();
        Image::new(&container.name, reference, id)
    };
    let sidecars = spec.init_containers.iter().flatten();
    let sidecars =
        sidecars.filter(|container| container.restart_policy.as_deref() == Some("Always"));
    sidecars.chain(&spec.containers).map(image).collect()
}

// === impl Pods ===

impl Pods {
    /// Creates an empty cache, which [`Pods::run`] fills.
    pub fn new(client: Client, namespaces: Namespaces) -> Self {
        Self {
            client,
            namespaces,
            known: RwLock::default(),
            roots: RwLock::default(),
            synced: watch::Sender::new(false),
        }
    }

    /// Watches pods and updates the cache until the task is cancelled.
    pub async fn run(self: Arc<Self>) {
        let api = scoped_api::<Pod>(self.client.clone(), self.namespaces.watched.as_deref());
        let pods = Arc::clone(&self);
        let reduce = move |pod| Some(pods.reduce(&pod));
        let params = ListParams::default().labels(INJECTED_LABEL);
        let mut events = pin!(watch_reduced(api, "Pod", params, reduce));
        while let Some(event) = events.next().await {
            self.handle_event(event);
        }
    }

    /// Waits until the initial list of pods has been received.
    pub async fn synced(&self) {
        // `self` owns the sender, so waiting cannot fail.
        let _ = self.synced.subscribe().wait_for(|synced| *synced).await;
    }

    /// Returns the pod `name` in the service account's namespace. First waits for the initial list
    /// of pods. Fetches the pod from the API server if the pod is not cached, or if the cached UID
    /// differs from the UID in the token.
    pub(super) async fn find(
        &self,
        account: &ServiceAccount,
        name: &str,
    ) -> Result<Option<PodIdentity>, Unavailable> {
        self.synced().await;
        let key = NamespacedName::new(&account.namespace, name);
        let known = self.known.read().get(&key).map(|(pod, _)| pod.clone());
        if let Some(pod) = known.filter(|pod| pod.matches_token(account)) {
            return Ok(Some(pod));
        }
        let pods = Api::namespaced(self.client.clone(), &account.namespace);
        let found = with_retries(|| pods.get_opt(name)).await?;
        Ok(found.as_ref().map(identity))
    }

    /// Returns the distinct sets of roots that running sidecars trust, or `None` until the pods
    /// have been listed.
    pub(crate) fn roots(&self) -> Option<Vec<KnownRoots>> {
        let mut roots = self.roots.write();
        roots.retain(|_, roots| Arc::strong_count(roots) > 1);
        let known = || roots.values().map(|roots| (**roots).clone()).collect();
        self.synced.borrow().then(known)
    }

    /// Returns the running sidecars that match `predicate`.
    pub(crate) fn sidecars(&self, predicate: impl Fn(&Sidecar) -> bool) -> Vec<Sidecar> {
        let known = self.known.read();
        let sidecars = known.values().filter_map(|(_, sidecar)| sidecar.as_ref());
        sidecars
            .filter(|sidecar| predicate(sidecar))
            .cloned()
            .collect()
    }

    fn handle_event(&self, event: Event<(NamespacedName, CachedPod)>) {
        match event {
            Event::Reset(pods) => {
                *self.known.write() = pods.into_iter().collect();
                self.synced.send_replace(true);
            }
            Event::Apply((key, known)) => _ = self.known.write().insert(key, known),
            Event::Delete((key, _)) => _ = self.known.write().remove(&key),
        }
    }

    /// Reduces a pod to its cache key and cache entry.
    fn reduce(&self, object: &Pod) -> (NamespacedName, CachedPod) {
        let roots = roots(object, &self.namespaces.own).map(|text| self.intern(text));
        let sidecar = roots.map(|roots| {
            let metadata = &object.metadata;
            let mut pod = object.object_ref(&());
            pod.resource_version.clone_from(&metadata.resource_version);
            let condition =
                conditions(object).find(|condition| condition.type_ == ANCHORS_EXPIRING);
            Sidecar {
                pod,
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
