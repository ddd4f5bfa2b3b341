//! Computes the `Ready` condition, for which Flux, Helm 4 and other users of kstatus wait.
//!
//! kstatus treats an object as healthy if it has no status, as all resources have with Dapr's
//! operator. Anything that the status adds can therefore only block a deployment that works with
//! Dapr.

use trilby_diagnostics::{
    Reason,
    lint::{Effect, problems},
};

use super::assessment::{Assessment, assess};
use crate::resource::Resource;

/// Type of the condition that summarizes the other conditions of a resource.
pub const READY: &str = "Ready";

/// The problems that prevent a resource from working. Ignored fields, types that a pluggable
/// component may provide, unused policies and missing apps are not among them.
const BLOCKING: [Reason; 8] = [
    Reason::ProtectionIneffective,
    Reason::SidecarStartFails,
    Reason::SecretNotFound,
    Reason::SecretKeyNotFound,
    Reason::SecretForbidden,
    Reason::SecretStoreNotFound,
    Reason::MiddlewareNotFound,
    Reason::PubsubNotFound,
];

/// What a deployment tool has to wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// No tool waits for a resource. Waiting for another object could deadlock, because the tool may
    /// apply that object in a later step.
    Lenient,
    /// A resource also waits for its Secrets and Components, and for the operator after each edit.
    Strict,
}

impl Readiness {
    /// Returns the value for `status.observedGeneration`.
    ///
    /// kstatus waits for as long as this field is outdated. After a rollback to Dapr's operator, the
    /// field would block every edited resource forever. The departing operator cannot remove it,
    /// because the rollback revokes the operator's permissions first.
    pub(super) fn observed_generation(self, resource: &Resource) -> Option<i64> {
        if self == Self::Strict {
            resource.generation()
        } else {
            None
        }
    }
}

/// Returns the `Ready` condition that summarizes `assessments`.
///
/// With lenient readiness, a resource that daprd cannot load has no such condition. A false one
/// would block a sync even if no sidecar uses the resource, and would outlive a rollback to Dapr.
pub(super) fn ready(
    resource: &Resource,
    assessments: &[Assessment],
    readiness: Readiness,
) -> Option<Assessment> {
    let blocking = assessments
        .iter()
        .find(|assessment| BLOCKING.contains(&assessment.reason));
    match (blocking, readiness) {
        (Some(Assessment { condition, reason }), Readiness::Strict) => {
            Some(assess(READY, "False", *reason, &condition.message))
        }
        (Some(_), Readiness::Lenient) if fails_alone(resource) => None,
        _ => {
            let message = Reason::Accepted.meaning();
            Some(assess(READY, "True", Reason::Accepted, message))
        }
    }
}

/// Returns true if the resource is unusable for sidecars, regardless of other objects.
fn fails_alone(resource: &Resource) -> bool {
    let problems = problems(resource.kind().name(), &resource.to_value());
    problems
        .iter()
        .any(|problem| problem.effect >= Effect::Fails)
}
