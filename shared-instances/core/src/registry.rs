//! All that decides about instances, by app.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use trilby_crds::shared_instance::SharedInstance;
use trilby_model::shared::Modes;
use trilby_sidecar::Defaults;

use super::binding::Binding;
use super::exclusive::ExclusiveBindings;
use super::item::{BoundPod, Item, read};
use super::kind::ObjectKind;
use super::object_name::ObjectName;
use super::objects::{Peers, TemplateInputs};
use super::observed::{AppKey, Counts, ObjectKey, ObservedObject};
use super::plan::Plan;
use super::source::Source;

/// What holds for the whole cluster.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// `trilby.dev/mode` where neither a workload nor its namespace has one.
    pub mode: Option<String>,
    /// Version of the API server: major, minor.
    pub kubernetes: (u32, u32),
    /// Namespace of the control plane.
    pub namespace: String,
    /// Name of the Configuration there that says whether daprds use mTLS.
    pub configuration: String,
    /// Who may connect to instances beside the pods that use them; none for no policies at all.
    pub peers: Option<Peers>,
}

/// All that decides about instances. Each change answers which apps have to be reconciled.
#[derive(Debug, Default)]
pub struct Registry {
    settings: Settings,
    pub(super) modes: Modes,
    objects: BTreeMap<ObjectName, Item>,
    apps: BTreeMap<AppKey, BTreeSet<ObjectName>>,
    /// What the lists that have begun had so far.
    lists: BTreeMap<Source, BTreeSet<ObjectName>>,
    unlisted: BTreeSet<Source>,
    /// Those that can't be listed, and that others can do without.
    skipped: BTreeSet<Source>,
}

/// Apps that have to be reconciled.
pub type Apps = BTreeSet<AppKey>;

// === impl Registry ===

impl Registry {
    /// Nothing is known yet. Nothing should be decided before all was listed: a workload that is not
    /// known yet might use what nothing seems to use.
    pub fn new(settings: Settings) -> Self {
        Self {
            modes: Modes::new(settings.mode.clone()),
            settings,
            unlisted: Source::all().collect(),
            ..Self::default()
        }
    }

    /// Whether all was listed that can be.
    pub fn is_ready(&self) -> bool {
        self.unlisted.is_subset(&self.skipped)
    }

    /// A kind can't be listed. Where it is one of workloads, the instances go on that none of them
    /// uses: it may be of somebody else, whose conversion webhook is gone.
    pub fn skip(&mut self, source: Source) {
        if matches!(source, Source::Workloads(_)) && !self.is_listed(source) {
            self.skipped.insert(source);
        }
    }

    /// Whether the objects of a kind were listed.
    pub fn is_listed(&self, source: Source) -> bool {
        !self.unlisted.contains(&source)
    }

    /// Whether anything is known of an app.
    pub fn knows(&self, app: &AppKey) -> bool {
        self.apps.contains_key(app)
    }

    /// A list begins: what it does not have is gone when it ends.
    pub fn begin_list(&mut self, source: Source) {
        self.lists.insert(source, BTreeSet::new());
    }

    /// Everything was listed.
    pub fn end_list(&mut self, source: Source) -> Apps {
        self.unlisted.remove(&source);
        let skipped = self.skipped.remove(&source);
        let listed = self.lists.remove(&source).unwrap_or_default();
        let known = self.objects.keys().filter(|name| name.source == source);
        let gone: Vec<_> = known
            .filter(|name| !listed.contains(name))
            .cloned()
            .collect();
        let affected = gone.iter().flat_map(|name| self.remove(name)).collect();
        if skipped { self.apps() } else { affected }
    }

    /// Adds or replaces an object.
    pub fn apply(&mut self, source: Source, object: &Value) -> Apps {
        let Some(name) = ObjectName::of(source, object) else {
            return Apps::new();
        };
        match read(source, object) {
            Some(item) => self.insert(name, item),
            // One that says nothing about instances, or no more.
            None => self.remove(&name),
        }
    }

    /// Removes an object.
    pub fn delete(&mut self, source: Source, object: &Value) -> Apps {
        let name = ObjectName::of(source, object);
        name.map(|name| self.remove(&name)).unwrap_or_default()
    }

    /// All apps that anything is known of.
    pub fn apps(&self) -> Apps {
        self.apps.keys().cloned().collect()
    }

    /// What a namespace says about daprd.
    pub fn defaults(&self, namespace: &str) -> Defaults {
        match self.get(Source::Namespaces, "", namespace) {
            Some(Item::Namespace { defaults, .. }) => defaults.clone(),
            _ => Defaults::default(),
        }
    }

    /// What is known of the objects of an app's instance.
    pub fn objects(&self, app: &AppKey) -> BTreeMap<ObjectKey, ObservedObject> {
        let objects = self.items(app).filter_map(|(name, item)| match item {
            Item::Object { observed, .. } => Some((name.object_key()?, observed.clone())),
            _ => None,
        });
        objects.collect()
    }

    /// What the pods of an instance depend on beside its plan.
    pub(super) fn template_inputs(&self, app: &AppKey, plan: &Plan) -> TemplateInputs {
        let configuration =
            |namespace, name| match self.get(Source::Configurations, namespace, name) {
                Some(Item::Configuration { digest, mtls }) => Some((digest.clone(), *mtls)),
                _ => None,
            };
        let system = configuration(&self.settings.namespace, &self.settings.configuration);
        let own = plan.configuration();
        let lease = self.object(app, ObjectKind::Lease, &plan.names.instance());
        TemplateInputs {
            mtls: system.is_none_or(|(_, mtls)| mtls),
            kubernetes: self.settings.kubernetes,
            secrets: false,
            configuration: own
                .and_then(|name| configuration(&app.namespace, name))
                .map(|(digest, _)| digest),
            revision: lease.and_then(|lease| lease.revision.clone()),
            exclusive: self.exclusive(app, plan),
            peers: self.settings.peers.clone(),
        }
    }

    /// The workloads of an app, oldest first.
    pub(super) fn workloads(&self, app: &AppKey) -> Vec<&Binding> {
        let workloads = self.items(app).filter_map(|(_, item)| match item {
            Item::Workload(workload) => Some(&**workload),
            _ => None,
        });
        let mut workloads: Vec<_> = workloads.collect();
        workloads.sort_by_key(|workload| workload.seniority());
        workloads
    }

    /// The `SharedInstance`s for an app, oldest first.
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

    /// Whether an instance was used by workloads of a kind that can't be listed now.
    pub(super) fn misses_workloads_of(&self, instance: &SharedInstance) -> bool {
        let status = instance.status.as_ref();
        let bound = status.and_then(|status| status.bound_workloads.as_deref());
        let kinds = bound.unwrap_or_default().iter();
        let mut kinds = kinds.filter_map(|label| Some(label.split_once('/')?.0));
        kinds.any(|kind| {
            self.skipped
                .iter()
                .any(|one| one.resource_type().kind == kind)
        })
    }

    /// The pods that use an instance.
    pub(super) fn pods(&self, app: &AppKey) -> Vec<BoundPod> {
        let pods = self.items(app).filter_map(|(_, item)| match item {
            Item::Pod { pod, .. } => Some(*pod),
            _ => None,
        });
        pods.collect()
    }

    /// How many instances run in a workload; none if it is not there.
    pub(super) fn counts(&self, app: &AppKey, kind: ObjectKind, name: &str) -> Option<Counts> {
        Some(self.object(app, kind, name)?.counts)
    }

    /// How many endpoints of a Service are ready.
    pub(super) fn ready(&self, app: &AppKey, service: &str) -> usize {
        let slices = self.items(app).filter_map(|(_, item)| match item {
            Item::Slice(slice) if &*slice.service == service => Some(slice.ready),
            _ => None,
        });
        slices.sum()
    }

    fn exclusive(&self, app: &AppKey, plan: &Plan) -> ExclusiveBindings {
        let first = ObjectName::new(Source::Components, &app.namespace, "");
        let here = self.objects.range(first.clone()..).take_while(|(name, _)| {
            name.source == first.source && name.namespace == first.namespace
        });
        let components = here.filter_map(|(_, item)| match item {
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
        match self.get(Source::Objects(kind), &app.namespace, name)? {
            Item::Object { app_id, observed } if *app_id == app.app_id => Some(observed),
            _ => None,
        }
    }

    fn get(&self, source: Source, namespace: &str, name: &str) -> Option<&Item> {
        self.objects.get(&ObjectName::new(source, namespace, name))
    }

    fn items(&self, app: &AppKey) -> impl Iterator<Item = (&ObjectName, &Item)> {
        let names = self.apps.get(app).into_iter().flatten();
        names.filter_map(|name| self.objects.get_key_value(name))
    }

    pub(super) fn insert(&mut self, name: ObjectName, item: Item) -> Apps {
        if let Some(listed) = self.lists.get_mut(&name.source) {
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

    /// What is of no app concerns all of its namespace, and one Configuration everybody.
    fn affected(&self, name: &ObjectName, item: &Item) -> Apps {
        let settings = &self.settings;
        let is_system = name.source == Source::Configurations
            && (&*name.namespace, &*name.name) == (&*settings.namespace, &*settings.configuration);
        let namespace = match name.source {
            Source::Namespaces => &name.name,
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
