//! Builds the status conditions of `SharedInstance`s and `ApiKey`s.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use trilby_diagnostics::Reason;

/// Maximum size of a condition's message, in bytes (Kubernetes: `apimachinery/pkg/apis/meta/v1`).
const MAX_MESSAGE_BYTES: usize = 32_768;

/// A status condition without its transition time and observed generation.
#[derive(Clone, Debug)]
pub(crate) struct ConditionValue {
    type_: String,
    status: String,
    reason: String,
    message: String,
}

/// The reason why a shared instance is unused, or why it runs differently than was requested.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Conflict {
    pub(crate) reason: Reason,
    pub(crate) message: String,
}

// === impl ConditionValue ===

impl ConditionValue {
    pub(crate) fn new(type_: &str, status: &str, reason: Reason, mut message: String) -> Self {
        message.truncate(message.floor_char_boundary(MAX_MESSAGE_BYTES));
        Self {
            type_: type_.to_owned(),
            status: status.to_owned(),
            reason: reason.name().to_owned(),
            message,
        }
    }

    /// Returns the value of another object's condition.
    pub(crate) fn of(condition: &Condition) -> Self {
        Self {
            type_: condition.type_.clone(),
            status: condition.status.clone(),
            reason: condition.reason.clone(),
            message: condition.message.clone(),
        }
    }
}

// === impl Conflict ===

impl Conflict {
    pub(crate) fn new(reason: Reason, message: String) -> Self {
        Self { reason, message }
    }
}

/// Builds the status conditions. A condition whose status is the same as in `before` keeps its last
/// transition time.
pub(crate) fn conditions(
    values: impl IntoIterator<Item = ConditionValue>,
    before: &[Condition],
    generation: Option<i64>,
    now: Timestamp,
) -> Vec<Condition> {
    let condition = |value: ConditionValue| {
        let same = |existing: &&Condition| {
            existing.type_ == value.type_ && existing.status == value.status
        };
        let since = before
            .iter()
            .find(same)
            .map(|existing| existing.last_transition_time.clone());
        Condition {
            type_: value.type_,
            status: value.status,
            reason: value.reason,
            message: value.message,
            last_transition_time: since.unwrap_or(Time(now)),
            observed_generation: generation,
        }
    };
    values.into_iter().map(condition).collect()
}
