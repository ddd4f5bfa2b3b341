//! An index of all workloads and Services. The index plans the action for each Service.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use trilby_diagnostics::Reason;
use trilby_model::{APP_ID, ENABLED, NamespacedName, shared::INSTANCE};
use trilby_sidecar::{
    Defaults,
    shared::{Choice, ComponentProfile},
};

use super::desired::App;
use super::managed_fields::applied_fields;
use super::workload::{ServiceWorkload, WorkloadKind};
use crate::modes::Modes;

/// The action to take on a Service.
#[derive(Clone, Debug, PartialEq)]
pub enum ServicePlan {
    /// Do nothing: the Service is up to date or is not managed by the operator.
    Keep,
    /// Create or update the Service with this content.
    Apply(Box<Service>),
    /// Delete the Service. An owner still exists, but its pods no longer need the Service.
    Delete {
        /// UID of the Service, used as a precondition so that a newer Service with the same name is
        /// not deleted.
        uid: String,
        /// App ID of the Service.
        app_id: String,
    },
}

/// A warning about a workload whose pods the app's Service may not reach.
#[derive(Clone, Debug, PartialEq)]
pub struct ServiceWarning {
    /// The affected workload.
    pub workload: OwnerReference,
    /// The reason of the Event.
    pub reason: Reason,
    /// A message that describes the problem, its effect and the remedy.
    pub message: String,
}

/// An index of all workloads and Services.
#[derive(Debug, Default)]
pub struct ServiceIndex {
    mtls: bool,
    modes: Modes,
    /// The Components that keep apps from using a shared instance.
    components: BTreeMap<NamespacedName, ComponentProfile>,
    /// Workloads by UID.
    workloads: BTreeMap<String, ServiceWorkload>,
    /// The possible owners of each Service. Each pair holds a Service key and the UID of a workload
    /// whose app ID maps to that Service.
    candidates: BTreeSet<(NamespacedName, String)>,
    services: BTreeMap<NamespacedName, Service>,
    /// The last applied content of each Service, and the resulting resource version.
    applied: BTreeMap<NamespacedName, (Service, Option<String>)>,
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
    /// Creates an empty index. `mtls` is true if sidecar-to-sidecar traffic uses mTLS.
    pub fn new(mtls: bool, modes: Modes) -> Self {
        Self {
            mtls,
            modes,
            ..Self::default()
        }
    }

    /// Returns the keys of all existing Services and of all Services that workloads may need. A
    /// relist does not show what changed, so all these Services must be reconciled after a relist.
    pub fn keys(&self) -> BTreeSet<NamespacedName> {
        let desired = self.candidates.iter().map(|(key, _)| key);
        self.services.keys().chain(desired).cloned().collect()
    }

    /// Replaces the defaults of all namespaces. Returns the keys of all Services.
    pub fn reset_namespaces(&mut self, all: Vec<(String, Defaults)>) -> BTreeSet<NamespacedName> {
        self.modes.reset(all);
        self.keys()
    }

    /// Sets the defaults of one namespace. Returns the keys of the affected Services.
    pub fn apply_namespace(&mut self, name: &str, defaults: Defaults) -> BTreeSet<NamespacedName> {
        let is_changed = self.modes.set(name, defaults);
        self.affected(name, is_changed)
    }

    /// Sets or removes the profile of a Component. Returns the keys of the affected Services.
    pub fn apply_component(
        &mut self,
        name: &NamespacedName,
        profile: Option<ComponentProfile>,
    ) -> BTreeSet<NamespacedName> {
        let is_changed = self.components.remove(name) != profile;
        self.components
            .extend(profile.map(|profile| (name.clone(), profile)));
        self.affected(&name.namespace, is_changed)
    }

    fn affected(&self, namespace: &str, is_changed: bool) -> BTreeSet<NamespacedName> {
        let keys = is_changed.then(|| self.keys()).into_iter().flatten();
        keys.filter(|key| *key.namespace == *namespace).collect()
    }

    /// Replaces all workloads of a kind. Returns the keys of all Services.
    pub fn reset_workloads(
        &mut self,
        kind: WorkloadKind,
        workloads: Vec<ServiceWorkload>,
    ) -> BTreeSet<NamespacedName> {
        let before = self
            .workloads
            .values()
            .filter(|workload| workload.kind == kind);
        let before: Vec<String> = before.map(|workload| workload.uid().to_owned()).collect();
        for uid in before {
            self.delete_workload(&uid);
        }
        for workload in workloads {
            self.insert_workload(workload);
        }
        self.keys()
    }

    /// Adds or replaces a workload. Returns the keys of the affected Services.
    pub fn apply_workload(&mut self, workload: ServiceWorkload) -> BTreeSet<NamespacedName> {
        let uid = workload.uid();
        let was_updating = self
            .workloads
            .get(uid)
            .is_some_and(|known| known.may_have_old_pods);
        let mut keys: BTreeSet<_> = self.delete_workload(uid).into_iter().collect();
        keys.extend(workload.service_key());
        if was_updating && !workload.may_have_old_pods {
            keys.extend(self.owned_by(&workload).cloned());
        }
        self.insert_workload(workload);
        keys
    }

    fn insert_workload(&mut self, workload: ServiceWorkload) {
        let uid = workload.uid().to_owned();
        let key = workload.service_key();
        self.candidates.extend(key.map(|key| (key, uid.clone())));
        self.workloads.insert(uid, workload);
    }

    /// Returns the keys of the Services that list the workload as an owner.
    fn owned_by(&self, workload: &ServiceWorkload) -> impl Iterator<Item = &NamespacedName> {
        let first = NamespacedName::new(&workload.namespace, "");
        self.services
            .range(first..)
            .take_while(|(key, _)| *key.namespace == *workload.namespace)
            .filter(|(_, service)| owner_uids(service).any(|uid| uid == workload.uid()))
            .map(|(key, _)| key)
    }

    /// Removes a workload by UID. Returns the key of the affected Service.
    pub fn delete_workload(&mut self, uid: &str) -> Option<NamespacedName> {
        let key = self.workloads.remove(uid)?.service_key()?;
        self.candidates.remove(&(key.clone(), uid.to_owned()));
        Some(key)
    }

    /// Replaces all Services. Returns the keys of all existing and desired Services.
    pub fn reset_services(&mut self, services: Vec<Service>) -> BTreeSet<NamespacedName> {
        self.services.clear();
        for service in services {
            self.apply_service(service);
        }
        self.keys()
    }

    /// Adds or replaces a Service. Returns its key.
    pub fn apply_service(&mut self, mut service: Service) -> Option<NamespacedName> {
        let key = key(&service)?;
        // The Service records what a previous operator applied, so a restart rewrites nothing. The
        // record of an own write takes precedence, because a webhook may have changed the content.
        let version = &service.metadata.resource_version;
        if self.applied.get(&key).is_none_or(|(_, own)| own != version)
            && let Some(applied) = applied_fields(&service)
        {
            self.applied(key.clone(), applied, version.clone());
        }
        service.metadata.managed_fields = None;
        service.status = None;
        self.services.insert(key.clone(), service);
        Some(key)
    }

    /// Removes a Service. Returns its key.
    pub fn delete_service(&mut self, service: &Service) -> Option<NamespacedName> {
        let key = key(service)?;
        self.services.remove(&key);
        self.applied.remove(&key);
        Some(key)
    }

    /// Records that a Service was applied. The Service is not applied again until its desired state
    /// changes or another client modifies it.
    pub fn applied(&mut self, key: NamespacedName, service: Service, version: Option<String>) {
        self.applied.insert(key, (service, version));
    }

    /// Returns the action to take on a Service.
    pub fn plan(&self, key: &NamespacedName) -> ServicePlan {
        let existing = self.services.get(key);
        let desired = self.app(key).and_then(|app| app.service(self.mtls));
        match (desired, existing) {
            (_, Some(existing)) if !is_operator_managed(existing) => ServicePlan::Keep,
            (Some(desired), _) if self.is_settled(key, &desired) => ServicePlan::Keep,
            (Some(desired), _) => ServicePlan::Apply(Box::new(desired)),
            (None, Some(existing)) => self.plan_unneeded(key, existing),
            (None, None) => ServicePlan::Keep,
        }
    }

    /// Returns true if `desired` was already applied and the Service has not been modified since.
    fn is_settled(&self, key: &NamespacedName, desired: &Service) -> bool {
        let applied = self.applied.get(key).zip(self.services.get(key));
        applied.is_some_and(|((applied, version), existing)| {
            applied == desired && *version == existing.metadata.resource_version
        })
    }

    /// Returns the action for a Service that no pod template needs. If all its owners are gone, the
    /// Kubernetes garbage collector deletes the Service.
    ///
    /// The Service stays until the old pods of its owners are gone. If an owner moves to a shared
    /// instance, the Service stays until that instance takes it over.
    fn plan_unneeded(&self, key: &NamespacedName, existing: &Service) -> ServicePlan {
        let metadata = &existing.metadata;
        let owners: Vec<&ServiceWorkload> = owner_uids(existing)
            .filter_map(|uid| self.workloads.get(uid))
            .filter(|owner| *owner.namespace == *key.namespace)
            .collect();
        let is_finished = |owner: &&ServiceWorkload| {
            !owner.may_have_old_pods && owner.service_key().as_ref() != Some(key)
        };
        let is_unused = !owners.is_empty() && owners.iter().all(is_finished);
        match (&metadata.uid, &metadata.annotations) {
            (Some(uid), Some(annotations)) if is_unused => ServicePlan::Delete {
                uid: uid.clone(),
                app_id: annotations.get(APP_ID).cloned().unwrap_or_default(),
            },
            _ => ServicePlan::Keep,
        }
    }

    /// Returns the workloads that share a Service. The primary workload is one with an app port,
    /// if there is any. Among those, the Service's current controller comes first, then the oldest.
    fn app(&self, key: &NamespacedName) -> Option<App<'_>> {
        let controller = self.services.get(key).and_then(controller);
        let mut others: Vec<&ServiceWorkload> = self.candidates(key).collect();
        others.sort_by_key(|&workload| {
            let is_other = Some(workload.uid()) != controller;
            Reverse((
                !workload.has_app_port(),
                is_other,
                &workload.created,
                workload.uid(),
            ))
        });
        let primary = others.pop()?;
        Some(App { primary, others })
    }

    /// Returns the workloads that need the Service. Workloads that use a shared instance are
    /// excluded, because the shared instance controller creates their Service.
    fn candidates(&self, key: &NamespacedName) -> impl Iterator<Item = &ServiceWorkload> {
        let uids = self.candidates.range((key.clone(), String::new())..);
        uids.take_while(move |(other, _)| other == key)
            .filter_map(|(_, uid)| self.workloads.get(uid))
            .filter(|workload| !self.uses_shared_instance(workload))
    }

    /// Returns false if the injector rejects the new pods, because the old pods then keep serving with
    /// their sidecars.
    fn uses_shared_instance(&self, workload: &ServiceWorkload) -> bool {
        let namespace = &workload.namespace;
        let components = self.components.range(NamespacedName::new(namespace, "")..);
        let components = components.take_while(|(name, _)| *name.namespace == **namespace);
        let components = components.map(|(_, profile)| profile);
        let pod = workload.profile.as_deref();
        let choice = pod.and_then(|pod| self.modes.choose(namespace, pod, components));
        matches!(choice, Some(Choice::Shared(_)))
    }

    /// Returns a warning for each workload that the Service is not meant to select. Either the
    /// operator does not manage the Service, or the workload is incompatible with the primary one.
    pub fn warnings(&self, key: &NamespacedName) -> Vec<ServiceWarning> {
        if self.services.get(key).is_some_and(is_foreign) {
            let message = format!(
                "Service {} was not created by the operator and is left unchanged, so other \
                 sidecars cannot find this app; delete that Service, or change dapr.io/app-id",
                key.name
            );
            return self.warn_all(key, Reason::ServiceNameTaken, &message);
        }
        let Some(app) = self.app(key) else {
            return Vec::new();
        };
        let OwnerReference { kind, name, .. } = &app.primary.reference;
        let warning = |(other, problem): (&ServiceWorkload, &str)| ServiceWarning {
            workload: other.reference.clone(),
            reason: Reason::ServiceNotShared,
            message: format!(
                "calls to the app may miss this workload or fail on its pods, because it cannot \
                 share Service {} with {kind} {name}: {problem}",
                key.name
            ),
        };
        app.problems().map(warning).collect()
    }

    /// Returns a warning for each workload that needs a Service which the API server rejected.
    /// `cause` is the API server's message.
    pub fn rejections(&self, key: &NamespacedName, cause: &str) -> Vec<ServiceWarning> {
        let message = format!(
            "failed to write Service {}, so other sidecars may not find this app; change \
             dapr.io/app-id or the other cause that the API server reports: {cause}",
            key.name
        );
        self.warn_all(key, Reason::ServiceRejected, &message)
    }

    fn warn_all(&self, key: &NamespacedName, reason: Reason, message: &str) -> Vec<ServiceWarning> {
        let warning = |workload: &ServiceWorkload| ServiceWarning {
            workload: workload.reference.clone(),
            reason,
            message: message.to_owned(),
        };
        self.candidates(key).map(warning).collect()
    }
}

fn key(service: &Service) -> Option<NamespacedName> {
    let metadata = &service.metadata;
    Some(NamespacedName {
        namespace: metadata.namespace.as_deref()?.into(),
        name: metadata.name.as_deref()?.into(),
    })
}

fn owner_uids(service: &Service) -> impl Iterator<Item = &str> {
    let owners = service.metadata.owner_references.iter().flatten();
    owners.map(|owner| owner.uid.as_str())
}

/// Returns the UID of the Service's controlling owner.
fn controller(service: &Service) -> Option<&str> {
    let mut owners = service.metadata.owner_references.iter().flatten();
    let owner = owners.find(|owner| owner.controller == Some(true))?;
    Some(&owner.uid)
}

#[cfg(test)]
mod tests;
