//! Recognizes the reminders that daprd creates for workflows.
//!
//! No reminder identifies its run. If the instance ID was reused after the backup, a restored
//! reminder therefore acts on the newer run, regardless of when it is due. Only the state store knows
//! whether that is the case. The sources are in `pkg/actors/targets/workflow`.

use crate::name::{self, WORKFLOW_TYPE_PREFIX};

/// The purpose of a workflow's reminder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Starts a workflow or a child workflow. It also starts a newer run ahead of its schedule.
    Start,
    /// Makes a workflow process a stored event, such as an external event or the result of a child
    /// workflow. It also starts a newer run ahead of its schedule.
    Event,
    /// Fires a timer, or the timeout for an external event. It names a generation, but a purge
    /// restarts the generations (`orchestrator/run.go`).
    Timer,
    /// Terminates a child workflow whose parent was terminated.
    Termination,
    /// Purges the latest run if that run has completed (`retentioner/retentioner.go`).
    Retention,
    /// Runs an activity, even if the workflow already has its result.
    Activity,
    /// Delivers the result of an activity. daprd matches the result by a number that restarts when
    /// the workflow continues as new (`orchestrator/add.go`).
    ActivityResult,
    /// A reminder that daprd 1.18 does not create.
    Unknown,
}

/// A reminder of a workflow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reminder {
    /// `<namespace>/<app ID>/<instance ID>`. For an activity, the app is the one that runs it.
    pub instance: String,
    /// The reminder's purpose.
    pub kind: Kind,
}

// === impl Kind ===

impl Kind {
    /// Returns true if the reminder can do harm even though its instance ID was not reused.
    pub fn is_step(self) -> bool {
        matches!(self, Self::Activity | Self::ActivityResult | Self::Unknown)
    }

    /// Returns the name that users see.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Event => "event",
            Self::Timer => "timer",
            Self::Termination => "termination",
            Self::Retention => "retention",
            Self::Activity => "activity",
            Self::ActivityResult => "activity-result",
            Self::Unknown => "unknown",
        }
    }

    fn of(plain_name: &str) -> Self {
        let prefixes = [
            ("start", Self::Start),
            ("new-event", Self::Event),
            // Retries a child workflow's report to its parent, which ignores a duplicate
            // (daprd 1.18.12, `orchestrator/notify.go`).
            ("parent-notify", Self::Event),
            ("timer-", Self::Timer),
            ("cascade-terminate", Self::Termination),
            ("retention", Self::Retention),
            ("run-activity", Self::Activity),
            ("activity-result", Self::ActivityResult),
        ];
        let mut prefixes = prefixes.into_iter();
        let found = prefixes.find(|(prefix, _)| plain_name.starts_with(prefix));
        found.map_or(Self::Unknown, |(_, kind)| kind)
    }
}

// === impl Reminder ===

impl Reminder {
    /// Parses a composed name. Returns `None` if the job does not belong to a workflow.
    pub fn parse(composed: &str) -> Option<Self> {
        if !name::is_workflow(composed) {
            return None;
        }
        let (namespace, actor_type) = name::namespace_and_target(composed);
        let qualified = actor_type.strip_prefix(WORKFLOW_TYPE_PREFIX)?;
        let app_id = qualified.split('.').nth(1).unwrap_or_default();
        let (actor_id, plain_name) = composed.splitn(4, "||").nth(3)?.rsplit_once("||")?;
        let kind = Kind::of(plain_name);
        let instance_id = match kind {
            // The actor ID is `<instance ID>::<task>::<generation>`.
            Kind::Activity => actor_id.rsplitn(3, "::").last()?,
            _ => actor_id,
        };
        let instance = format!("{namespace}/{app_id}/{instance_id}");
        Some(Self { instance, kind })
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("workflow||a::1||start-x", Kind::Start)]
    #[case("workflow||a::1||new-event-cwc-0", Kind::Event)]
    #[case("workflow||a::1||parent-notify", Kind::Event)]
    #[case("workflow||a::1||timer-3", Kind::Timer)]
    #[case("workflow||a::1||cascade-terminate", Kind::Termination)]
    #[case("retentioner||a::1||retention", Kind::Retention)]
    #[case("activity||a::1::2::0||run-activity", Kind::Activity)]
    #[case("workflow||a::1||activity-result-x", Kind::ActivityResult)]
    #[case("workflow||a::1||future", Kind::Unknown)]
    fn finds_the_instance_and_the_kind(#[case] suffix: &str, #[case] kind: Kind) {
        let composed = format!("actorreminder||ns||dapr.internal.ns.app.{suffix}");
        let instance = "ns/app/a::1".to_owned();
        assert_eq!(
            Reminder::parse(&composed),
            Some(Reminder { instance, kind })
        );
    }

    #[test]
    fn ignores_the_reminders_of_other_actors() {
        assert_eq!(Reminder::parse("actorreminder||ns||cart||1||timer-3"), None);
    }
}
