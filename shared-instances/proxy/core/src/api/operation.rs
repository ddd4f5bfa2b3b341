//! The effects of a call that need a permission.

use trilby_crds::api_key::Permission;

use super::{refusal::Refusal, target::Target};

/// What a call does, as far as the rights of a key depend on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Nothing that needs more than the building block.
    Plain,
    /// Invokes one of these targets. A request can name several, of which daprd picks one.
    Invoke(Vec<Target>),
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
        if [id, method]
            .into_iter()
            .any(|name| name.contains('/') || has_encoded_slash(name))
        {
            return Err(Refusal::Forbidden(
                "has a slash in the actor's ID or method",
            ));
        }
        Ok(Self::Plain)
    }
}

pub(super) fn has_encoded_slash(text: &str) -> bool {
    text.contains("%2F") || text.contains("%2f")
}
