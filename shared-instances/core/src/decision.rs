//! Decides whether to create, update or delete the shared instance of an app.

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, ObjectMeta};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use trilby_crds::api_key::ApiKey;
use trilby_crds::shared_instance::{
    SharedInstance, SharedInstanceSpec, SharedInstanceStatus, Strategy,
};
use trilby_model::shared::{Mode, ModeError, Names};

use super::binding::Binding;
use super::handover::{ADDRESS_CACHE_TIME, ServicePatch, hand_over};
use super::instance::{has_own_settings, idle_after, is_managed};
use super::keys::KeyPlan;
use super::objects::TemplateInputs;
use super::observed::{AppKey, ObjectKey};
use super::plan::{CONFIGURATION, Plan};
use super::pods::PodSettings;
use super::registry::Registry;
use super::status_inputs::{Conflict, StatusInputs};
use super::{FIELD_MANAGER, MANAGED_BY, MANAGER};

/// The actions and Events that reconcile the shared instance of an app.
#[derive(Debug, Default)]
pub struct Decision {
    /// The actions to run, in order.
    pub actions: Vec<Action>,
    /// Warning Events to publish.
    pub notices: Vec<Notice>,
    /// Delay after which the app must be reconciled again, even if no object changes.
    pub requeue_after: Option<SignedDuration>,
    /// The cluster state that is needed, in addition to the [`Plan`], to build the shared
    /// instance's objects.
    pub inputs: TemplateInputs,
}

/// A change to make in the cluster for one app.
#[derive(Debug)]
pub enum Action {
    /// Create this `SharedInstance`. If one with the same name already exists, keep the existing
    /// one.
    Create(Box<SharedInstance>),
    /// Set `spec.strategy` of the `SharedInstance`, unless another field manager owns that field.
    SetStrategy {
        /// Name of the `SharedInstance`.
        name: String,
        /// The strategy to set.
        strategy: Strategy,
    },
    /// Apply the Kubernetes objects of the shared instance, then update its status.
    Apply(Box<Plan>),
    /// Patch Services so that they route to the app's sidecars. Missing Services are skipped.
    HandOver(Vec<ServicePatch>),
    /// Update the status of the `SharedInstance` without changing its objects.
    UpdateStatus {
        /// Name of the `SharedInstance`.
        name: String,
        /// The status to write.
        status: Box<SharedInstanceStatus>,
    },
    /// Write the Secret and the status of an API key.
    Issue(Box<KeyPlan>),
    /// Remove the reports of deleted pods from the usage `ConfigMap`.
    RemoveReports {
        /// Name of the `ConfigMap`.
        name: String,
        /// Names of the deleted pods.
        pods: Vec<String>,
    },
    /// Delete the Deployment or DaemonSet of an idle instance whose settings must be kept.
    Stop {
        /// The Deployment or DaemonSet.
        workload: ObjectKey,
        /// UID that the object must still have.
        uid: String,
    },
    /// Delete the `SharedInstance`, unless it has changed since it was observed.
    Delete {
        /// Name of the `SharedInstance`.
        name: String,
        /// UID that the `SharedInstance` must still have.
        uid: String,
        /// Resource version that the `SharedInstance` must still have.
        version: Option<String>,
    },
}

/// A Warning Event to publish.
#[derive(Clone, Debug, PartialEq)]
pub struct Notice {
    /// The object that the Event refers to.
    pub regarding: ObjectReference,
    /// Machine-readable reason of the Event, such as `SettingsConflict`.
    pub reason: &'static str,
    /// Message that describes the problem and how to fix it.
    pub note: String,
}

/// Snapshot of the workloads, API keys and `SharedInstance`s of one app.
pub(super) struct App<'a> {
    pub(super) registry: &'a Registry,
    pub(super) key: &'a AppKey,
    pub(super) now: Timestamp,
    /// Workloads that request a shared instance, oldest first, each with its mode.
    pub(super) shared: Vec<(&'a Binding, Mode)>,
    pub(super) sidecars: Vec<&'a Binding>,
    pub(super) unknown_mode: Vec<(&'a Binding, ModeError)>,
    /// The app's `SharedInstance`s, oldest first.
    pub(super) instances: Vec<&'a SharedInstance>,
    /// The app's API keys, oldest first.
    pub(super) keys: Vec<&'a ApiKey>,
}

// === impl Registry ===

impl Registry {
    /// Decides how to reconcile the shared instance of an app.
    pub fn decide(&self, key: &AppKey, now: Timestamp) -> Decision {
        let mut app = App {
            registry: self,
            key,
            now,
            shared: Vec::new(),
            sidecars: Vec::new(),
            unknown_mode: Vec::new(),
            instances: self.instances(key),
            keys: self.keys(key),
        };
        for workload in self.workloads(key) {
            match self.modes.of(&key.namespace, workload.mode.as_deref()) {
                Ok(Mode::Sidecar) => app.sidecars.push(workload),
                Ok(mode) => app.shared.push((workload, mode)),
                Err(error) => app.unknown_mode.push((workload, error)),
            }
        }
        app.decide()
    }
}

// === impl App ===

impl App<'_> {
    fn decide(&self) -> Decision {
        let mut decision = Decision::default();
        for (workload, error) in &self.unknown_mode {
            decision.notice(workload.reference(), "UnknownMode", error.to_string());
        }
        let names = match Names::of(&self.key.app_id) {
            Ok(names) => names,
            Err(error) => {
                for (workload, _) in &self.shared {
                    decision.notice(workload.reference(), "InvalidAppId", error.to_string());
                }
                return decision;
            }
        };
        let app_id_conflict = self.app_id_conflict(&mut decision);
        let settings_conflict = self.settings_conflict(&mut decision);
        match self.instances.as_slice() {
            [] if app_id_conflict.is_none() => self.create(&mut decision),
            [] => {}
            // The desired state depends on workloads that cannot be listed, so change nothing.
            [instance, ..] if self.registry.has_unlisted_workloads(instance) => {}
            [instance, others @ ..] => {
                let conflict = app_id_conflict.clone().or(settings_conflict);
                self.reconcile(
                    instance,
                    names.clone(),
                    conflict,
                    app_id_conflict.is_some(),
                    &mut decision,
                );
                self.reject_duplicates(instance, others, &mut decision);
            }
        }
        self.decide_keys(&names, &mut decision);
        decision
    }

    fn create(&self, decision: &mut Decision) {
        let for_keys = || self.keys_in_use().next().map(|_| Mode::SharedDeployment);
        if let Some(mode) = self.shared.first().map(|(_, mode)| *mode).or_else(for_keys) {
            let instance = new_managed_instance(self.key, mode, self.lost_configuration());
            decision.actions.push(Action::Create(Box::new(instance)));
        }
    }

    fn reconcile(
        &self,
        instance: &SharedInstance,
        names: Names,
        conflict: Option<Conflict>,
        frozen: bool,
        decision: &mut Decision,
    ) {
        if instance.metadata.deletion_timestamp.is_some() {
            return;
        }
        let idle_since = self.idle_since(instance);
        let plan = self.plan(instance, names, conflict, idle_since);
        if is_managed(instance) && self.has_timed_out(instance, idle_since, decision) {
            if !self.is_retained(instance) {
                return decision.actions.extend(deletion(instance));
            }
            decision.actions.extend(self.stop(&plan));
        }
        self.set_strategy(instance, frozen, decision);
        // The settings come from the workloads. If a managed instance has no workloads and no keys
        // left, its objects keep their last settings.
        let orphaned = is_managed(instance) && !self.is_requested();
        if !frozen && !orphaned {
            decision.inputs = self.registry.template_inputs(self.key, &plan);
            decision.actions.push(Action::Apply(Box::new(plan)));
            return;
        }
        if orphaned && idle_since.is_some() && self.has_switched_to_sidecars() {
            let patches = hand_over(self.registry, self.key, &plan);
            decision.actions.push(Action::HandOver(patches));
        }
        decision.actions.extend(plan.status_update(self.now));
    }

    pub(super) fn plan(
        &self,
        instance: &SharedInstance,
        names: Names,
        conflict: Option<Conflict>,
        idle_since: Option<Timestamp>,
    ) -> Plan {
        let workloads = || self.shared.iter().map(|(workload, _)| *workload);
        let pod_settings = PodSettings::of(workloads().map(|workload| &workload.pods));
        let plan = Plan::new(self.key, names, instance, workloads().next())
            .with_pod_settings(pod_settings);
        let keys = self.key_inputs(&plan);
        let plan = plan.with_keys(keys);
        let pods = self.registry.pods(self.key);
        let kind = plan.workload_kind();
        let name = plan.names.instance();
        let inputs = StatusInputs {
            conflict,
            workloads: workloads().map(Binding::label).collect(),
            accounts: workloads()
                .map(|workload| workload.account.clone())
                .collect(),
            pods: pods.len(),
            oldest_pod: pods.iter().map(|pod| pod.created).min(),
            idle_since,
            endpoints: self.registry.ready(self.key, &plan.names.app_service()),
            counts: self.registry.counts(self.key, kind, &name),
            previous: instance.status.clone().unwrap_or_default(),
        };
        plan.with_status_inputs(inputs)
    }

    /// Returns the time at which the shared instance became idle, or `None` if it is in use.
    ///
    /// A terminating pod receives no more requests but may still send some. Such a pod therefore
    /// counts as using the instance, unless the app has switched to sidecars.
    fn idle_since(&self, instance: &SharedInstance) -> Option<Timestamp> {
        let pods = self.registry.pods(self.key);
        let mut active_pods = pods
            .iter()
            .filter(|pod| !pod.is_terminating || !self.has_switched_to_sidecars());
        let idle = !self.is_requested() && active_pods.next().is_none();
        let status = instance.status.as_ref();
        let began = status.and_then(|status| status.idle_since.as_ref());
        idle.then(|| began.map_or(self.now, |time| time.0))
    }

    /// Returns true if a workload or an API key needs a shared instance.
    fn is_requested(&self) -> bool {
        !self.shared.is_empty() || self.keys_in_use().next().is_some()
    }

    /// Returns true if some of the app's workloads use sidecars and no workload requests a shared
    /// instance.
    fn has_switched_to_sidecars(&self) -> bool {
        self.shared.is_empty() && !self.sidecars.is_empty()
    }

    /// Sets the instance's strategy to match the mode of the oldest workload. Applies only to an
    /// instance that was created from workload annotations.
    fn set_strategy(&self, instance: &SharedInstance, frozen: bool, decision: &mut Decision) {
        let Some((_, mode)) = self.shared.first().filter(|_| !frozen) else {
            return;
        };
        let current = instance.spec.as_ref().and_then(|spec| spec.strategy);
        if is_managed(instance) && current.unwrap_or_default() != strategy(*mode) {
            decision.actions.push(Action::SetStrategy {
                name: instance.metadata.name.clone().unwrap_or_default(),
                strategy: strategy(*mode),
            });
        }
    }

    /// Returns true if the instance has been idle for too long. If the idle timeout is still running,
    /// schedules a reconciliation for the time when it expires.
    fn has_timed_out(
        &self,
        instance: &SharedInstance,
        idle_since: Option<Timestamp>,
        decision: &mut Decision,
    ) -> bool {
        let Some(since) = idle_since else {
            return false;
        };
        let timeout = if self.has_switched_to_sidecars() {
            ADDRESS_CACHE_TIME
        } else {
            idle_after(instance)
        };
        let remaining = timeout - self.now.duration_since(since);
        if remaining.is_positive() {
            decision.requeue(remaining);
        }
        !remaining.is_positive()
    }

    /// Returns true if deleting the idle instance could lift the restrictions of a key. A key can be
    /// extended or replaced at any time.
    fn is_retained(&self, instance: &SharedInstance) -> bool {
        !self.has_switched_to_sidecars() && (!self.keys.is_empty() || has_own_settings(instance))
    }

    fn stop(&self, plan: &Plan) -> Option<Action> {
        let workload = ObjectKey {
            kind: plan.workload_kind(),
            name: plan.names.instance().into(),
        };
        let observed = self
            .registry
            .object(self.key, workload.kind, &workload.name)?;
        let uid = observed.uid.to_string();
        (observed.owner.as_deref() == Some(plan.uid())).then_some(Action::Stop { workload, uid })
    }

    /// Returns the Configuration that restricted the keys in a deleted instance, unless the app's
    /// workloads name it anyway.
    fn lost_configuration(&self) -> Option<&str> {
        let oldest = self.shared.first();
        let named = oldest.and_then(|(workload, _)| workload.settings.get(CONFIGURATION));
        let mut statuses = self.keys.iter().filter_map(|key| key.status.as_ref());
        let remembered = statuses.find_map(|status| status.configuration.as_ref());
        remembered
            .filter(|name| Some(*name) != named)
            .map(String::as_str)
    }
}

// === impl Decision ===

impl Decision {
    /// Schedules the next reconciliation to run within `after`.
    pub(super) fn requeue(&mut self, after: SignedDuration) {
        self.requeue_after = Some(
            self.requeue_after
                .map_or(after, |current| current.min(after)),
        );
    }

    pub(super) fn notice(
        &mut self,
        regarding: ObjectReference,
        reason: &'static str,
        note: String,
    ) {
        self.notices.push(Notice {
            regarding,
            reason,
            note,
        });
    }
}

/// Returns true if no field manager other than Trilby owns `spec.strategy`. `entries` are the
/// `managedFields` of a `SharedInstance`.
pub fn may_set_strategy(entries: &[ManagedFieldsEntry]) -> bool {
    let is_other_manager =
        |entry: &&ManagedFieldsEntry| entry.manager.as_deref() != Some(FIELD_MANAGER);
    let mut fields = entries
        .iter()
        .filter(is_other_manager)
        .filter_map(|entry| entry.fields_v1.as_ref());
    !fields.any(|fields| !fields.0["f:spec"]["f:strategy"].is_null())
}

const fn strategy(mode: Mode) -> Strategy {
    match mode {
        Mode::SharedDaemonSet => Strategy::DaemonSet,
        Mode::SharedDeployment | Mode::Sidecar => Strategy::Deployment,
    }
}

fn deletion(instance: &SharedInstance) -> Option<Action> {
    let metadata = &instance.metadata;
    Some(Action::Delete {
        name: metadata.name.clone()?,
        uid: metadata.uid.clone()?,
        version: metadata.resource_version.clone(),
    })
}

fn new_managed_instance(key: &AppKey, mode: Mode, configuration: Option<&str>) -> SharedInstance {
    let annotations =
        configuration.map(|name| [(CONFIGURATION.to_owned(), name.to_owned())].into());
    SharedInstance {
        metadata: ObjectMeta {
            name: Some(key.app_id.to_string()),
            namespace: Some(key.namespace.to_string()),
            labels: Some([(MANAGED_BY.to_owned(), MANAGER.to_owned())].into()),
            ..ObjectMeta::default()
        },
        spec: Some(SharedInstanceSpec {
            strategy: Some(strategy(mode)),
            annotations,
            ..SharedInstanceSpec::default()
        }),
        status: None,
    }
}

#[cfg(test)]
mod tests;
