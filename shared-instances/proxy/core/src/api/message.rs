//! Reads what a gRPC call does from its first message.
//!
//! The types below declare only the fields that matter (Dapr: `dapr/proto/runtime/v1`, and
//! `orchestrator_service.proto` of the workflow engine). The decoder merges repeated fields in the
//! same way as daprd's.

use prost::{
    DecodeError, Message,
    encoding::{DecodeContext, decode_key, skip_field},
};

use super::{Operation, Refusal, Target, table::Rule, target};

/// Size of the compression flag and the length that precede a gRPC message, in bytes.
pub const GRPC_PREFIX_BYTES: usize = 5;

/// Maximum number of actor types or workflow actions that the proxy decodes. An empty one takes two
/// bytes in a message, but many more in memory.
const MAX_ELEMENTS: usize = 100_000;

/// A request whose first field is an invocation target, a secret store or an actor type.
/// The key of a map entry has the same number.
#[derive(Message)]
struct Named {
    #[prost(string, tag = "1")]
    name: String,
}

#[derive(Message)]
struct InvokeActor {
    #[prost(string, tag = "1")]
    actor_type: String,
    #[prost(string, tag = "2")]
    id: String,
    #[prost(string, tag = "3")]
    method: String,
}

#[derive(Message)]
struct ActorTypes {
    #[prost(string, repeated, tag = "1")]
    names: Vec<String>,
}

#[derive(Message)]
struct WorkflowAction {
    #[prost(message, optional, tag = "9")]
    router: Option<TaskRouter>,
}

#[derive(Message)]
struct TaskRouter {
    #[prost(string, tag = "2")]
    app_id: String,
    #[prost(string, tag = "3")]
    namespace: String,
}

/// Returns the length of the message that follows `prefix`, in bytes.
///
/// # Errors
/// Fails if the message is compressed.
pub fn message_length(prefix: [u8; GRPC_PREFIX_BYTES]) -> Result<u32, Refusal> {
    match prefix {
        [0, length @ ..] => Ok(u32::from_be_bytes(length)),
        _ => Err(Refusal::Unreadable),
    }
}

// === impl Rule ===

impl Rule {
    /// Returns true if the client sends more messages after the first. daprd reads the actor types
    /// only from the first (Dapr: `pkg/api/grpc/actorcallbacks.go`).
    pub fn is_client_stream(self) -> bool {
        self == Self::ActorHost
    }

    /// Returns what a call with this rule does. `message` has no length prefix.
    ///
    /// # Errors
    /// Fails if the message is invalid, or if no key may send it.
    pub fn read(self, message: &[u8]) -> Result<Operation, Refusal> {
        let name = || Named::decode(message).map(|named| named.name);
        match self {
            Self::Invocation => Ok(Operation::Invoke(vec![Target::parse(&name()?)?])),
            Self::SecretStore => Ok(Operation::secret_store(&name()?)),
            Self::HostedActor => Ok(Operation::UseActorType(name()?)),
            Self::ActorCall => actor_call(message),
            Self::ActorHost => hosted_types(message).map(Operation::HostActors),
            Self::Workflow { last_field } => {
                check_fields(message, |number| number <= last_field).map(|()| Operation::Plain)
            }
            Self::WorkflowResult => workflow_targets(message).map(Operation::RouteWorkflow),
            Self::Allowed | Self::Needs(_) | Self::Refused(_) | Self::Delivery => {
                Err(Refusal::Unknown)
            }
        }
    }
}

// === impl TaskRouter ===

impl TaskRouter {
    /// Returns `None` if the action stays in the workflow's own app.
    fn target(self) -> Option<Target> {
        let namespace = Some(self.namespace).filter(|namespace| !namespace.is_empty());
        let id = self.app_id;
        (!id.is_empty() || namespace.is_some()).then_some(Target::App { id, namespace })
    }
}

impl From<DecodeError> for Refusal {
    fn from(_: DecodeError) -> Self {
        Self::Unreadable
    }
}

fn hosted_types(message: &[u8]) -> Result<Vec<String>, Refusal> {
    // The message is a `oneof`, in which another field would discard the earlier types.
    let mut fields = Fields(message);
    let (Some(Ok((1, registration))), None) = (fields.next(), fields.next()) else {
        return Err(Refusal::Unreadable);
    };
    if Fields(content(registration)?).nth(MAX_ELEMENTS).is_some() {
        return Err(Refusal::Unreadable);
    }
    let types = ActorTypes::decode_length_delimited(registration)?.names;
    if types.is_empty() {
        return Err(Refusal::Forbidden("names no actor type to host"));
    }
    Ok(types)
}

fn actor_call(message: &[u8]) -> Result<Operation, Refusal> {
    const METADATA: u32 = 5;
    for entry in nested(message, METADATA) {
        // daprd turns the metadata into headers, and removes only lowercase names of the caller.
        if target::names_caller(&Named::decode(entry?)?.name) {
            return Err(Refusal::Forbidden("names its own caller"));
        }
    }
    let call = InvokeActor::decode(message)?;
    Operation::actor_call(&call.actor_type, &call.id, &call.method)
}

fn workflow_targets(message: &[u8]) -> Result<Vec<Target>, Refusal> {
    const ACTIONS: u32 = 2;
    let mut targets = Vec::new();
    for action in nested(message, ACTIONS) {
        let action = action?;
        check_action(action)?;
        let router = WorkflowAction::decode(action)?.router;
        targets.extend(router.and_then(TaskRouter::target));
        if targets.len() > MAX_ELEMENTS {
            return Err(Refusal::Unreadable);
        }
    }
    Ok(targets)
}

/// Accepts only the actions that SDKs send (`backend/runtimestate/applier.go` of the workflow engine).
fn check_action(action: &[u8]) -> Result<(), Refusal> {
    /// All fields except `sendEvent`, which daprd does not support and which can make it panic.
    const ACTION_FIELDS: [u32; 9] = [1, 2, 3, 4, 6, 7, 9, 10, 11];
    const COMPLETION: u32 = 6;
    const CARRYOVER_EVENTS: u32 = 5;
    /// The fields of a raised event. daprd copies any event into the history, and a recursive purge
    /// would follow a forged child workflow into another app.
    const EVENT_FIELDS: [u32; 4] = [1, 2, 17, 30];

    check_fields(action, |number| ACTION_FIELDS.contains(&number))?;
    for completion in nested(action, COMPLETION) {
        for event in nested(completion?, CARRYOVER_EVENTS) {
            check_fields(event?, |number| EVENT_FIELDS.contains(&number))?;
        }
    }
    Ok(())
}

fn check_fields(message: &[u8], is_known: impl Fn(u32) -> bool) -> Result<(), Refusal> {
    for field in Fields(message) {
        if !is_known(field?.0) {
            return Err(Refusal::UnknownField);
        }
    }
    Ok(())
}

/// Returns the messages in each field with this number.
fn nested(message: &[u8], number: u32) -> impl Iterator<Item = Result<&[u8], DecodeError>> {
    Fields(message).filter_map(move |field| match field {
        Ok((found, value)) => (found == number).then(|| content(value)),
        Err(error) => Some(Err(error)),
    })
}

/// Returns the value of a length-delimited field without its length.
fn content(mut value: &[u8]) -> Result<&[u8], DecodeError> {
    prost::decode_length_delimiter(&mut value)?;
    Ok(value)
}

/// Iterates over the numbers and the encoded values of a message's fields. It ends after an error.
struct Fields<'a>(&'a [u8]);

impl<'a> Iterator for Fields<'a> {
    type Item = Result<(u32, &'a [u8]), DecodeError>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut rest = Some(std::mem::take(&mut self.0)).filter(|rest| !rest.is_empty())?;
        Some(decode_key(&mut rest).and_then(|(number, wire_type)| {
            let value = rest;
            skip_field(wire_type, number, &mut rest, DecodeContext::default())?;
            self.0 = rest;
            Ok((number, &value[..value.len() - rest.len()]))
        }))
    }
}
