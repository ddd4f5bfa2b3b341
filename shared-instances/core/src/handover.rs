//! The way back to sidecars, without a lost call.
//!
//! ```text
//! last bound pod leaves                                        ADDRESS_CACHE_TIME
//!   | <app-id>-dapr leads to the sidecars: new callers go there    | the instance goes
//!   | callers that remember the instance's address go on to it,    |
//!   | and it calls the pods with sidecars                          |
//! ```

use k8s_openapi::jiff::SignedDuration;
use serde_json::{Value, json};
use trilby_model::{
    APP_ID,
    shared::{BOUND_TO, INSTANCE, SIDECAR_INJECTED},
};

use super::kind::ObjectKind;
use super::observed::AppKey;
use super::plan::Plan;
use super::registry::Registry;

/// How long callers may cache the address of an instance: daprd does for 20 s, DNS for 30
/// (`docs/concepts/injection.md`).
pub(super) const ADDRESS_CACHE_TIME: SignedDuration = SignedDuration::from_secs(60);

/// A change of a Service, as a JSON merge patch.
#[derive(Clone, Debug, PartialEq)]
pub struct ServicePatch {
    /// Its name.
    pub name: String,
    /// The patch. It names the identity of the Service, so that no other is changed.
    pub patch: Value,
}

/// What leads new callers to the sidecars of an app, and the instance to their pods.
pub(super) fn hand_over(registry: &Registry, app: &AppKey, plan: &Plan) -> Vec<ServicePatch> {
    let patch = |name: String, patch: &dyn Fn(&str) -> Value| {
        let service = registry.object(app, ObjectKind::Service, &name)?;
        let is_own = service.owner.as_deref() == Some(plan.uid());
        let patch = patch(&service.uid);
        is_own.then_some(ServicePatch { name, patch })
    };
    let to_callers = patch(plan.names.dapr_service(), &|uid| release(plan, uid));
    let to_app = patch(plan.names.app_service(), &|uid| select_sidecars(plan, uid));
    let to_app = to_app.filter(|_| plan.app_selector().is_none());
    to_callers.into_iter().chain(to_app).collect()
}

/// Without the label it is the operator's, which has it lead to the sidecars. Where nobody takes it, it
/// goes with the instance.
fn release(plan: &Plan, uid: &str) -> Value {
    let mut owner = plan.owner();
    owner.controller = None;
    owner.block_owner_deletion = None;
    json!({"metadata": {
        "uid": uid, "labels": {INSTANCE: null}, "ownerReferences": [owner],
    }})
}

fn select_sidecars(plan: &Plan, uid: &str) -> Value {
    let selector = json!({
        BOUND_TO: null, SIDECAR_INJECTED: "true", APP_ID: plan.names.app_id(),
    });
    json!({"metadata": {"uid": uid}, "spec": {"selector": selector}})
}
