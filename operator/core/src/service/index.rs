//! All workloads and Services, and what to do about each Service.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use trilby_model::{
    APP_ID, ENABLED,
    shared::{INSTANCE, Mode, Modes},
};

use super::desired::service;
use super::workload::{ServiceKey, Workload, WorkloadKind};

/// What to do about a Service.
#[derive(Clone, Debug, PartialEq)]
pub enum ServicePlan {
    /// It is as it should be, or somebody else's.
    Keep,
    /// Make it so.
    Apply(Box<Service>),
    /// Its owner is there and needs it no longer.
    Delete {
        /// UID of the Service, so that a newer one of the same name stays.
        uid: String,
        /// Its app ID.
        app_id: String,
    },
}

/// A workload that has no Service, because something else has its name.
#[derive(Clone, Debug, PartialEq)]
pub struct Conflict {
    /// The workload without a Service.
    pub workload: OwnerReference,
    /// What is wrong, its effect and the remedy.
    pub message: String,
}

/// All workloads and Services.
#[derive(Debug, Default)]
pub struct ServiceIndex {
    mtls: bool,
    modes: Modes,
    /// By UID.
    workloads: BTreeMap<String, Workload>,
    /// Services with the UIDs of the workloads whose app ID they are for.
    candidates: BTreeSet<(ServiceKey, String)>,
    services: BTreeMap<ServiceKey, Service>,
    /// What was applied, and the version that it had then.
    applied: BTreeMap<ServiceKey, (Service, Option<String>)>,
}

/// Whether a Service was made by an operator, this one or the original, for a workload.
pub fn is_ours(service: &Service) -> bool {
    let annotations = service.metadata.annotations.as_ref();
    has_label(service, ENABLED)
        && !has_label(service, INSTANCE)
        && annotations.is_some_and(|annotations| annotations.contains_key(APP_ID))
}

/// Whether neither an operator made it nor what runs shared instances.
fn is_foreign(service: &Service) -> bool {
    !is_ours(service) && !has_label(service, INSTANCE)
}

fn has_label(service: &Service, key: &str) -> bool {
    let labels = service.metadata.labels.as_ref();
    labels.is_some_and(|labels| labels.contains_key(key))
}

// === impl ServiceIndex ===

impl ServiceIndex {
    /// Nothing is known yet, but whether sidecars talk to each other over TLS, and what the cluster says
    /// about modes.
    pub fn new(mtls: bool, modes: Modes) -> Self {
        Self {
            mtls,
            modes,
            ..Self::default()
        }
    }

    /// All Services that are there or may be missing. They are planned for after each list, since
    /// it does not say what changed.
    pub fn keys(&self) -> BTreeSet<ServiceKey> {
        let wanted = self.candidates.iter().map(|(key, _)| key);
        self.services.keys().chain(wanted).cloned().collect()
    }

    /// Replaces what all namespaces say about how their pods get their daprd. Returns all Services.
    pub fn reset_namespaces(
        &mut self,
        modes: Vec<(String, Option<String>)>,
    ) -> BTreeSet<ServiceKey> {
        let known: Vec<String> = self.modes.namespaces().map(str::to_owned).collect();
        for (namespace, mode) in known.into_iter().map(|it| (it, None)).chain(modes) {
            self.modes.set(&namespace, mode);
        }
        self.keys()
    }

    /// Replaces what one namespace says about that. Returns the Services that this may change.
    pub fn apply_namespace(&mut self, name: &str, mode: Option<String>) -> BTreeSet<ServiceKey> {
        if !self.modes.set(name, mode) {
            return BTreeSet::new();
        }
        let mut keys = self.keys();
        keys.retain(|key| *key.namespace == *name);
        keys
    }

    /// Replaces the workloads of a kind. Returns all Services.
    pub fn reset_workloads(
        &mut self,
        kind: WorkloadKind,
        workloads: Vec<Workload>,
    ) -> BTreeSet<ServiceKey> {
        let before = self.workloads.values().filter(|it| it.kind == kind);
        let before: Vec<String> = before.map(|it| it.uid().to_owned()).collect();
        for uid in before {
            self.delete_workload(&uid);
        }
        for workload in workloads {
            self.apply_workload(workload);
        }
        self.keys()
    }

    /// Adds or replaces a workload. Returns the Services that this may change.
    pub fn apply_workload(&mut self, workload: Workload) -> BTreeSet<ServiceKey> {
        let uid = workload.uid().to_owned();
        let before = self.delete_workload(&uid);
        let now = workload.service_key();
        self.candidates
            .extend(now.clone().map(|key| (key, uid.clone())));
        self.workloads.insert(uid, workload);
        before.into_iter().chain(now).collect()
    }

    /// Removes a workload by its UID. Returns the Service that this may change.
    pub fn delete_workload(&mut self, uid: &str) -> Option<ServiceKey> {
        let key = self.workloads.remove(uid)?.service_key()?;
        self.candidates.remove(&(key.clone(), uid.to_owned()));
        Some(key)
    }

    /// Replaces the Services. Returns all.
    pub fn reset_services(&mut self, services: Vec<Service>) -> BTreeSet<ServiceKey> {
        self.services.clear();
        for service in services {
            self.apply_service(service);
        }
        self.keys()
    }

    /// Adds or replaces a Service. Returns its key.
    pub fn apply_service(&mut self, mut service: Service) -> Option<ServiceKey> {
        service.metadata.managed_fields = None;
        service.status = None;
        let key = key(&service)?;
        self.services.insert(key.clone(), service);
        Some(key)
    }

    /// Removes a Service. Returns its key.
    pub fn delete_service(&mut self, service: &Service) -> Option<ServiceKey> {
        let key = key(service)?;
        self.services.remove(&key);
        self.applied.remove(&key);
        Some(key)
    }

    /// Remembers what was applied, so that it is not applied again while nobody else writes to it.
    pub fn applied(&mut self, key: ServiceKey, service: Service, version: Option<String>) {
        self.applied.insert(key, (service, version));
    }

    /// What to do about a Service.
    pub fn plan(&self, key: &ServiceKey) -> ServicePlan {
        let existing = self.services.get(key);
        let desired = self.workload(key).and_then(|it| service(it, self.mtls));
        match (desired, existing) {
            (_, Some(existing)) if !is_ours(existing) => ServicePlan::Keep,
            (Some(desired), _) if self.is_settled(key, &desired) => ServicePlan::Keep,
            (Some(desired), _) => ServicePlan::Apply(Box::new(desired)),
            (None, Some(existing)) => self.plan_unneeded(existing),
            (None, None) => ServicePlan::Keep,
        }
    }

    /// Whether a Service was applied so, and nobody has written to it since.
    fn is_settled(&self, key: &ServiceKey, desired: &Service) -> bool {
        let applied = self.applied.get(key).zip(self.services.get(key));
        applied.is_some_and(|((applied, version), existing)| {
            applied == desired && *version == existing.metadata.resource_version
        })
    }

    /// If the owner is gone, the garbage collector is the one to act.
    fn plan_unneeded(&self, existing: &Service) -> ServicePlan {
        let metadata = &existing.metadata;
        let owner = controller(existing).and_then(|uid| self.workloads.get(uid));
        let is_owned =
            owner.is_some_and(|it| metadata.namespace.as_deref() == Some(&*it.namespace));
        match (&metadata.uid, &metadata.annotations) {
            (Some(uid), Some(annotations)) if is_owned => ServicePlan::Delete {
                uid: uid.clone(),
                app_id: annotations.get(APP_ID).cloned().unwrap_or_default(),
            },
            _ => ServicePlan::Keep,
        }
    }

    /// The workload that a Service is for. Of several with the same app ID, the one that has the
    /// Service keeps it; else the oldest gets it.
    fn workload(&self, key: &ServiceKey) -> Option<&Workload> {
        let owner = self.services.get(key).and_then(controller);
        self.candidates(key)
            .min_by_key(|it| (Some(it.uid()) != owner, &it.created, it.uid()))
    }

    /// Workloads that share an instance have their Service from elsewhere, and those of an unknown
    /// mode have no pods.
    fn candidates(&self, key: &ServiceKey) -> impl Iterator<Item = &Workload> {
        let uids = self.candidates.range((key.clone(), String::new())..);
        uids.take_while(move |(other, _)| other == key)
            .filter_map(|(_, uid)| self.workloads.get(uid))
            .filter(|it| self.modes.of(&it.namespace, it.mode.as_deref()) == Ok(Mode::Sidecar))
    }

    /// The workloads that have no Service, because that of another one or of somebody else is in
    /// the way.
    pub fn conflicts(&self, key: &ServiceKey) -> Vec<Conflict> {
        let Some(served) = self.workload(key) else {
            return Vec::new();
        };
        let is_foreign = self.services.get(key).is_some_and(is_foreign);
        let OwnerReference { kind, name, .. } = &served.reference;
        let message = if is_foreign {
            format!(
                "the operator did not make Service {} and leaves it alone, so sidecars do not find this \
                 app: delete that Service, or change dapr.io/app-id",
                key.name
            )
        } else {
            format!(
                "{kind} {name} has the same app ID, and Service {} leads to its pods alone: sidecars that \
                 call the app do not find those of this one; give it an app ID of its own",
                key.name
            )
        };
        let without = self
            .candidates(key)
            .filter(|it| is_foreign || it.uid() != served.uid());
        let conflict = |workload: &Workload| Conflict {
            workload: workload.reference.clone(),
            message: message.clone(),
        };
        without.map(conflict).collect()
    }
}

fn key(service: &Service) -> Option<ServiceKey> {
    let metadata = &service.metadata;
    Some(ServiceKey {
        namespace: metadata.namespace.as_deref()?.into(),
        name: metadata.name.as_deref()?.into(),
    })
}

/// UID of what owns a Service.
fn controller(service: &Service) -> Option<&str> {
    let mut owners = service.metadata.owner_references.iter().flatten();
    let owner = owners.find(|owner| owner.controller == Some(true))?;
    Some(&owner.uid)
}

#[cfg(test)]
mod tests;
