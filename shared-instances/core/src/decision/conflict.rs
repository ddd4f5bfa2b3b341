//! Detects conflicts between the workloads and `SharedInstance`s of an app ID, and creates the
//! Events that report them.

use kube_core::Resource as _;
use trilby_crds::shared_instance::SharedInstance;
use trilby_diagnostics::Reason;
use trilby_model::shared::{MODE, Mode};

use super::action::{Action, Decision};
use crate::app::App;
use crate::condition::Conflict;
use crate::instance::is_managed;
use crate::registry::binding::Binding;
use crate::status::rejection_status;

/// Reports a conflict if sidecars and a shared instance use the same app ID. The sidecars and
/// the instance would all register under that ID.
pub(super) fn app_id_conflict(app: &App<'_>, decision: &mut Decision) -> Option<Conflict> {
    let has_user_instance = app.instances.iter().any(|instance| !is_managed(instance));
    let sidecar = app.sidecars.first()?;
    if app.shared.is_empty() && !has_user_instance {
        return None;
    }
    let other = app.shared.first().map_or_else(
        || "a SharedInstance".to_owned(),
        |(workload, _)| workload.label(),
    );
    let message = format!(
        "app ID {} is used by both sidecars ({}) and a shared instance ({other}), so the \
         shared instance is not updated; change dapr.io/app-id on one of them, or set the \
         same trilby.dev/mode on both",
        app.id(),
        sidecar.label(),
    );
    let conflict = Conflict::new(Reason::SidecarWithSameAppId, message);
    for workload in app.shared_workloads().chain(app.sidecars.iter().copied()) {
        decision.report(workload.reference(), &conflict);
    }
    for instance in &app.instances {
        decision.report(instance.object_ref(&()), &conflict);
    }
    Some(conflict)
}

/// Reports a conflict if workloads request different settings for the same shared instance. The
/// settings of the oldest workload apply.
pub(super) fn settings_conflict(app: &App<'_>, decision: &mut Decision) -> Option<Conflict> {
    let (oldest, mode) = app.shared.first()?;
    let differs = |(other, other_mode): &&(&Binding, Mode)| {
        other_mode != mode || other.settings != oldest.settings
    };
    let mut first = None;
    for (other, other_mode) in app.shared.iter().filter(differs) {
        let message = format!(
            "{} and {} share app ID {} but have different values for {}, so the settings of \
             the older workload, {}, apply; use the same values on both, or change \
             dapr.io/app-id on one of them",
            oldest.label(),
            other.label(),
            app.id(),
            differences((oldest, *mode), (other, *other_mode)),
            oldest.label(),
        );
        let conflict = Conflict::new(Reason::SettingsConflict, message);
        decision.report(other.reference(), &conflict);
        first.get_or_insert(conflict);
    }
    first
}

/// Rejects the `SharedInstance`s in `others` as duplicates of `instance`. They all have the
/// same app ID, and `instance` is the oldest.
pub(super) fn reject_duplicates(
    app: &App<'_>,
    instance: &SharedInstance,
    others: &[&SharedInstance],
    decision: &mut Decision,
) {
    let name = instance.metadata.name.as_deref().unwrap_or_default();
    for other in others {
        let message = format!(
            "the older SharedInstance {name} already uses app ID {}; delete one of the two, \
             or recreate this one with a different appId",
            app.id(),
        );
        let conflict = Conflict::new(Reason::AppIdTaken, message);
        decision.report(other.object_ref(&()), &conflict);
        if let Some(status) = rejection_status(other, &conflict, app.now) {
            decision.actions.push(Action::UpdateStatus {
                name: other.metadata.name.clone().unwrap_or_default(),
                status: Box::new(status),
            });
        }
    }
}

/// Returns the comma-separated names of the annotations that differ between two workloads.
fn differences((first, mode): (&Binding, Mode), (other, other_mode): (&Binding, Mode)) -> String {
    let keys = first.settings.keys().chain(other.settings.keys());
    let differs = |key: &&String| first.settings.get(*key) != other.settings.get(*key);
    let mut names: Vec<&str> = keys.filter(differs).map(String::as_str).collect();
    if mode != other_mode {
        names.push(MODE);
    }
    names.sort_unstable();
    names.dedup();
    names.join(", ")
}
