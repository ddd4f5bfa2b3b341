//! What to do about the instance of an app.

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, ObjectMeta};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use trilby_crds::shared_instance::{
    SharedInstance, SharedInstanceSpec, SharedInstanceStatus, Strategy,
};
use trilby_model::shared::{Mode, ModeError, Names};

use super::binding::Binding;
use super::handover::{ADDRESS_CACHE_TIME, ServicePatch, hand_over};
use super::instance::{idle_after, is_managed};
use super::objects::TemplateInputs;
use super::observed::AppKey;
use super::plan::Plan;
use super::pods::Pods;
use super::registry::Registry;
use super::status_inputs::{Conflict, StatusInputs};
use super::{FIELD_MANAGER, MANAGED_BY, MANAGER};

/// What to do about the instance of an app.
#[derive(Debug, Default)]
pub struct Decision {
    /// In this order.
    pub actions: Vec<Action>,
    /// What people have to know.
    pub notices: Vec<Notice>,
    /// How long until time alone changes the decision.
    pub again: Option<SignedDuration>,
    /// What the pods of the instance depend on beside its plan.
    pub inputs: TemplateInputs,
}

/// One thing to do.
#[derive(Debug)]
pub enum Action {
    /// Create this `SharedInstance`; if someone else was faster, theirs is it.
    Create(Box<SharedInstance>),
    /// Change the strategy of the `SharedInstance`, if nobody else set it.
    SetStrategy {
        /// Its name.
        name: String,
        /// Its strategy.
        strategy: Strategy,
    },
    /// Make the objects of the instance what they should be, then write its status.
    Apply(Box<Plan>),
    /// Change these Services, if they are still there.
    HandOver(Vec<ServicePatch>),
    /// Only write the status.
    UpdateStatus {
        /// Name of the `SharedInstance`.
        name: String,
        /// Its status.
        status: Box<SharedInstanceStatus>,
    },
    /// Delete the `SharedInstance`, if it is still as it was.
    Delete {
        /// Its name.
        name: String,
        /// Its identity.
        uid: String,
        /// Its version.
        version: Option<String>,
    },
}

/// An Event to be written.
#[derive(Clone, Debug, PartialEq)]
pub struct Notice {
    /// What it is about.
    pub regarding: ObjectReference,
    /// Why, in one word.
    pub reason: &'static str,
    /// Why, and what to do about it.
    pub note: String,
}

/// An app in one look.
pub(super) struct App<'a> {
    pub(super) registry: &'a Registry,
    pub(super) key: &'a AppKey,
    pub(super) now: Timestamp,
    /// Those that want to share, oldest first, with the mode of each.
    pub(super) shared: Vec<(&'a Binding, Mode)>,
    pub(super) sidecars: Vec<&'a Binding>,
    pub(super) unknown: Vec<(&'a Binding, ModeError)>,
    /// Oldest first.
    pub(super) instances: Vec<&'a SharedInstance>,
}

// === impl Registry ===

impl Registry {
    /// What to do about the instance of an app.
    pub fn decide(&self, key: &AppKey, now: Timestamp) -> Decision {
        let mut app = App {
            registry: self,
            key,
            now,
            shared: Vec::new(),
            sidecars: Vec::new(),
            unknown: Vec::new(),
            instances: self.instances(key),
        };
        for workload in self.workloads(key) {
            match self.modes.of(&key.namespace, workload.mode.as_deref()) {
                Ok(Mode::Sidecar) => app.sidecars.push(workload),
                Ok(mode) => app.shared.push((workload, mode)),
                Err(error) => app.unknown.push((workload, error)),
            }
        }
        app.decide()
    }
}

// === impl App ===

impl App<'_> {
    fn decide(&self) -> Decision {
        let mut decision = Decision::default();
        for (workload, error) in &self.unknown {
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
            // What it should be depends on what can't be read.
            [instance, ..] if self.registry.misses_workloads_of(instance) => {}
            [instance, others @ ..] => {
                let conflict = app_id_conflict.clone().or(settings_conflict);
                self.reconcile(
                    instance,
                    names,
                    conflict,
                    app_id_conflict.is_some(),
                    &mut decision,
                );
                self.refuse(instance, others, &mut decision);
            }
        }
        decision
    }

    fn create(&self, decision: &mut Decision) {
        if let Some((_, mode)) = self.shared.first() {
            let instance = made_for(self.key, *mode);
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
        if is_managed(instance) && self.delete_idle(instance, idle_since, decision) {
            return;
        }
        self.set_strategy(instance, frozen, decision);
        let plan = self.plan(instance, names, conflict, idle_since);
        // Without workloads nobody says what the settings are, so an instance that was made for
        // workloads stays as they left it.
        let orphaned = is_managed(instance) && self.shared.is_empty();
        if !frozen && !orphaned {
            decision.inputs = self.registry.template_inputs(self.key, &plan);
            decision.actions.push(Action::Apply(Box::new(plan)));
            return;
        }
        if orphaned && idle_since.is_some() && self.is_followed() {
            let patches = hand_over(self.registry, self.key, &plan);
            decision.actions.push(Action::HandOver(patches));
        }
        decision.actions.extend(plan.status_update(self.now));
    }

    fn plan(
        &self,
        instance: &SharedInstance,
        names: Names,
        conflict: Option<Conflict>,
        idle_since: Option<Timestamp>,
    ) -> Plan {
        let workloads = || self.shared.iter().map(|(workload, _)| *workload);
        let settings = workloads().next().map(|oldest| oldest.settings.clone());
        let like = Pods::of(workloads().map(|workload| &workload.pods));
        let plan = Plan::new(self.key, names, instance, settings).like(like);
        let pods = self.registry.pods(self.key);
        let (kind, name) = (plan.workload_kind(), plan.names.instance());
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
        plan.with(inputs)
    }

    /// Since when nothing uses an instance. A pod that is leaving gets no calls any more, but it may
    /// still make some, for which there has to be an instance if there are no sidecars.
    fn idle_since(&self, instance: &SharedInstance) -> Option<Timestamp> {
        let pods = self.registry.pods(self.key);
        let mut left = pods
            .iter()
            .filter(|pod| !pod.is_leaving || !self.is_followed());
        let idle = self.shared.is_empty() && left.next().is_none();
        let status = instance.status.as_ref();
        let began = status.and_then(|status| status.idle_since.as_ref());
        idle.then(|| began.map_or(self.now, |time| time.0))
    }

    /// Whether the app has sidecars in the place of an instance.
    fn is_followed(&self) -> bool {
        self.shared.is_empty() && !self.sidecars.is_empty()
    }

    /// An instance that was made for annotations follows them.
    fn set_strategy(&self, instance: &SharedInstance, frozen: bool, decision: &mut Decision) {
        let Some((_, mode)) = self.shared.first().filter(|_| !frozen) else {
            return;
        };
        let present = instance.spec.as_ref().and_then(|spec| spec.strategy);
        if is_managed(instance) && present.unwrap_or_default() != strategy(*mode) {
            decision.actions.push(Action::SetStrategy {
                name: instance.metadata.name.clone().unwrap_or_default(),
                strategy: strategy(*mode),
            });
        }
    }

    /// Deletes an idle instance whose time has come. Whether it has.
    fn delete_idle(
        &self,
        instance: &SharedInstance,
        idle_since: Option<Timestamp>,
        decision: &mut Decision,
    ) -> bool {
        let Some(since) = idle_since else {
            return false;
        };
        let stays = if self.is_followed() {
            ADDRESS_CACHE_TIME
        } else {
            idle_after(instance)
        };
        let left = stays - self.now.duration_since(since);
        if left.is_positive() {
            decision.again = Some(left);
            return false;
        }
        let metadata = &instance.metadata;
        if let (Some(name), Some(uid)) = (metadata.name.clone(), metadata.uid.clone()) {
            let version = metadata.resource_version.clone();
            decision.actions.push(Action::Delete { name, uid, version });
        }
        true
    }
}

// === impl Decision ===

impl Decision {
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

/// Whether nobody but us set the strategy of a `SharedInstance`.
pub fn strategy_is_ours(entries: &[ManagedFieldsEntry]) -> bool {
    let of_others = |entry: &&ManagedFieldsEntry| entry.manager.as_deref() != Some(FIELD_MANAGER);
    let mut fields = entries
        .iter()
        .filter(of_others)
        .filter_map(|entry| entry.fields_v1.as_ref());
    !fields.any(|fields| !fields.0["f:spec"]["f:strategy"].is_null())
}

const fn strategy(mode: Mode) -> Strategy {
    match mode {
        Mode::SharedDaemonSet => Strategy::DaemonSet,
        Mode::SharedDeployment | Mode::Sidecar => Strategy::Deployment,
    }
}

fn made_for(key: &AppKey, mode: Mode) -> SharedInstance {
    SharedInstance {
        metadata: ObjectMeta {
            name: Some(key.app_id.to_string()),
            namespace: Some(key.namespace.to_string()),
            labels: Some([(MANAGED_BY.to_owned(), MANAGER.to_owned())].into()),
            ..ObjectMeta::default()
        },
        spec: Some(SharedInstanceSpec {
            strategy: Some(strategy(mode)),
            ..SharedInstanceSpec::default()
        }),
        status: None,
    }
}

#[cfg(test)]
mod tests;
