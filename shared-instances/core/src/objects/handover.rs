//! Switches an app from a shared instance back to sidecars without dropping requests.
//!
//! ```text
//! last bound pod terminates                                   ADDRESS_CACHE_TIME
//!   | <app-id>-dapr routes new callers to the sidecars               | instance is deleted
//!   | callers that cached the instance's address keep using it,      |
//!   | and the instance forwards their requests to the sidecar pods   |
//! ```

use k8s_openapi::jiff::SignedDuration;
use serde_json::{Value, json};
use trilby_model::{
    APP_ID,
    shared::{BOUND_TO, INSTANCE, SIDECAR_INJECTED},
};

use crate::app::App;
use crate::kind::ObjectKind;
use crate::plan::Plan;

/// How long callers may keep using a cached address of a shared instance. daprd caches an address
/// for 20 seconds, and DNS caches it for 30 seconds (`docs/concepts/injection.md`).
pub(crate) const ADDRESS_CACHE_TIME: SignedDuration = SignedDuration::from_secs(60);

/// A JSON merge patch for a Service.
#[derive(Clone, Debug, PartialEq)]
pub struct ServicePatch {
    /// Name of the Service to patch.
    pub name: String,
    /// The patch body. It includes the Service's UID, so the patch cannot change a different
    /// Service that has the same name.
    pub patch: Value,
}

/// Returns the Service patches that switch an app to sidecars. One patch routes new callers to the
/// sidecars. The other makes the shared instance forward requests to the pods that have sidecars.
pub(crate) fn hand_over(app: &App<'_>, plan: &Plan) -> Vec<ServicePatch> {
    let patch = |name: String, patch: &dyn Fn(&str) -> Value| {
        let service = app.registry.object(app.name, ObjectKind::Service, &name)?;
        let is_own = service.owner.as_deref() == Some(plan.uid());
        let patch = patch(&service.uid);
        is_own.then_some(ServicePatch { name, patch })
    };
    let to_callers = patch(plan.names.dapr_service(), &|uid| release(plan, uid));
    let to_app = if plan.app_selector().is_none() {
        patch(plan.names.app_service(), &|uid| select_sidecars(plan, uid))
    } else {
        None
    };
    to_callers.into_iter().chain(to_app).collect()
}

/// Returns a patch that hands the `<app-id>-dapr` Service over to the operator.
///
/// The patch removes the instance label. The operator then adopts the Service and points it at the
/// sidecars. A Service that is not adopted is garbage-collected with the `SharedInstance`.
fn release(plan: &Plan, uid: &str) -> Value {
    let mut owner = plan.owner().reference;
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
