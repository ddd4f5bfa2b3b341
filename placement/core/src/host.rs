//! The message that a sidecar sends to placement.

use std::time::Duration;

use serde::{Serialize, Serializer};

/// A message from a sidecar. It identifies the sidecar, and either reports the sidecar's actor
/// types or acknowledges a placement order (LOCK, UPDATE or UNLOCK).
///
/// The fields are serialized in the order that the state endpoint uses, and zero values are
/// omitted. This JSON format follows the protobuf message `dapr.proto.placement.v1.Host`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Host {
    /// The `host:port` at which other sidecars call this sidecar. This name is also the host's key
    /// in the hash ring.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// An additional port. Sidecars always send 0.
    #[serde(skip_serializing_if = "is_zero")]
    pub port: i64,
    /// The load of the host. Unused, but returned by the state endpoint.
    #[serde(skip_serializing_if = "is_zero")]
    pub load: i64,
    /// The actor types that the sidecar hosts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub entities: Vec<String>,
    /// The app ID.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// The pod name. Unused, but returned by the state endpoint.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub pod: String,
    /// The actor API level. Unused, but returned by the state endpoint.
    #[serde(skip_serializing_if = "is_zero")]
    pub api_level: u32,
    /// The namespace of the app.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// The purpose of the message: a report or an acknowledgment.
    #[serde(skip_serializing_if = "Operation::is_unknown")]
    pub operation: Operation,
    /// The table version that the message acknowledges. `None` is not the same as version 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
    /// True if the stream comes from the IP address in `name`. Set by the server, not the client.
    #[serde(skip)]
    pub is_verified: bool,
    /// The duration of the lease that this sidecar can hold. Set by the server on a stream's first
    /// message.
    #[serde(skip)]
    pub lease: Option<Duration>,
}

/// The purpose of a sidecar's message (`HostOperation` in the protobuf API).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Operation {
    /// No operation is set, as in messages from sidecars before Dapr 1.17. During a dissemination
    /// round, the message acknowledges the current step (LOCK, UPDATE or UNLOCK). At other times,
    /// the message reports actor types.
    #[default]
    Unknown,
    /// Reports the actor types that the sidecar hosts.
    Report,
    /// Acknowledges a LOCK.
    Lock,
    /// Acknowledges an UPDATE.
    Update,
    /// Acknowledges an UNLOCK.
    Unlock,
}

// === impl Host ===

impl Host {
    /// Returns an upper bound of the bytes that this host adds to an encoded table. Each actor type
    /// lists the host's name twice and its app ID once.
    pub fn table_bytes(&self) -> usize {
        // The tags and lengths of eight Protobuf fields, if the type has no other host.
        const FRAMING_BYTES: usize = 8 * 3 + 3;
        const PORT_BYTES: usize = 11;
        let port_bytes = if self.port == 0 { 0 } else { PORT_BYTES };
        let entry_bytes = 2 * self.name.len() + self.id.len() + port_bytes + FRAMING_BYTES;
        self.entities
            .iter()
            .map(|name| name.len() + entry_bytes)
            .sum()
    }

    /// Returns true if `other` has a different namespace, or differs in any field that the table
    /// stores.
    pub fn differs(&self, other: &Self) -> bool {
        self.entities != other.entities
            || self.id != other.id
            || self.namespace != other.namespace
            || self.name != other.name
            || self.port != other.port
            || self.is_verified != other.is_verified
    }
}

// === impl Operation ===

impl Operation {
    /// Converts a protobuf enum value. Returns `None` if the API does not define the value.
    pub fn from_wire(number: i32) -> Option<Self> {
        match number {
            0 => Some(Self::Unknown),
            1 => Some(Self::Report),
            2 => Some(Self::Lock),
            3 => Some(Self::Update),
            4 => Some(Self::Unlock),
            _ => None,
        }
    }

    #[expect(
        clippy::trivially_copy_pass_by_ref,
        reason = "serde passes a reference"
    )]
    fn is_unknown(&self) -> bool {
        *self == Self::Unknown
    }
}

impl Serialize for Operation {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u8(*self as u8)
    }
}

fn is_zero<N: Default + PartialEq>(number: &N) -> bool {
    *number == N::default()
}
