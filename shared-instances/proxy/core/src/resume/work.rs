//! Identifies the work that daprd sends on a stream, and the results that belong to it.
//!
//! The types below declare only the fields that matter (Dapr: `dapr/proto/runtime/v1`, and
//! `orchestrator_service.proto` of the workflow engine).

use prost::{
    Message,
    bytes::Bytes,
    encoding::{DecodeContext, WireType, bytes, decode_key, decode_varint, string},
};

use super::Kind;
use crate::{
    api::{GRPC_PREFIX_BYTES, table::TASK_HUB},
    rendezvous,
};

/// The part of a piece of work that its result repeats.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Key {
    /// A turn of the workflow with this ID.
    Turn(String),
    /// An activity, with the ID of its workflow and its number in that workflow.
    Activity(String, i32),
    /// A message of a topic, or a call to an actor.
    Event(String),
}

/// A piece of work for the app.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Work {
    /// What the result repeats.
    pub key: Key,
    /// Work with the same key and the same digest has the same result. `None` equals no other work.
    pub digest: Option<u64>,
}

/// A call in which a worker returns a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Completion {
    /// The actions of a workflow.
    Turn,
    /// The output of an activity.
    Activity,
}

/// A message whose first field is an ID.
#[derive(Message)]
struct Identified {
    #[prost(string, tag = "1")]
    id: String,
}

#[derive(Message)]
struct WorkItem {
    #[prost(message, optional, tag = "1")]
    turn: Option<Identified>,
    #[prost(message, optional, tag = "2")]
    activity: Option<Activity>,
}

#[derive(Message)]
struct Activity {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, optional, tag = "3")]
    input: Option<Identified>,
    #[prost(message, optional, tag = "4")]
    workflow: Option<Identified>,
    #[prost(int32, tag = "5")]
    number: i32,
    #[prost(string, tag = "7")]
    execution: String,
}

/// A message of a bidirectional stream. It has one field, whose content starts with an ID.
struct Envelope {
    number: u32,
    content: Bytes,
    id: String,
}

// === impl Kind ===

impl Kind {
    /// Returns the work in a message of `upstream`, and the message for the app.
    pub fn work(self, upstream: u64, message: Bytes) -> (Option<Work>, Bytes) {
        let event = |id| Work {
            key: Key::Event(id),
            digest: Some(0),
        };
        match self {
            Self::Worker => (work_item(&message), message),
            Self::Configuration => (None, message),
            Self::Topic | Self::Actors => match Envelope::read(&message) {
                // daprd numbers the calls of each stream from 1 (`pkg/actors/callbackstream`).
                Some(call) if self == Self::Actors => {
                    let id = format!("{upstream}-{}", call.id);
                    let message = call.with_id(&id);
                    (Some(event(id)), message)
                }
                envelope => (envelope.map(|envelope| event(envelope.id)), message),
            },
        }
    }

    /// Returns the key of the result in a message of the app, and the message for daprd.
    pub fn result(self, message: Bytes) -> (Option<Key>, Bytes) {
        let Some(result) = Envelope::read(&message) else {
            return (None, message);
        };
        let message = match result.id.split_once('-') {
            Some((_, id)) if self == Self::Actors => result.with_id(id),
            _ => message,
        };
        (Some(Key::Event(result.id)), message)
    }
}

fn work_item(message: &[u8]) -> Option<Work> {
    let item = WorkItem::decode(message).ok()?;
    if let Some(turn) = item.turn {
        let key = Key::Turn(turn.id);
        return Some(Work { key, digest: None });
    }
    let activity = item.activity?;
    let input = activity.input.unwrap_or_default().id;
    // A workflow that continues as new numbers its activities from the start.
    let digest = rendezvous::hash(&[&activity.name, &input, &activity.execution]);
    Some(Work {
        key: Key::Activity(activity.workflow?.id, activity.number),
        digest: Some(digest),
    })
}

// === impl Completion ===

impl Completion {
    /// Classifies a gRPC call.
    pub fn of(path: &str) -> Option<Self> {
        match path.strip_prefix(TASK_HUB)? {
            "CompleteWorkflowTask" | "CompleteOrchestratorTask" => Some(Self::Turn),
            "CompleteActivityTask" => Some(Self::Activity),
            _ => None,
        }
    }

    /// Reads the key from the start of the call's body, so that a large result is not buffered.
    /// Returns `None` if `body` ends too early, or if it does not start with the workflow's ID.
    pub fn key(self, body: &[u8]) -> Option<Key> {
        let ([0, length @ ..], mut rest) = body.split_first_chunk::<GRPC_PREFIX_BYTES>()? else {
            return None;
        };
        let is_complete = rest.len() >= u32::from_be_bytes(*length) as usize;
        let (1, wire_type) = decode_key(&mut rest).ok()? else {
            return None;
        };
        let mut id = String::new();
        string::merge(wire_type, &mut id, &mut rest, DecodeContext::default()).ok()?;
        if self == Self::Turn {
            return Some(Key::Turn(id));
        }
        // Encoders omit the number 0.
        let number = match decode_key(&mut rest) {
            Ok((2, WireType::Varint)) => i32::try_from(decode_varint(&mut rest).ok()?).ok()?,
            Err(_) if !is_complete => return None,
            _ => 0,
        };
        Some(Key::Activity(id, number))
    }
}

// === impl Envelope ===

impl Envelope {
    /// Returns `None` for the initial request and its confirmation, which are field 1.
    fn read(message: &Bytes) -> Option<Self> {
        let mut rest = message.clone();
        let (number @ 2.., wire_type) = decode_key(&mut rest).ok()? else {
            return None;
        };
        let mut content = Bytes::new();
        bytes::merge(wire_type, &mut content, &mut rest, DecodeContext::default()).ok()?;
        let id = Identified::decode(content.clone()).ok()?.id;
        Some(Self {
            number,
            content,
            id,
        })
    }

    /// Appends the ID, because decoders use the last value of a field.
    fn with_id(&self, id: &str) -> Bytes {
        let mut content = self.content.to_vec();
        string::encode(1, &id.to_owned(), &mut content);
        let mut message = Vec::new();
        bytes::encode(self.number, &content, &mut message);
        message.into()
    }
}
