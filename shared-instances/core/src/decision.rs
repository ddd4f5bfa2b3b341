//! Decides whether to create, update or delete the shared instance of an app.

pub(crate) mod action;
mod conflict;
mod restore;
mod security;
pub(crate) mod strategy;
mod unfit;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube_core::Resource as _;
use trilby_crds::api_key::ApiKey;
use trilby_crds::shared_instance::{SharedInstance, SharedInstanceSpec, Strategy};
use trilby_diagnostics::Reason;
use trilby_model::NamespacedName;
use trilby_model::shared::{Mode, Names};

use self::action::{Action, Decision};
use self::conflict::{app_id_conflict, reject_duplicates, settings_conflict};
use crate::app::App;
use crate::derived::replicas_patch;
use crate::instance::{CONFIGURATION, has_own_settings, idle_after, is_managed};
use crate::keys::key_plans;
use crate::kind::{LocalObjectKey, ObjectKind};
use crate::manager::{MANAGED_BY, MANAGER};
use crate::objects::handover::{TERMINATION_TIME, hand_over};
use crate::objects::inputs::TemplateInputs;
use crate::plan::Plan;
use crate::plan::usage::Usage;
use crate::registry::Registry;
use crate::registry::binding::Binding;
use crate::status::Outcome;

const FROZEN: &str =
    "the app ID is in conflict, a workload cannot use its mode, or a security setting is missing";

/// Decides how to reconcile the shared instance and the API keys of an app.
pub fn decide(registry: &Registry, app: &NamespacedName, now: Timestamp) -> Decision {
    let app = App::new(registry, app, now);
    let mut decision = Decision::default();
    for (workload, error) in &app.unknown_mode {
        decision.notice(workload.reference(), Reason::UnknownMode, error.to_string());
    }
    unfit::report_fallbacks(&app, &mut decision);
    match Names::of(app.id()) {
        Ok(names) => {
            decision.reason = decide_instance(&app, &names, &mut decision);
            decide_keys(&app, &names, &mut decision);
        }
        Err(error) => {
            decision.reason = "the app ID is not valid for a shared instance";
            for (workload, _) in &app.refused {
                decision.notice(
                    workload.reference(),
                    Reason::InvalidAppId,
                    error.to_string(),
                );
            }
        }
    }
    decision
}

/// Adds the actions for the app's instance, and returns the reason for them.
fn decide_instance(app: &App<'_>, names: &Names, decision: &mut Decision) -> &'static str {
    let refusal = unfit::refusal(app, decision);
    let freeze = app_id_conflict(app, decision).or(refusal);
    let settings_conflict = settings_conflict(app, decision);
    match app.instances.as_slice() {
        [] if freeze.is_some() => FROZEN,
        [] => match restore::remaining_wait(app, names) {
            Some(remaining) => {
                decision.requeue(remaining);
                "a restore may still create the SharedInstance"
            }
            None => create(app, decision),
        },
        // The desired state depends on workloads that cannot be listed, so change nothing.
        [instance, ..] if app.registry.has_unlisted_workloads(instance) => {
            "a kind of workload could not be listed"
        }
        [instance, others @ ..] => {
            let freeze = freeze.or_else(|| security::conflict(app, instance, names, decision));
            let is_frozen = freeze.is_some();
            let plan = Plan::new(app, instance, names, freeze.or(settings_conflict));
            let reason = reconcile(app, instance, plan, is_frozen, decision);
            reject_duplicates(app, instance, others, decision);
            reason
        }
    }
}

fn decide_keys(app: &App<'_>, names: &Names, decision: &mut Decision) {
    let usage = Usage::new(app, names);
    for plan in key_plans(app, names, &usage) {
        announce_expiry(app, &plan.key, decision);
        decision.actions.push(Action::Issue(Box::new(plan)));
    }
    let pods = usage.deleted_pods();
    if !pods.is_empty() {
        let name = names.usage();
        decision.actions.push(Action::RemoveReports { name, pods });
    }
}

/// Adds the action that creates an instance if the app needs one. Returns the reason.
fn create(app: &App<'_>, decision: &mut Decision) -> &'static str {
    let for_keys = || app.keys_in_use().next().map(|_| Mode::SharedDeployment);
    let Some(mode) = app.shared.first().map(|(_, mode)| *mode).or_else(for_keys) else {
        return "no workload or API key requests a shared instance";
    };
    let instance = new_managed_instance(app.name, mode, lost_configuration(app));
    decision.actions.push(Action::Create(Box::new(instance)));
    let workloads = app.shared_workloads().map(Binding::reference);
    let keys = app.keys_in_use().map(|key| key.object_ref(&()));
    decision.requesters = workloads.chain(keys).collect();
    "a workload or an API key requests a shared instance"
}

/// Adds the actions for an existing instance, and returns the reason for them. A frozen instance
/// keeps its strategy and its objects.
fn reconcile(
    app: &App<'_>,
    instance: &SharedInstance,
    plan: Plan,
    is_frozen: bool,
    decision: &mut Decision,
) -> &'static str {
    if instance.metadata.deletion_timestamp.is_some() {
        return "the SharedInstance is being deleted";
    }
    decision.actions.extend(restore::adoption(app, &plan));
    decision.actions.extend(restore::record(instance, &plan));
    let idle_since = plan.inputs.idle_since;
    let is_expired = is_managed(instance) && has_timed_out(app, instance, idle_since, decision);
    if is_expired {
        if !is_retained(app, instance) {
            decision.actions.extend(deletion(instance));
            return "the instance has been idle for too long";
        }
        decision.actions.extend(stop(app, &plan));
    }
    if !is_frozen {
        set_strategy(app, instance, decision);
    }
    // The settings come from the workloads. If a managed instance has no workloads and no keys
    // left, its objects keep their last settings.
    let is_orphaned = is_managed(instance) && (!app.is_requested() || app.is_deleted());
    if !is_frozen && !is_orphaned {
        report_accounts(app, &plan, decision);
        scale(app, instance, &plan, decision);
        decision.inputs = TemplateInputs::new(app, &plan);
        decision.actions.push(Action::Apply(Box::new(plan)));
        return "the instance is requested";
    }
    if is_orphaned && app.is_deleted() {
        // As with sidecars, calls to a deleted app fail at once, and do not wait for a pod.
        let service = LocalObjectKey::new(ObjectKind::Service, &plan.names.dapr_service());
        decision.actions.extend(removal(app, &plan, service));
    }
    // In a conflict too, the proxy stops daprd when the last bound pod is gone.
    let has_sidecars = is_frozen || app.has_switched_to_sidecars();
    if has_sidecars && (plan.is_managed || plan.serves_bound_pods()) {
        let patch = hand_over(app, &plan);
        decision.actions.extend(patch.map(Action::HandOver));
        // daprd would keep its share of the actors and messages, with no pod to handle them.
        if idle_since.is_some() && app.has_switched_to_sidecars() {
            decision.actions.extend(stop(app, &plan));
        }
    }
    decision.actions.extend(status_update(&plan, app.now));
    if is_frozen {
        FROZEN
    } else if is_expired {
        "the instance is idle, but is kept for its API keys or settings"
    } else {
        "no workload or API key requests the instance any longer"
    }
}

/// Updates `spec.replicas`, and schedules the reconciliation in which the instance shrinks.
fn scale(app: &App<'_>, instance: &SharedInstance, plan: &Plan, decision: &mut Decision) {
    if let Some(replicas) = plan.scaling.change {
        decision.actions.push(Action::Scale {
            name: plan.name.clone(),
            patch: replicas_patch(instance, replicas),
        });
    }
    let delay = plan.scaling.remaining_delay(app.now);
    if let Some(delay) = delay.filter(SignedDuration::is_positive) {
        decision.requeue(delay);
    }
}

/// Adds an Event for each workload whose service account daprd does not use.
fn report_accounts(app: &App<'_>, plan: &Plan, decision: &mut Decision) {
    for workload in app.shared_workloads() {
        if let Some(note) = plan.account_warning(&workload.account) {
            decision.notice(workload.reference(), Reason::ServiceAccountDiffers, note);
        }
    }
}

/// Returns the action that updates the status of an instance whose objects are not applied. Returns
/// `None` if the status is already up to date.
fn status_update(plan: &Plan, now: Timestamp) -> Option<Action> {
    let status = plan.status(&Outcome::default(), now);
    plan.changes_status(&status).then(|| Action::UpdateStatus {
        name: plan.name.clone(),
        status: Box::new(status),
    })
}

/// Sets the instance's strategy to match the mode of the oldest workload. Applies only to an
/// instance that was created from workload annotations.
fn set_strategy(app: &App<'_>, instance: &SharedInstance, decision: &mut Decision) {
    let Some((_, mode)) = app.shared.first() else {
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
    app: &App<'_>,
    instance: &SharedInstance,
    idle_since: Option<Timestamp>,
    decision: &mut Decision,
) -> bool {
    let Some(since) = idle_since else {
        return false;
    };
    let timeout = if app.has_switched_to_sidecars() {
        TERMINATION_TIME
    } else {
        idle_after(instance)
    };
    let remaining = timeout - app.now.duration_since(since);
    if remaining.is_positive() {
        decision.requeue(remaining);
    }
    !remaining.is_positive()
}

/// Returns true if deleting the idle instance could lift the restrictions of a key. A key can be
/// extended or replaced at any time.
fn is_retained(app: &App<'_>, instance: &SharedInstance) -> bool {
    !app.has_switched_to_sidecars() && (!app.keys.is_empty() || has_own_settings(instance))
}

fn stop(app: &App<'_>, plan: &Plan) -> Option<Action> {
    let workload = LocalObjectKey::new(plan.workload_kind(), &plan.names.instance());
    removal(app, plan, workload)
}

/// Returns the action that deletes an object, if it exists and belongs to the instance.
fn removal(app: &App<'_>, plan: &Plan, object: LocalObjectKey) -> Option<Action> {
    let observed = app.registry.object(app.name, object.kind, &object.name)?;
    let uid = observed.uid.to_string();
    (observed.owner.as_deref() == Some(plan.uid())).then_some(Action::Remove { object, uid })
}

/// Returns the Configuration that restricted the keys in a deleted instance, unless the app's
/// workloads name it anyway.
fn lost_configuration<'a>(app: &App<'a>) -> Option<&'a str> {
    let oldest = app.shared.first();
    let named = oldest.and_then(|(workload, _)| workload.settings.get(CONFIGURATION));
    let mut statuses = app.keys.iter().filter_map(|key| key.status.as_ref());
    let remembered = statuses.find_map(|status| status.configuration.as_ref());
    remembered
        .filter(|name| Some(*name) != named)
        .map(String::as_str)
}

/// Adds an Event for a key that expires soon, and schedules the key's next change.
fn announce_expiry(app: &App<'_>, key: &ApiKey, decision: &mut Decision) {
    let Some((from, expiry)) = key.expiring_from().zip(key.expires_at()) else {
        return;
    };
    if (from..expiry).contains(&app.now) {
        let note = format!("the API key expires at {expiry}; create a new key for its clients");
        decision.notice(key.object_ref(&()), Reason::ApiKeyExpiring, note);
    }
    let is_future = |time: &Timestamp| *time > app.now;
    if let Some(next) = [from, expiry].into_iter().find(is_future) {
        decision.requeue(next.duration_since(app.now));
    }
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

fn new_managed_instance(
    app: &NamespacedName,
    mode: Mode,
    configuration: Option<&str>,
) -> SharedInstance {
    let annotations =
        configuration.map(|name| [(CONFIGURATION.to_owned(), name.to_owned())].into());
    SharedInstance {
        metadata: ObjectMeta {
            name: Some(app.name.to_string()),
            namespace: Some(app.namespace.to_string()),
            labels: Some([(MANAGED_BY.to_owned(), MANAGER.to_owned())].into()),
            annotations: Some([strategy::record(strategy(mode))].into()),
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
