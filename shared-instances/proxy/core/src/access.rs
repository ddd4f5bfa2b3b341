//! Decides whether an API key may send a [classified](crate::api) request.

use std::{collections::BTreeSet, sync::Arc};

use serde_json::{Map, Value};
use trilby_crds::api_key::{AppTarget, BuildingBlock, Permission};

use crate::{
    api::{Call, Invocation, Operation, Refusal, Target},
    keys::Grant,
};

/// Maximum length of a name that an error repeats, in characters.
const MAX_NAME_CHARS: usize = 100;

/// The reason why a key may not send a request. The text is plain ASCII.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// No key may send the request.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The key lacks a permission.
    #[error(
        "this API key may not {}; to allow that, add {} to spec.allow of the ApiKey",
        action(*.0),
        .0.as_str()
    )]
    Permission(Permission),
    /// The key is limited to other building blocks.
    #[error("this API key may not use this building block; to allow that, add {} to spec.buildingBlocks of the ApiKey", .0.as_str())]
    BuildingBlock(BuildingBlock),
    /// The key does not name the app.
    #[error(
        "this API key may not call this app; to allow that, add {0} to spec.targets.apps of the ApiKey"
    )]
    App(String),
    /// The key is limited to other paths of the app.
    #[error(
        "this API key may not invoke this path; to allow that, add it to the pathPrefixes of {0} in spec.targets.apps of the ApiKey"
    )]
    Path(String),
    /// The key may not call the actor type.
    #[error(
        "this API key may not call this actor type; to allow that, add {0} to spec.targets.actorTypes of the ApiKey"
    )]
    ActorCall(String),
    /// The key may not host the actor type.
    #[error(
        "this API key may not host this actor type; to allow that, add {0} to spec.actorTypes of the ApiKey"
    )]
    ActorType(String),
    /// The key may not receive the app's calls.
    #[error("this API key may not receive calls; to allow that, set spec.receive of the ApiKey")]
    Receive,
}

/// The rights of a key of one app.
#[derive(Clone, Copy, Debug)]
pub struct Access<'a> {
    /// App ID of the key.
    pub app_id: &'a str,
    /// Namespace of the app.
    pub namespace: &'a str,
    /// The key's rights.
    pub grant: &'a Grant,
}

/// The actor types that an endpoint of the app may host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ActorTypes {
    /// Any type. This applies to pods, and to clients with a kubeconfig.
    All,
    /// The types in a key's `spec.actorTypes`.
    Only(Arc<BTreeSet<String>>),
}

// === impl Access ===

impl<'a> Access<'a> {
    /// Checks a call. For a [`Call::Message`], the caller must also pass the operation in the message
    /// to [`Self::check_operation`], before daprd receives any of it.
    ///
    /// # Errors
    /// Fails if the key lacks a right that the call needs.
    pub fn check(self, call: &Call) -> Result<(), Denied> {
        match call {
            Call::Tunnel => self.check_operation(&Operation::Receive),
            Call::Operation(block, operation) => {
                self.check_block(*block)?;
                self.check_operation(operation)
            }
            Call::Message(block, _) => self.check_block(*block),
            Call::Refused(refusal) => Err((*refusal).into()),
        }
    }

    /// Checks what a call does.
    ///
    /// # Errors
    /// Fails if the key lacks a right that the operation needs.
    pub fn check_operation(self, operation: &Operation) -> Result<(), Denied> {
        match operation {
            Operation::Plain => Ok(()),
            Operation::Invoke(targets) => {
                targets.iter().try_for_each(|to| self.check_invocation(to))
            }
            Operation::CallActor(name) => self.check_actor_call(name),
            Operation::Privileged(permission) => self.require(*permission),
            Operation::UseActorType(name) => self.check_actor_type(name),
            Operation::HostActors(names) => {
                names
                    .iter()
                    .try_for_each(|name| self.check_actor_type(name))?;
                // daprd sends all actor calls of the app to the newest stream.
                self.check_operation(&Operation::Receive)
            }
            Operation::Receive => self.grant.receives.then_some(()).ok_or(Denied::Receive),
            Operation::RouteWorkflow(targets) => {
                targets.iter().try_for_each(|to| self.check_workflow(to))
            }
        }
    }

    fn check_block(self, block: Option<BuildingBlock>) -> Result<(), Denied> {
        match block {
            Some(block) if !self.grant.building_blocks.contains(&block) => {
                Err(Denied::BuildingBlock(block))
            }
            _ => Ok(()),
        }
    }

    fn check_invocation(self, Invocation { target, path }: &Invocation) -> Result<(), Denied> {
        // daprd's gRPC proxy calls its own app for this ID in any namespace, and DNS ignores case.
        if matches!(target, Target::App { id, .. } if id.eq_ignore_ascii_case(self.app_id)) {
            self.require(Permission::OwnApp)?;
        }
        self.check_location(target)?;
        let (Target::App { id, namespace }, Some(path)) = (target, path) else {
            return Ok(());
        };
        let app = self.find_app(id, namespace.as_deref())?;
        let prefixes = &app.path_prefixes;
        if prefixes.is_empty() || prefixes.iter().any(|prefix| path.starts_with(prefix)) {
            return Ok(());
        }
        Err(Denied::Path(shown(&app.id)))
    }

    fn check_workflow(self, target: &Target) -> Result<(), Denied> {
        self.check_location(target)?;
        let Target::App { id, namespace } = target else {
            return Ok(());
        };
        let namespace = namespace.as_deref();
        if id == self.app_id && namespace.is_none_or(|namespace| namespace == self.namespace) {
            return Ok(());
        }
        self.require(Permission::CrossAppWorkflows)?;
        self.find_app(id, namespace).map(drop)
    }

    fn check_location(self, target: &Target) -> Result<(), Denied> {
        match target {
            Target::Url => self.require(Permission::Urls),
            Target::App {
                namespace: Some(namespace),
                ..
            } if namespace != self.namespace => self.require(Permission::OtherNamespaces),
            Target::App { .. } => Ok(()),
        }
    }

    /// Returns the entry of `spec.targets.apps` for an app. `None` means the key's namespace.
    fn find_app(self, id: &str, namespace: Option<&str>) -> Result<&'a AppTarget, Denied> {
        let wanted = (id, namespace.unwrap_or(self.namespace));
        let mut apps = self.grant.targets.apps.iter();
        let found =
            apps.find(|app| app.id.split_once('.').unwrap_or((&app.id, self.namespace)) == wanted);
        found.ok_or_else(|| match namespace {
            Some(namespace) => Denied::App(shown(&format!("{id}.{namespace}"))),
            None => Denied::App(shown(id)),
        })
    }

    fn check_actor_call(self, name: &str) -> Result<(), Denied> {
        if self.grant.targets.actor_types.contains(name) || self.grant.actor_types.contains(name) {
            return Ok(());
        }
        Err(Denied::ActorCall(shown(name)))
    }

    fn check_actor_type(self, name: &str) -> Result<(), Denied> {
        if self.grant.actor_types.contains(name) {
            return Ok(());
        }
        Err(Denied::ActorType(shown(name)))
    }

    fn require(self, permission: Permission) -> Result<(), Denied> {
        let is_granted = self.grant.allow.contains(&permission);
        is_granted
            .then_some(())
            .ok_or(Denied::Permission(permission))
    }
}

// === impl ActorTypes ===

impl ActorTypes {
    /// Returns true if the endpoint may host `actor_type`.
    pub fn contains(&self, actor_type: &str) -> bool {
        match self {
            Self::All => true,
            Self::Only(names) => names.contains(actor_type),
        }
    }

    /// Removes other actor types from an endpoint's response to `/dapr/config`. Returns the response
    /// for daprd, and the number of removed types.
    ///
    /// The result is encoded anew and has only ASCII keys. daprd's JSON decoder, which ignores the
    /// case of keys and accepts trailing text, can therefore not find more types than this function.
    pub fn restrict_config(&self, response: &[u8]) -> (Vec<u8>, usize) {
        let mut config: Map<String, Value> = serde_json::from_slice(response).unwrap_or_default();
        config.retain(|key, _| key.is_ascii());
        let mut removed = 0;
        for (key, value) in &mut config {
            if let (true, Value::Array(names)) = (key.eq_ignore_ascii_case("entities"), value) {
                let before = names.len();
                names.retain(|name| name.as_str().is_some_and(|name| self.contains(name)));
                removed += before - names.len();
            }
        }
        (Value::Object(config).to_string().into_bytes(), removed)
    }
}

/// Returns a name from a request as short ASCII text.
fn shown(name: &str) -> String {
    name.escape_default().take(MAX_NAME_CHARS).collect()
}

const fn action(permission: Permission) -> &'static str {
    match permission {
        Permission::Urls => "invoke a URL",
        Permission::OtherNamespaces => "call an app in another namespace",
        Permission::KubernetesSecrets => "use the built-in secret store",
        Permission::OwnApp => "invoke its own app",
        Permission::CrossAppWorkflows => "run work in another app or rerun a workflow",
        Permission::StateQueries => "query a state store, which can return the data of other apps",
    }
}
