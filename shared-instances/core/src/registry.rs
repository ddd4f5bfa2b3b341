//! In-memory cache of the objects that affect shared instances, indexed by app.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use trilby_crds::api_key::ApiKey;
use trilby_crds::shared_instance::SharedInstance;
use trilby_model::shared::Modes;
use trilby_sidecar::Defaults;

use super::binding::Binding;
use super::exclusive::ExclusiveBindings;
use super::gateway::Gateway;
use super::item::{BoundPod, Item, read};
use super::kind::ObjectKind;
use super::object_name::ObjectName;
use super::objects::{Peers, TemplateInputs};
use super::observed::{AppKey, Counts, ObjectKey, ObservedObject};
use super::plan::Plan;
use super::source::WatchedKind;

/// Cluster-wide settings for shared instances.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// Default `trilby.dev/mode`, used if neither the workload nor its namespace sets one.
    pub mode: Option<String>,
    /// Major and minor version of the Kubernetes API server.
    pub kubernetes: (u32, u32),
    /// Namespace of the control plane.
    pub namespace: String,
    /// Name of the Configuration that enables or disables mTLS. This Configuration is in the
    /// control plane namespace.
    pub configuration: String,
    /// Additional clients that may connect to a shared instance. The app's pods that use the
    /// instance may always connect. If `None`, no network policies are created.
    pub peers: Option<Peers>,
    /// The Gateway that exposes apps with API keys. If `None`, keys work only inside the cluster.
    pub gateway: Option<Gateway>,
}

/// Cache of all objects that affect shared instances. Methods that change the cached objects return
/// the apps to reconcile.
#[derive(Debug, Default)]
pub struct Registry {
    settings: Settings,
    pub(super) modes: Modes,
    objects: BTreeMap<ObjectName, Item>,
    apps: BTreeMap<AppKey, BTreeSet<ObjectName>>,
    /// The objects received so far, for each kind that is currently being listed.
    lists: BTreeMap<WatchedKind, BTreeSet<ObjectName>>,
    unlisted: BTreeSet<WatchedKind>,
    /// Workload kinds that could not be listed. Reconciliation proceeds without them.
    skipped: BTreeSet<WatchedKind>,
    /// Kinds that are not installed, or that the controller may not list.
    missing: BTreeSet<WatchedKind>,
}

/// A set of apps to reconcile.
pub type Apps = BTreeSet<AppKey>;

// === impl Registry ===

impl Registry {
    /// Creates an empty registry.
    ///
    /// Wait for [`Self::is_ready`] before making decisions. Until then, an instance may look idle
    /// only because its workloads have not been listed yet.
    pub fn new(settings: Settings) -> Self {
        Self {
            modes: Modes::new(settings.mode.clone()),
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
    pub fn knows(&self, app: &AppKey) -> bool {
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
        let known = self.objects.keys().filter(|name| name.watched == watched);
        let gone: Vec<_> = known
            .filter(|name| !listed.contains(name))
            .cloned()
            .collect();
        let affected = gone.iter().flat_map(|name| self.remove(name)).collect();
        if is_new { self.apps() } else { affected }
    }

    /// Adds or replaces an object, and returns the apps to reconcile.
    pub fn apply(&mut self, watched: WatchedKind, object: &Value) -> Apps {
        let Some(name) = ObjectName::of(watched, object) else {
            return Apps::new();
        };
        match read(watched, object) {
            Some(mut item) => {
                item.inherit(self.objects.get(&name));
                self.insert(name, item)
            }
            // The object is not, or is no longer, relevant to shared instances.
            None => self.remove(&name),
        }
    }

    /// Removes an object, and returns the apps to reconcile.
    pub fn delete(&mut self, watched: WatchedKind, object: &Value) -> Apps {
        let name = ObjectName::of(watched, object);
        name.map(|name| self.remove(&name)).unwrap_or_default()
    }

    /// Returns all apps that have an object in the registry.
    pub fn apps(&self) -> Apps {
        self.apps.keys().cloned().collect()
    }

    /// Returns the default daprd settings from the annotations of a namespace.
    pub fn defaults(&self, namespace: &str) -> Defaults {
        match self.get(WatchedKind::Namespaces, "", namespace) {
            Some(Item::Namespace { defaults, .. }) => defaults.clone(),
            _ => Defaults::default(),
        }
    }

    /// Returns the observed objects of an app's shared instance.
    pub fn objects(&self, app: &AppKey) -> BTreeMap<ObjectKey, ObservedObject> {
        let objects = self.items(app).filter_map(|(name, item)| match item {
            Item::Object { observed, .. } => Some((name.object_key()?, observed.clone())),
            _ => None,
        });
        objects.collect()
    }

    /// Returns the cluster state that is needed, in addition to the plan, to build the instance's
    /// objects.
    pub(super) fn template_inputs(&self, app: &AppKey, plan: &Plan) -> TemplateInputs {
        let configuration =
            |namespace, name| match self.get(WatchedKind::Configurations, namespace, name) {
                Some(Item::Configuration { digest, mtls }) => Some((digest.clone(), *mtls)),
                _ => None,
            };
        let system = configuration(&self.settings.namespace, &self.settings.configuration);
        let app_configuration = plan.configuration();
        let lease = self.object(app, ObjectKind::Lease, &plan.names.instance());
        TemplateInputs {
            daprd_token: None,
            mtls: system.is_none_or(|(_, mtls)| mtls),
            kubernetes: self.settings.kubernetes,
            secrets: false,
            configuration: app_configuration
                .and_then(|name| configuration(&app.namespace, name))
                .map(|(digest, _)| digest),
            revision: lease.and_then(|lease| lease.revision.clone()),
            exclusive: self.exclusive(app, plan),
            peers: self.settings.peers.clone(),
            tls: None,
        }
    }

    /// Returns the workloads of an app, oldest first.
    pub(super) fn workloads(&self, app: &AppKey) -> Vec<&Binding> {
        let workloads = self.items(app).filter_map(|(_, item)| match item {
            Item::Workload(workload) => Some(&**workload),
            _ => None,
        });
        let mut workloads: Vec<_> = workloads.collect();
        workloads.sort_by_key(|workload| workload.oldest_first_key());
        workloads
    }

    /// Returns the `SharedInstance`s of an app, oldest first.
    pub(super) fn instances(&self, app: &AppKey) -> Vec<&SharedInstance> {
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
    pub(super) fn keys(&self, app: &AppKey) -> Vec<&ApiKey> {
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

    pub(super) fn gateway(&self) -> Option<&Gateway> {
        self.settings.gateway.as_ref()
    }

    pub(super) fn is_installed(&self, watched: WatchedKind) -> bool {
        !self.missing.contains(&watched)
    }

    /// Returns the app whose `HTTPRoute` has this host name. If several have it, the oldest route
    /// wins, as it does in a Gateway.
    pub(super) fn holder(&self, hostname: &str) -> Option<AppKey> {
        let first = ObjectName::new(WatchedKind::Objects(ObjectKind::HttpRoute), "", "");
        let routes = self
            .objects
            .range(&first..)
            .take_while(|(name, _)| name.watched == first.watched);
        let claims = routes.filter_map(|(name, item)| {
            let Item::Object { observed, .. } = item else {
                return None;
            };
            let route = observed.gateway.as_ref()?;
            (route.hostname.as_deref() == Some(hostname)).then(|| (route.created, item.app(name)))
        });
        claims.min()?.1
    }

    /// Returns the names of the shared instance's pods, in any state.
    pub(super) fn instance_pods(&self, app: &AppKey) -> BTreeSet<&str> {
        let pods = self.items(app).flat_map(|(_, item)| match item {
            Item::Slice(slice) => slice.instance_pods.as_slice(),
            _ => &[],
        });
        pods.map(AsRef::as_ref).collect()
    }

    /// Returns true if the instance's `status.boundWorkloads` includes a workload whose kind cannot
    /// currently be listed.
    pub(super) fn has_unlisted_workloads(&self, instance: &SharedInstance) -> bool {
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
    pub(super) fn pods(&self, app: &AppKey) -> Vec<BoundPod> {
        let pods = self.items(app).filter_map(|(_, item)| match item {
            Item::Pod { pod, .. } => Some(*pod),
            _ => None,
        });
        pods.collect()
    }

    /// Returns the pod counts of the instance's Deployment or DaemonSet, or `None` if it does not
    /// exist.
    pub(super) fn counts(&self, app: &AppKey, kind: ObjectKind, name: &str) -> Option<Counts> {
        Some(self.object(app, kind, name)?.counts)
    }

    /// Returns the number of ready endpoints of a Service.
    pub(super) fn ready(&self, app: &AppKey, service: &str) -> usize {
        let slices = self.items(app).filter_map(|(_, item)| match item {
            Item::Slice(slice) if &*slice.service == service => Some(slice.ready),
            _ => None,
        });
        slices.sum()
    }

    fn exclusive(&self, app: &AppKey, plan: &Plan) -> ExclusiveBindings {
        let first = ObjectName::new(WatchedKind::Components, &app.namespace, "");
        let in_namespace = self.objects.range(first.clone()..).take_while(|(name, _)| {
            name.watched == first.watched && name.namespace == first.namespace
        });
        let components = in_namespace.filter_map(|(_, item)| match item {
            Item::Component(component) => Some(component),
            _ => None,
        });
        ExclusiveBindings::of(components, &app.app_id, plan.exclusive_bindings())
    }

    pub(super) fn object(
        &self,
        app: &AppKey,
        kind: ObjectKind,
        name: &str,
    ) -> Option<&ObservedObject> {
        match self.get(WatchedKind::Objects(kind), &app.namespace, name)? {
            Item::Object { app_id, observed } if *app_id == app.app_id => Some(observed),
            _ => None,
        }
    }

    fn get(&self, watched: WatchedKind, namespace: &str, name: &str) -> Option<&Item> {
        self.objects.get(&ObjectName::new(watched, namespace, name))
    }

    fn items(&self, app: &AppKey) -> impl Iterator<Item = (&ObjectName, &Item)> {
        let names = self.apps.get(app).into_iter().flatten();
        names.filter_map(|name| self.objects.get_key_value(name))
    }

    pub(super) fn insert(&mut self, name: ObjectName, item: Item) -> Apps {
        if let Some(listed) = self.lists.get_mut(&name.watched) {
            listed.insert(name.clone());
        }
        if self.objects.get(&name) == Some(&item) {
            return Apps::new();
        }
        let mut affected = self.remove(&name);
        if let Item::Namespace { mode, .. } = &item {
            self.modes.set(&name.name, mode.clone());
        }
        if let Some(app) = item.app(&name) {
            self.apps.entry(app).or_default().insert(name.clone());
        }
        affected.extend(self.affected(&name, &item));
        self.objects.insert(name, item);
        affected
    }

    pub(super) fn remove(&mut self, name: &ObjectName) -> Apps {
        let Some(item) = self.objects.remove(name) else {
            return Apps::new();
        };
        if let Item::Namespace { .. } = item {
            self.modes.set(&name.name, None);
        }
        let affected = self.affected(name, &item);
        if let Some(app) = item.app(name)
            && let Some(names) = self.apps.get_mut(&app)
        {
            names.remove(name);
            if names.is_empty() {
                self.apps.remove(&app);
            }
        }
        affected
    }

    /// Returns the apps that are affected when this item changes. An item that belongs to no app
    /// affects all apps in its namespace. The control plane's Configuration affects all apps in the
    /// cluster.
    fn affected(&self, name: &ObjectName, item: &Item) -> Apps {
        let settings = &self.settings;
        let is_system = name.watched == WatchedKind::Configurations
            && (&*name.namespace, &*name.name) == (&*settings.namespace, &*settings.configuration);
        let namespace = match name.watched {
            WatchedKind::Namespaces => &name.name,
            _ => &name.namespace,
        };
        match item.app(name) {
            Some(app) => [app].into(),
            None if is_system => self.apps(),
            None => {
                let apps = self.apps.keys().filter(|app| app.namespace == *namespace);
                apps.cloned().collect()
            }
        }
    }
}
