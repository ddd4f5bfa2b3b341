//! Builds and interprets a single status condition.

use trilby_crds::status::Condition;
use trilby_diagnostics::Reason;

/// Maximum length of a condition message, in bytes.
pub(super) const MAX_MESSAGE_BYTES: usize = 1000;

/// A computed condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assessment {
    /// The condition, as the status stores it.
    pub condition: Condition,
    /// The catalog entry of the condition's reason.
    pub reason: Reason,
}

/// Returns true if a condition reports a problem.
pub fn is_fault(condition: &Condition) -> bool {
    condition.status != "True" && condition.reason != Reason::WaitingForApp.name()
}

/// Formats names as a quoted, comma-separated list. Returns `None` if there are no names.
pub(super) fn quoted<'a>(names: impl Iterator<Item = &'a str>) -> Option<String> {
    let names: Vec<String> = names.map(|name| format!("{name:?}")).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

/// Builds a condition. The caller sets its generation and its transition time.
pub(super) fn assess(
    type_: &str,
    status: &str,
    reason: Reason,
    message: impl Into<String>,
) -> Assessment {
    let mut message = message.into();
    message.truncate(message.floor_char_boundary(MAX_MESSAGE_BYTES));
    let condition = Condition {
        type_: type_.to_owned(),
        status: status.to_owned(),
        reason: reason.name().to_owned(),
        message,
        observed_generation: None,
        last_transition_time: String::new(),
    };
    Assessment { condition, reason }
}
