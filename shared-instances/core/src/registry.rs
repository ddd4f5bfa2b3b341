//! In-memory cache of the objects that affect shared instances, indexed by app.

pub(crate) mod binding;
pub(crate) mod exclusive;
mod function;
pub(crate) mod gateway;
pub(crate) mod item;
pub(crate) mod knative;
pub(crate) mod network;
pub(crate) mod network_policy;
pub(crate) mod observed;
mod owners;
mod per_pod;
pub(crate) mod pods;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use trilby_crds::api_key::ApiKey;
use trilby_crds::shared_instance::SharedInstance;
use trilby_model::{NamespacedName, ObjectKey};
use trilby_sidecar::{Defaults, shared::ResourceRules};

use self::binding::Binding;
use self::exclusive::Component;
use self::item::{BoundPod, Endpoints, Item, read};
use self::observed::ObservedObject;
use crate::kind::{LocalObjectKey, ObjectKind};
use crate::settings::Settings;
use crate::watched::WatchedKind;

/// Cache of all objects that affect shared instances. Methods that change the cached objects return
/// the apps to reconcile.
#[derive(Debug, Default)]
pub struct Registry {
    pub(crate) settings: Settings,
    objects: BTreeMap<ObjectKey<WatchedKind>, Item>,
    apps: BTreeMap<NamespacedName, BTreeSet<ObjectKey<WatchedKind>>>,
    /// The objects received so far, for each kind that is currently being listed.
    lists: BTreeMap<WatchedKind, BTreeSet<ObjectKey<WatchedKind>>>,
    unlisted: BTreeSet<WatchedKind>,
    /// Workload kinds that could not be listed. Reconciliation proceeds without them.
    skipped: BTreeSet<WatchedKind>,
    /// Kinds that are not installed, or that the controller may not list.
    missing: BTreeSet<WatchedKind>,
}

/// A set of apps to reconcile.
pub type Apps = BTreeSet<NamespacedName>;

// === impl Registry ===

impl Registry {
    /// Creates an empty registry.
    ///
    /// Wait for [`Self::is_ready`] before making decisions. Until then, an instance may look idle
    /// only because its workloads have not been listed yet.
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            unlisted: WatchedKind::all().collect(),
            ..Self::default()
        }
    }

    /// Returns true if every watched kind has been listed or skipped.
    pub fn is_ready(&self) -> bool {
        self.unlisted.is_subset(&self.skipped)
    }

    /// Records that a kind cannot be listed, so that reconciliation does not wait for that kind.
    /// This has an effect only if the kind is a workload kind and has never been listed.
    ///
    /// A shared instance is still reconciled if none of its workloads are of this kind. For
    /// example, a third-party CRD cannot be listed if its conversion webhook is missing. That
    /// failure must not block unrelated instances.
    pub fn skip(&mut self, watched: WatchedKind) {
        if matches!(watched, WatchedKind::Workloads(_)) && !self.is_listed(watched) {
            self.skipped.insert(watched);
        }
    }

    /// Records that a kind is not installed, so that it counts as empty until it can be listed.
    /// Returns the apps to reconcile.
    pub fn set_missing(&mut self, watched: WatchedKind) -> Apps {
        self.begin_list(watched);
        let apps = self.end_list(watched);
        self.missing.insert(watched);
        apps
    }

    /// Returns true if the objects of a kind have been listed at least once.
    pub fn is_listed(&self, watched: WatchedKind) -> bool {
        !self.unlisted.contains(&watched)
    }

    /// Returns true if the registry holds any object of the app.
    pub fn knows(&self, app: &NamespacedName) -> bool {
        self.apps.contains_key(app)
    }

    /// Records that a full listing of a kind has started. When the listing ends, cached objects
    /// that were not listed are removed.
    pub fn begin_list(&mut self, watched: WatchedKind) {
        self.lists.insert(watched, BTreeSet::new());
    }

    /// Records that a full listing of a kind has ended, and removes the cached objects that were
    /// not listed. Returns the apps to reconcile.
    pub fn end_list(&mut self, watched: WatchedKind) -> Apps {
        self.unlisted.remove(&watched);
        let is_new = self.skipped.remove(&watched) | self.missing.remove(&watched);
        let listed = self.lists.remove(&watched).unwrap_or_default();
        let known = self.objects.keys().filter(|key| key.kind == watched);
        let gone: Vec<_> = known.filter(|key| !listed.contains(key)).cloned().collect();
        let affected = gone.iter().flat_map(|key| self.remove(key)).collect();
        if is_new { self.apps() } else { affected }
    }

    /// Adds or replaces an object, and returns the apps to reconcile.
    pub fn apply(&mut self, watched: WatchedKind, object: &Value) -> Apps {
        let Some(key) = key_of(watched, object) else {
            return Apps::new();
        };
        match read(watched, object) {
            Some(mut item) => {
                item.inherit(self.objects.get(&key));
                self.share_owner(&key, &mut item);
                self.insert(key, item)
            }
            // The object is not, or is no longer, relevant to shared instances.
            None => self.remove(&key),
        }
    }

    /// Removes an object, and returns the apps to reconcile.
    pub fn delete(&mut self, watched: WatchedKind, object: &Value) -> Apps {
        let key = key_of(watched, object);
        key.map_or_default(|key| self.remove(&key))
    }

    /// Returns all apps that have an object in the registry.
    pub fn apps(&self) -> Apps {
        self.apps.keys().cloned().collect()
    }

    /// Returns the default daprd settings from the annotations of a namespace.
    pub fn defaults(&self, namespace: &str) -> Defaults {
        match self.get(WatchedKind::Namespaces, "", namespace) {
            Some(Item::Namespace(defaults, _)) => defaults.clone(),
            _ => Defaults::default(),
        }
    }

    /// Returns the observed objects of an app's shared instance.
    pub fn objects(&self, app: &NamespacedName) -> BTreeMap<LocalObjectKey, ObservedObject> {
        let objects = self
            .items(app)
            .filter_map(|(key, item)| match (key.kind, item) {
                (WatchedKind::Objects(kind), Item::Object { observed, .. }) => {
                    Some((LocalObjectKey::new(kind, &key.name), observed.clone()))
                }
                _ => None,
            });
        objects.collect()
    }

    /// Returns the digest of a Configuration's spec, or `None` if the Configuration does not exist.
    pub(crate) fn configuration_digest(&self, namespace: &str, name: &str) -> Option<&str> {
        match self.get(WatchedKind::Configurations, namespace, name)? {
            Item::Configuration { digest, .. } => Some(digest),
            _ => None,
        }
    }

    /// Returns true if a Configuration enables [`item::CLUSTERED_WORKFLOWS`].
    pub(crate) fn has_clustered_workflows(&self, namespace: &str, name: &str) -> bool {
        let configuration = self.get(WatchedKind::Configurations, namespace, name);
        matches!(
            configuration,
            Some(Item::Configuration {
                has_clustered_workflows: true,
                ..
            })
        )
    }

    /// Returns the limits of a Configuration on the workflows and activities of each daprd.
    pub(crate) fn workflow_limits(&self, namespace: &str, name: &str) -> &[(&'static str, u64)] {
        match self.get(WatchedKind::Configurations, namespace, name) {
            Some(Item::Configuration {
                workflow_limits, ..
            }) => workflow_limits,
            _ => &[],
        }
    }

    /// Returns true unless the control plane's Configuration disables mTLS.
    pub(crate) fn has_mtls(&self) -> bool {
        let settings = &self.settings;
        let kind = WatchedKind::Configurations;
        let system = self.get(kind, &settings.namespace, &settings.configuration);
        !matches!(system, Some(Item::Configuration { mtls: false, .. }))
    }

    /// Returns the workloads of an app, oldest first.
    pub(crate) fn workloads(&self, app: &NamespacedName) -> Vec<&Binding> {
        let workloads = self.items(app).filter_map(|(_, item)| match item {
            Item::Workload(workload) => Some(&**workload),
            _ => None,
        });
        let mut workloads: Vec<_> = workloads.collect();
        workloads.sort_by_key(|workload| workload.oldest_first_key());
        workloads
    }

    /// Returns the `SharedInstance`s of an app, oldest first.
    pub(crate) fn instances(&self, app: &NamespacedName) -> Vec<&SharedInstance> {
        let instances = self.items(app).filter_map(|(_, item)| match item {
            Item::Instance(instance) => Some(&**instance),
            _ => None,
        });
        let mut instances: Vec<_> = instances.collect();
        instances.sort_by_key(|instance| {
            let metadata = &instance.metadata;
            let created = metadata.creation_timestamp.as_ref().map(|time| time.0);
            (created, metadata.uid.as_deref())
        });
        instances
    }

    /// Returns the API keys of an app, oldest first.
    pub(crate) fn keys(&self, app: &NamespacedName) -> Vec<&ApiKey> {
        let keys = self.items(app).filter_map(|(_, item)| match item {
            Item::Key(key) => Some(&**key),
            _ => None,
        });
        let mut keys: Vec<_> = keys.collect();
        // Creation times are whole seconds. Among equal times, an issued key must keep its place.
        keys.sort_by_key(|key| {
            let is_issued = key
                .status
                .as_ref()
                .is_some_and(|status| status.digest.is_some());
            (key.created(), !is_issued)
        });
        keys
    }

    pub(crate) fn is_installed(&self, watched: WatchedKind) -> bool {
        !self.missing.contains(&watched)
    }

    /// Returns the app whose `HTTPRoute` has this host name. If several have it, the oldest route
    /// wins, as it does in a Gateway.
    pub(crate) fn holder(&self, hostname: &str) -> Option<NamespacedName> {
        let first = ObjectKey::typed(WatchedKind::Objects(ObjectKind::HttpRoute), "", "");
        let routes = self
            .objects
            .range(&first..)
            .take_while(|(key, _)| key.kind == first.kind);
        let claims = routes.filter_map(|(key, item)| {
            let Item::Object { observed, .. } = item else {
                return None;
            };
            let route = observed.gateway.as_ref()?;
            (route.hostname.as_deref() == Some(hostname)).then(|| (route.created, item.app(key)))
        });
        claims.min()?.1
    }

    /// Returns the names of the shared instance's pods, in any state.
    pub(crate) fn instance_pods(&self, app: &NamespacedName) -> BTreeSet<&str> {
        let pods = self.items(app).flat_map(|(_, item)| match item {
            Item::Slice(slice) => slice.instance_pods.as_slice(),
            _ => &[],
        });
        pods.map(AsRef::as_ref).collect()
    }

    /// Returns true if the instance's `status.boundWorkloads` includes a workload whose kind cannot
    /// currently be listed.
    pub(crate) fn has_unlisted_workloads(&self, instance: &SharedInstance) -> bool {
        let status = instance.status.as_ref();
        let bound = status.and_then(|status| status.bound_workloads.as_deref());
        let kinds = bound.unwrap_or_default().iter();
        let mut kinds = kinds.filter_map(|label| Some(label.split_once('/')?.0));
        kinds.any(|kind| {
            self.skipped
                .iter()
                .any(|skipped| skipped.resource_type().kind == kind)
        })
    }

    /// Returns the pods that are bound to the app's shared instance.
    pub(crate) fn pods(&self, app: &NamespacedName) -> Vec<BoundPod> {
        let pods = self.items(app).filter_map(|(_, item)| match item {
            Item::Pod { pod, .. } => Some(*pod),
            _ => None,
        });
        pods.collect()
    }

    /// Counts the endpoints of a Service. Returns `None` until the Service has an `EndpointSlice`,
    /// which Kubernetes creates even if no pod is selected.
    pub(crate) fn endpoints(&self, app: &NamespacedName, service: &str) -> Option<Endpoints> {
        let slices = self.items(app).filter_map(|(_, item)| match item {
            Item::Slice(slice) if &*slice.service == service => Some(slice.endpoints),
            _ => None,
        });
        slices.reduce(|sum, slice| Endpoints {
            ready: sum.ready + slice.ready,
            all: sum.all + slice.all,
        })
    }

    /// Returns the Components of a namespace that concern shared instances.
    pub(crate) fn components(&self, namespace: &str) -> impl Iterator<Item = &Component> {
        let items = self.in_namespace(WatchedKind::Components, namespace);
        items.filter_map(|item| match item {
            Item::Component(component) => Some(&**component),
            _ => None,
        })
    }

    /// Returns the constraints of a namespace on the requests and limits of a container.
    pub(crate) fn resource_rules(&self, namespace: &str) -> ResourceRules {
        let kinds = [WatchedKind::Quotas, WatchedKind::LimitRanges].into_iter();
        let items = kinds.flat_map(|watched| self.in_namespace(watched, namespace));
        ResourceRules::all(items.filter_map(Item::resources))
    }

    /// Returns the labels of each bound pod that is not terminating.
    pub(crate) fn live_pod_labels(
        &self,
        app: &NamespacedName,
    ) -> impl Iterator<Item = &network_policy::Labels> {
        self.items(app).filter_map(|(_, item)| match item {
            Item::Pod { pod, labels, .. } if !pod.is_terminating => Some(labels),
            _ => None,
        })
    }

    fn in_namespace(&self, watched: WatchedKind, namespace: &str) -> impl Iterator<Item = &Item> {
        let first = ObjectKey::typed(watched, namespace, "");
        self.objects
            .range(first.clone()..)
            .take_while(move |(key, _)| key.kind == first.kind && key.namespace == first.namespace)
            .map(|(_, item)| item)
    }

    pub(crate) fn object(
        &self,
        app: &NamespacedName,
        kind: ObjectKind,
        name: &str,
    ) -> Option<&ObservedObject> {
        match self.get(WatchedKind::Objects(kind), &app.namespace, name)? {
            Item::Object { app_id, observed } if **app_id == *app.name => Some(observed),
            _ => None,
        }
    }

    fn get(&self, watched: WatchedKind, namespace: &str, name: &str) -> Option<&Item> {
        self.objects
            .get(&ObjectKey::typed(watched, namespace, name))
    }

    fn items(
        &self,
        app: &NamespacedName,
    ) -> impl Iterator<Item = (&ObjectKey<WatchedKind>, &Item)> {
        let keys = self.apps.get(app).into_iter().flatten();
        keys.filter_map(|key| self.objects.get_key_value(key))
    }

    pub(crate) fn insert(&mut self, key: ObjectKey<WatchedKind>, item: Item) -> Apps {
        if let Some(listed) = self.lists.get_mut(&key.kind) {
            listed.insert(key.clone());
        }
        if self.objects.get(&key) == Some(&item) {
            return Apps::new();
        }
        let mut affected = self.remove(&key);
        if let Some(app) = item.app(&key) {
            self.apps.entry(app).or_default().insert(key.clone());
        }
        affected.extend(self.affected(&key, &item));
        self.objects.insert(key, item);
        affected
    }

    pub(crate) fn remove(&mut self, key: &ObjectKey<WatchedKind>) -> Apps {
        let Some(item) = self.objects.remove(key) else {
            return Apps::new();
        };
        let affected = self.affected(key, &item);
        if let Some(app) = item.app(key)
            && let Some(keys) = self.apps.get_mut(&app)
        {
            keys.remove(key);
            if keys.is_empty() {
                self.apps.remove(&app);
            }
        }
        affected
    }

    /// Returns the apps that are affected when this item changes. An item that belongs to no app
    /// affects all apps in its namespace, except that a Configuration affects only the apps that name it.
    /// The control plane's Configuration affects all apps in the cluster.
    fn affected(&self, key: &ObjectKey<WatchedKind>, item: &Item) -> Apps {
        let settings = &self.settings;
        let is_system = key.kind == WatchedKind::Configurations
            && (&*key.namespace, &*key.name) == (&*settings.namespace, &*settings.configuration);
        let namespace = match key.kind {
            WatchedKind::Namespaces => &key.name,
            _ => &key.namespace,
        };
        let mut affected = match item.app(key) {
            Some(app) => [app].into(),
            None if is_system || key.kind == WatchedKind::ApiServers => self.apps(),
            None => {
                let apps = self.apps.keys().filter(|app| app.namespace == *namespace);
                let is_affected = |app: &&NamespacedName| {
                    key.kind != WatchedKind::Configurations
                        || self
                            .items(app)
                            .any(|(_, item)| item.names_configuration(&key.name))
                };
                apps.filter(is_affected).cloned().collect()
            }
        };
        affected.extend(self.callers(item, &affected));
        affected
    }
}

/// Returns the key of a watched object, or `None` if the object has no name.
fn key_of(watched: WatchedKind, object: &Value) -> Option<ObjectKey<WatchedKind>> {
    let metadata = &object["metadata"];
    let namespace = metadata["namespace"].as_str().unwrap_or_default();
    Some(ObjectKey::typed(
        watched,
        namespace,
        metadata["name"].as_str()?,
    ))
}
