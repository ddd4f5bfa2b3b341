//! An index of all workloads and Services. The index plans the action for each Service.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use trilby_model::{
    APP_ID, ENABLED,
    shared::{INSTANCE, Mode, Modes},
};

use super::desired::service;
use super::workload::{ServiceKey, Workload, WorkloadKind};

/// The action to take on a Service.
#[derive(Clone, Debug, PartialEq)]
pub enum ServicePlan {
    /// Do nothing: the Service is up to date or is not managed by the operator.
    Keep,
    /// Create or update the Service with this content.
    Apply(Box<Service>),
    /// Delete the Service. Its owner still exists but no longer needs the Service.
    Delete {
        /// UID of the Service, used as a precondition so that a newer Service with the same name is
        /// not deleted.
        uid: String,
        /// App ID of the Service.
        app_id: String,
    },
}

/// A workload that gets no Service because the Service name is already taken.
#[derive(Clone, Debug, PartialEq)]
pub struct Conflict {
    /// The workload without a Service.
    pub workload: OwnerReference,
    /// A message that describes the problem, its effect and the remedy.
    pub message: String,
}

/// An index of all workloads and Services.
#[derive(Debug, Default)]
pub struct ServiceIndex {
    mtls: bool,
    modes: Modes,
    /// Workloads by UID.
    workloads: BTreeMap<String, Workload>,
    /// The possible owners of each Service. Each pair holds a Service key and the UID of a workload
    /// whose app ID maps to that Service.
    candidates: BTreeSet<(ServiceKey, String)>,
    services: BTreeMap<ServiceKey, Service>,
    /// The last applied content of each Service, and the resulting resource version.
    applied: BTreeMap<ServiceKey, (Service, Option<String>)>,
}

/// Returns true if an operator, either Trilby's or Dapr's, created the Service for a workload.
pub fn is_operator_managed(service: &Service) -> bool {
    let annotations = service.metadata.annotations.as_ref();
    has_label(service, ENABLED)
        && !has_label(service, INSTANCE)
        && annotations.is_some_and(|annotations| annotations.contains_key(APP_ID))
}

/// Returns true if neither an operator nor the shared instance controller created the Service.
fn is_foreign(service: &Service) -> bool {
    !is_operator_managed(service) && !has_label(service, INSTANCE)
}

fn has_label(service: &Service, key: &str) -> bool {
    let labels = service.metadata.labels.as_ref();
    labels.is_some_and(|labels| labels.contains_key(key))
}

// === impl ServiceIndex ===

impl ServiceIndex {
    /// Creates an empty index. `mtls` is true if sidecar-to-sidecar traffic uses mTLS. `modes`
    /// holds the cluster's default for `trilby.dev/mode`.
    pub fn new(mtls: bool, modes: Modes) -> Self {
        Self {
            mtls,
            modes,
            ..Self::default()
        }
    }

    /// Returns the keys of all existing Services and of all Services that workloads may need. A
    /// relist does not show what changed, so all these Services must be reconciled after a relist.
    pub fn keys(&self) -> BTreeSet<ServiceKey> {
        let desired = self.candidates.iter().map(|(key, _)| key);
        self.services.keys().chain(desired).cloned().collect()
    }

    /// Replaces the `trilby.dev/mode` annotations of all namespaces. Returns the keys of all
    /// Services.
    pub fn reset_namespaces(
        &mut self,
        modes: Vec<(String, Option<String>)>,
    ) -> BTreeSet<ServiceKey> {
        let known: Vec<String> = self.modes.namespaces().map(str::to_owned).collect();
        for (namespace, mode) in known
            .into_iter()
            .map(|namespace| (namespace, None))
            .chain(modes)
        {
            self.modes.set(&namespace, mode);
        }
        self.keys()
    }

    /// Sets the `trilby.dev/mode` annotation of one namespace. Returns the keys of the affected
    /// Services.
    pub fn apply_namespace(&mut self, name: &str, mode: Option<String>) -> BTreeSet<ServiceKey> {
        if !self.modes.set(name, mode) {
            return BTreeSet::new();
        }
        let mut keys = self.keys();
        keys.retain(|key| *key.namespace == *name);
        keys
    }

    /// Replaces all workloads of a kind. Returns the keys of all Services.
    pub fn reset_workloads(
        &mut self,
        kind: WorkloadKind,
        workloads: Vec<Workload>,
    ) -> BTreeSet<ServiceKey> {
        let before = self
            .workloads
            .values()
            .filter(|workload| workload.kind == kind);
        let before: Vec<String> = before.map(|workload| workload.uid().to_owned()).collect();
        for uid in before {
            self.delete_workload(&uid);
        }
        for workload in workloads {
            self.apply_workload(workload);
        }
        self.keys()
    }

    /// Adds or replaces a workload. Returns the keys of the affected Services.
    pub fn apply_workload(&mut self, workload: Workload) -> BTreeSet<ServiceKey> {
        let uid = workload.uid().to_owned();
        let before = self.delete_workload(&uid);
        let now = workload.service_key();
        self.candidates
            .extend(now.clone().map(|key| (key, uid.clone())));
        self.workloads.insert(uid, workload);
        before.into_iter().chain(now).collect()
    }

    /// Removes a workload by UID. Returns the key of the affected Service.
    pub fn delete_workload(&mut self, uid: &str) -> Option<ServiceKey> {
        let key = self.workloads.remove(uid)?.service_key()?;
        self.candidates.remove(&(key.clone(), uid.to_owned()));
        Some(key)
    }

    /// Replaces all Services. Returns the keys of all existing and desired Services.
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

    /// Records that a Service was applied. The Service is not applied again until its desired state
    /// changes or another client modifies it.
    pub fn applied(&mut self, key: ServiceKey, service: Service, version: Option<String>) {
        self.applied.insert(key, (service, version));
    }

    /// Returns the action to take on a Service.
    pub fn plan(&self, key: &ServiceKey) -> ServicePlan {
        let existing = self.services.get(key);
        let desired = self
            .workload(key)
            .and_then(|workload| service(workload, self.mtls));
        match (desired, existing) {
            (_, Some(existing)) if !is_operator_managed(existing) => ServicePlan::Keep,
            (Some(desired), _) if self.is_settled(key, &desired) => ServicePlan::Keep,
            (Some(desired), _) => ServicePlan::Apply(Box::new(desired)),
            (None, Some(existing)) => self.plan_unneeded(existing),
            (None, None) => ServicePlan::Keep,
        }
    }

    /// Returns true if `desired` was already applied and the Service has not been modified since.
    fn is_settled(&self, key: &ServiceKey, desired: &Service) -> bool {
        let applied = self.applied.get(key).zip(self.services.get(key));
        applied.is_some_and(|((applied, version), existing)| {
            applied == desired && *version == existing.metadata.resource_version
        })
    }

    /// Returns the action for a Service that no workload needs. If the Service's owner is gone, the
    /// Kubernetes garbage collector deletes the Service.
    fn plan_unneeded(&self, existing: &Service) -> ServicePlan {
        let metadata = &existing.metadata;
        let owner = controller(existing).and_then(|uid| self.workloads.get(uid));
        let is_owned =
            owner.is_some_and(|owner| metadata.namespace.as_deref() == Some(&*owner.namespace));
        match (&metadata.uid, &metadata.annotations) {
            (Some(uid), Some(annotations)) if is_owned => ServicePlan::Delete {
                uid: uid.clone(),
                app_id: annotations.get(APP_ID).cloned().unwrap_or_default(),
            },
            _ => ServicePlan::Keep,
        }
    }

    /// Returns the workload that a Service belongs to. If several workloads have the same app ID,
    /// the current owner keeps the Service. If the Service has no owner among these workloads, the
    /// oldest workload becomes the owner.
    fn workload(&self, key: &ServiceKey) -> Option<&Workload> {
        let owner = self.services.get(key).and_then(controller);
        self.candidates(key).min_by_key(|workload| {
            (
                Some(workload.uid()) != owner,
                &workload.created,
                workload.uid(),
            )
        })
    }

    /// Returns the workloads in sidecar mode that need the Service. Workloads that use a shared
    /// instance are excluded, because the shared instance controller creates their Service.
    /// Workloads with an unknown mode are excluded, because they have no pods.
    fn candidates(&self, key: &ServiceKey) -> impl Iterator<Item = &Workload> {
        let uids = self.candidates.range((key.clone(), String::new())..);
        uids.take_while(move |(other, _)| other == key)
            .filter_map(|(_, uid)| self.workloads.get(uid))
            .filter(|workload| {
                self.modes.of(&workload.namespace, workload.mode.as_deref()) == Ok(Mode::Sidecar)
            })
    }

    /// Returns the workloads that get no Service because the Service belongs to another workload or
    /// is not managed by the operator.
    pub fn conflicts(&self, key: &ServiceKey) -> Vec<Conflict> {
        let Some(served) = self.workload(key) else {
            return Vec::new();
        };
        let is_foreign = self.services.get(key).is_some_and(is_foreign);
        let OwnerReference { kind, name, .. } = &served.reference;
        let message = if is_foreign {
            format!(
                "Service {} was not created by the operator and is left unchanged, so other \
                 sidecars cannot find this app; delete that Service, or change dapr.io/app-id",
                key.name
            )
        } else {
            format!(
                "{kind} {name} has the same app ID, and Service {} selects only its pods, so \
                 calls to the app do not reach the pods of this workload; give this workload a \
                 unique app ID",
                key.name
            )
        };
        let without = self
            .candidates(key)
            .filter(|workload| is_foreign || workload.uid() != served.uid());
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

/// Returns the UID of the Service's controlling owner.
fn controller(service: &Service) -> Option<&str> {
    let mut owners = service.metadata.owner_references.iter().flatten();
    let owner = owners.find(|owner| owner.controller == Some(true))?;
    Some(&owner.uid)
}

#[cfg(test)]
mod tests;
