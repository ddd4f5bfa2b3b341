//! Reads what a gRPC call does from its first message.
//!
//! The types below declare only the fields that matter (Dapr: `dapr/proto/runtime/v1`, and
//! `orchestrator_service.proto` of the workflow engine). The decoder merges repeated fields in the
//! same way as daprd's.

use std::ops::RangeInclusive;

use http::{HeaderName, header::CONNECTION};
use prost::{
    DecodeError, Message,
    encoding::{DecodeContext, WireType, decode_key, skip_field},
};
use trilby_crds::api_key::Permission;

use super::{
    operation::{Invocation, Operation},
    refusal::Refusal,
    table::Rule,
    target::{self, Target},
};

/// Size of the compression flag and the length that precede a gRPC message, in bytes.
pub const GRPC_PREFIX_BYTES: usize = 5;

/// Maximum number of actor types or workflow actions that the proxy decodes. An empty one takes two
/// bytes in a message, but many more in memory.
const MAX_ELEMENTS: usize = 100_000;

/// A message whose first field is a method, a secret store, an actor type or a `traceparent`. The key
/// of a map entry has the same number.
#[derive(Message)]
struct Named {
    #[prost(string, tag = "1")]
    name: String,
}

#[derive(Message)]
struct InvokeService {
    #[prost(string, tag = "1")]
    target: String,
    #[prost(message, optional, tag = "3")]
    method: Option<Named>,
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
struct Event {
    #[prost(bytes, tag = "3")]
    data: Vec<u8>,
    #[prost(string, tag = "4")]
    content_type: String,
}

#[derive(Message)]
struct BulkEntry {
    #[prost(bytes, tag = "2")]
    data: Vec<u8>,
    #[prost(string, tag = "3")]
    content_type: String,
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
struct Completion {
    #[prost(int32, tag = "1")]
    status: i32,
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
            Self::Invocation => invocation(message),
            Self::Publish => publication(message),
            Self::BulkPublish => bulk_publication(message),
            Self::SecretStore => Ok(Operation::secret_store(&name()?)),
            Self::HostedActor => Ok(Operation::UseActorType(name()?)),
            Self::ActorCall => actor_call(message),
            Self::ActorHost => hosted_types(message).map(Operation::HostActors),
            Self::Workflow { last_field } => {
                check_fields(message, |number| number <= last_field).map(|()| Operation::Plain)
            }
            Self::WorkflowStart { last_field } => {
                check_fields(message, |number| number <= last_field)?;
                check_trace_context(message).map(|()| Operation::Plain)
            }
            Self::Rerun { last_field } => {
                check_fields(message, |number| number <= last_field)?;
                Ok(Operation::Privileged(Permission::CrossAppWorkflows))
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
        let namespace = (!self.namespace.is_empty()).then_some(self.namespace);
        let id = self.app_id;
        (!id.is_empty() || namespace.is_some()).then_some(Target::App { id, namespace })
    }
}

impl From<DecodeError> for Refusal {
    fn from(_: DecodeError) -> Self {
        Self::Unreadable
    }
}

fn invocation(message: &[u8]) -> Result<Operation, Refusal> {
    let call = InvokeService::decode(message)?;
    let method = call.method.unwrap_or_default().name;
    Ok(Operation::Invoke(vec![Invocation::parse(
        &call.target,
        &method,
    )?]))
}

fn publication(message: &[u8]) -> Result<Operation, Refusal> {
    let event = Event::decode(message)?;
    check_event(&event.data, &event.content_type)?;
    Ok(Operation::Plain)
}

fn bulk_publication(message: &[u8]) -> Result<Operation, Refusal> {
    const ENTRIES: u32 = 3;
    for entry in nested(message, ENTRIES) {
        let entry = BulkEntry::decode(entry?)?;
        check_event(&entry.data, &entry.content_type)?;
    }
    Ok(Operation::Plain)
}

/// daprd panics on a `CloudEvent` that is JSON's `null`, and ignores any text after it
/// (components-contrib: `pubsub/envelope.go`). Only its HTTP server recovers from a panic.
fn check_event(data: &[u8], content_type: &str) -> Result<(), Refusal> {
    let is_null = data.trim_ascii_start().starts_with(b"null");
    if is_null && content_type.to_lowercase().contains("cloudevents+json") {
        return Err(Refusal::Forbidden("publishes null as a CloudEvent"));
    }
    Ok(())
}

/// daprd panics on a `traceparent` with empty flags (workflow engine: `api/helpers/tracing.go`).
fn check_trace_context(start: &[u8]) -> Result<(), Refusal> {
    const TRACE_CONTEXT: u32 = 9;
    for context in nested(start, TRACE_CONTEXT) {
        if Named::decode(context?)?.name.ends_with('-') {
            return Err(Refusal::Forbidden("has a traceparent without flags"));
        }
    }
    Ok(())
}

fn hosted_types(message: &[u8]) -> Result<Vec<String>, Refusal> {
    // The message is a `oneof`, in which another field would discard the earlier types.
    let mut fields = Fields(message);
    let (
        Some(Ok(Field {
            number: 1,
            message: Some(registration),
        })),
        None,
    ) = (fields.next(), fields.next())
    else {
        return Err(Refusal::Unreadable);
    };
    if Fields(registration).nth(MAX_ELEMENTS).is_some() {
        return Err(Refusal::Unreadable);
    }
    let types = ActorTypes::decode(registration)?.names;
    if types.is_empty() {
        return Err(Refusal::Forbidden("names no actor type to host"));
    }
    Ok(types)
}

fn actor_call(message: &[u8]) -> Result<Operation, Refusal> {
    const METADATA: u32 = 5;
    for entry in nested(message, METADATA) {
        // daprd turns the metadata into headers, and removes only lowercase names of the caller.
        // Go would convert some letters outside ASCII to those of a forged name.
        let name = HeaderName::try_from(Named::decode(entry?)?.name);
        let name =
            name.map_err(|_| Refusal::Forbidden("has metadata that is not a valid header"))?;
        if target::is_forged(&name) || name == CONNECTION {
            return Err(Refusal::Forbidden("names its own caller or path"));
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

/// Accepts only the actions that SDKs send. Others can make daprd panic (workflow engine:
/// `backend/runtimestate/applier.go`).
fn check_action(action: &[u8]) -> Result<(), Refusal> {
    const ID_AND_ROUTER: [u32; 2] = [1, 9];
    /// All types of actions except `sendEvent`, which daprd does not support.
    const TYPES: [u32; 7] = [2, 3, 4, 6, 7, 10, 11];
    const COMPLETION: u32 = 6;

    if !TYPES.iter().any(|number| has_message(action, *number)) {
        return Err(Refusal::Forbidden(
            "has a workflow action that daprd does not support",
        ));
    }
    check_fields(action, |number| {
        TYPES.contains(&number) || ID_AND_ROUTER.contains(&number)
    })?;
    nested(action, COMPLETION).try_for_each(|completion| check_completion(completion?))
}

fn check_completion(completion: &[u8]) -> Result<(), Refusal> {
    /// From `COMPLETED` to `TERMINATED`.
    const FINAL_STATUSES: RangeInclusive<i32> = 1..=5;
    const CARRYOVER_EVENTS: u32 = 5;
    const EVENT_RAISED: u32 = 17;
    const ID_TIME_AND_ROUTER: [u32; 3] = [1, 2, 30];

    if !FINAL_STATUSES.contains(&Completion::decode(completion)?.status) {
        return Err(Refusal::Forbidden(
            "completes a workflow with an invalid status",
        ));
    }
    // daprd copies any event into the history, and a recursive purge would follow a forged child
    // workflow into another app.
    nested(completion, CARRYOVER_EVENTS).try_for_each(|event| {
        let event = event?;
        if !has_message(event, EVENT_RAISED) {
            return Err(Refusal::Forbidden(
                "carries over an event that is not a raised event",
            ));
        }
        check_fields(event, |number| {
            number == EVENT_RAISED || ID_TIME_AND_ROUTER.contains(&number)
        })
    })
}

fn has_message(message: &[u8], number: u32) -> bool {
    nested(message, number)
        .next()
        .is_some_and(|field| field.is_ok())
}

fn check_fields(message: &[u8], is_known: impl Fn(u32) -> bool) -> Result<(), Refusal> {
    for field in Fields(message) {
        if !is_known(field?.number) {
            return Err(Refusal::UnknownField);
        }
    }
    Ok(())
}

/// Returns the messages in each field with this number.
pub(crate) fn nested(message: &[u8], number: u32) -> impl Iterator<Item = Result<&[u8], Refusal>> {
    Fields(message).filter_map(move |field| match field {
        Ok(field) => (field.number == number).then(|| field.message.ok_or(Refusal::Unreadable)),
        Err(error) => Some(Err(error.into())),
    })
}

/// One field of a message.
struct Field<'a> {
    number: u32,
    /// The field's content, if it is length-delimited.
    message: Option<&'a [u8]>,
}

/// Iterates over the fields of a message. It ends after an error.
struct Fields<'a>(&'a [u8]);

impl<'a> Iterator for Fields<'a> {
    type Item = Result<Field<'a>, DecodeError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.0.is_empty() {
            return None;
        }
        let mut rest = std::mem::take(&mut self.0);
        Some(decode_key(&mut rest).and_then(|(number, wire_type)| {
            let mut value = rest;
            skip_field(wire_type, number, &mut rest, DecodeContext::default())?;
            self.0 = rest;
            let is_message = wire_type == WireType::LengthDelimited;
            let length = is_message.then(|| prost::decode_length_delimiter(&mut value));
            let message = length.transpose()?.and_then(|length| value.get(..length));
            Ok(Field { number, message })
        }))
    }
}
