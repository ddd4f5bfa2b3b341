//! Decides which replica of an instance must handle a call to daprd's API.
//!
//! A sidecar is the only daprd of its pod, so an app expects each call to see the effects of its
//! earlier calls. Most of these effects are in a store or a broker, and any replica can handle the
//! call. A call about something in the memory of one daprd must reach that daprd.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use prost::encoding::{DecodeContext, decode_key, skip_field, string};
use trilby_model::shared::Problem;

use crate::{
    api::{
        GRPC_PREFIX_BYTES,
        table::{Affinity, Entry, TABLE},
    },
    rendezvous,
    route::decoded,
};

/// The characters that a segment of a path must not contain unencoded (RFC 3986, section 2.3).
pub(crate) const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');

/// The type and the ID of an actor.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Actor {
    /// The actor's type.
    pub kind: String,
    /// The actor's ID.
    pub id: String,
}

/// Returns the affinity of a call, and the problem that the call has on a shared instance, if any.
///
/// `is_grpc` must be true only for gRPC over HTTP/2. Any other request with the path of a gRPC method
/// is a service invocation, and an API key may have no other right.
pub fn of(method: &str, path: &str, is_grpc: bool) -> (Affinity, Option<Problem>) {
    let segments: Vec<&str> = segments(path).collect();
    let is_special = |entry: &&Entry| entry.affinity != Affinity::Any || entry.problem.is_some();
    let entry = TABLE.iter().filter(is_special).find(|entry| {
        if is_grpc {
            entry.has_method(path)
        } else {
            entry.has_route(method, &segments)
        }
    });
    entry.map_or((Affinity::Any, None), |entry| {
        (entry.affinity, entry.problem)
    })
}

/// Returns true if the gRPC response to a call with [`Affinity::AllReplicas`] reports a failure in its
/// message. daprd responds to the cancellation of an unknown subscription with the status OK, and with
/// only field 2, which is the explanation (Dapr: `pkg/api/grpc/grpc.go`).
pub fn is_refusal(body: &[u8]) -> bool {
    let Some(([0, ..], mut message)) = body.split_first_chunk::<GRPC_PREFIX_BYTES>() else {
        return false;
    };
    decode_key(&mut message).is_ok_and(|(number, _)| number == 2)
}

fn segments(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter(|segment| !segment.is_empty())
}

// === impl Actor ===

impl Actor {
    /// Reads the actor from a path that starts with `/v1.0/actors/{type}/{id}`.
    pub fn in_path(path: &str) -> Option<Self> {
        let mut names = segments(path).skip(2).map(decoded);
        Some(Self {
            kind: names.next()?.into_owned(),
            id: names.next()?.into_owned(),
        })
    }

    /// Reads the actor from the start of a gRPC request, whose fields 1 and 2 are the type and the
    /// ID. Returns `None` if `body` ends before both fields, or if the message is compressed.
    pub fn in_message(body: &[u8]) -> Option<Self> {
        let ([0, ..], mut message) = body.split_first_chunk::<GRPC_PREFIX_BYTES>()? else {
            return None;
        };
        let mut actor = Self::default();
        while actor.kind.is_empty() || actor.id.is_empty() {
            let context = DecodeContext::default();
            let read = match decode_key(&mut message).ok()? {
                (1, wire_type) => string::merge(wire_type, &mut actor.kind, &mut message, context),
                (2, wire_type) => string::merge(wire_type, &mut actor.id, &mut message, context),
                (number, wire_type) => skip_field(wire_type, number, &mut message, context),
            };
            read.ok()?;
        }
        Some(actor)
    }

    /// Returns the actor's key in [`Actors`](crate::actors::Actors).
    pub fn key(&self) -> u64 {
        rendezvous::hash(&[&self.kind, &self.id])
    }

    /// Returns the path of daprd's API that calls a method of the actor.
    pub fn method_path(&self, method: &str) -> String {
        let [kind, id] = [&self.kind, &self.id].map(|name| utf8_percent_encode(name, RESERVED));
        format!("/v1.0/actors/{kind}/{id}/method/{method}")
    }
}
