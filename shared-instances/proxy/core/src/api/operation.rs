//! The effects of a call that need a permission.

use trilby_crds::api_key::Permission;

use super::{
    path::{AppPath, is_one_segment},
    refusal::Refusal,
    target::Target,
};

/// What a call does, as far as the rights of a key depend on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Nothing that needs more than the building block.
    Plain,
    /// Invokes one of these targets. A request can name several, of which daprd picks one.
    Invoke(Vec<Invocation>),
    /// Calls a method of an actor of this type.
    CallActor(String),
    /// Something that always needs this permission.
    Privileged(Permission),
    /// Uses the state, timers or reminders of this actor type.
    UseActorType(String),
    /// Receives the calls of these actor types.
    HostActors(Vec<String>),
    /// Makes daprd call the app.
    Receive,
    /// Sends work of a workflow to these apps.
    RouteWorkflow(Vec<Target>),
}

/// One target of an invocation, with the path that it would receive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invocation {
    /// The receiver.
    pub target: Target,
    /// `None` if the target is a URL, whose paths have no meaning to daprd.
    pub path: Option<AppPath>,
}

// === impl Operation ===

impl Operation {
    pub(super) fn secret_store(name: &str) -> Self {
        // Dapr: `pkg/components/secretstores/registry.go`.
        if name.eq_ignore_ascii_case("kubernetes") {
            Self::Privileged(Permission::KubernetesSecrets)
        } else {
            Self::Plain
        }
    }

    /// daprd builds the path `/actors/<type>/<id>/method/<method>` for the app. A slash would turn
    /// that into the path of a reminder or a timer, also if only the app's framework decodes it.
    pub(super) fn actor_call(actor_type: &str, id: &str, method: &str) -> Result<Self, Refusal> {
        if actor_type.to_ascii_lowercase().starts_with("dapr.internal") {
            return Err(Refusal::Forbidden("is for an internal actor of a workflow"));
        }
        if !(is_one_segment(id) && is_one_segment(method)) {
            return Err(Refusal::Forbidden(
                "has a slash or a dot segment in the actor's ID or method",
            ));
        }
        Ok(Self::CallActor(actor_type.to_owned()))
    }
}

// === impl Invocation ===

impl Invocation {
    pub(super) fn parse(target: &str, path: &str) -> Result<Self, Refusal> {
        let target = Target::parse(target)?;
        let path = match target {
            Target::App { .. } => Some(AppPath::parse(path)?),
            Target::Url => None,
        };
        Ok(Self { target, path })
    }
}
