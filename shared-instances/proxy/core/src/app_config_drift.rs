//! Detects that the app's configuration differs from the one that daprd read at startup.
//!
//! daprd reads routes, subscriptions and actor types only once. daprd must restart when all ready
//! endpoints return the same new responses, for example after a rollout of the app. While the
//! endpoints disagree during a rollout, daprd is not restarted. A restart at that time could read
//! either the old or the new configuration.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::Hasher,
};

use fnv::FnvHasher;
use serde_json::Value;

use crate::{endpoint::Destination, sources};

/// Suffix of a revision whose configuration came from a connected client. A replica that starts
/// with such a revision waits for the client. Otherwise, its daprd would read the configuration of
/// the app's pods, and the client would cause another restart.
const FROM_CLIENT: &str = "-client";

/// Maximum depth to which a protobuf message is sorted. The limit protects the stack, because the
/// message may come from a client outside the cluster.
const MAX_DEPTH: usize = 8;

/// The JSON field with the routing rules of a subscription. daprd uses the first rule that matches,
/// so their order counts (Dapr: `pkg/runtime/pubsub/subscriptions.go`).
const RULES: &str = "rules";
/// The field numbers of `subscriptions.routes` in a `ListTopicSubscriptionsResponse`. That message
/// has the routing rules (Dapr: `dapr/proto/runtime/v1/appcallback.proto`).
const ROUTES: [u64; 2] = [1, 5];

/// A configuration that differs from the one that daprd read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Drift {
    digest: Digest,
    is_from_client: bool,
}

/// Digest of a response. Equivalent responses have the same digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Digest(u64);

/// The app's responses to configuration requests, keyed by request. Holds both the responses that
/// daprd read at startup and each endpoint's current responses.
#[derive(Debug)]
pub struct AppConfigDrift<R> {
    daprd: BTreeMap<R, Digest>,
    endpoints: BTreeMap<Destination, BTreeMap<R, Digest>>,
}

/// Returns true if a replica that starts with this revision must wait for a client.
pub fn expects_client(revision: &str) -> bool {
    revision.ends_with(FROM_CLIENT)
}

/// Returns the endpoints whose configuration daprd should have. These are the ready pods, or the
/// ready clients if no pod is ready.
pub fn deciding(mut ready: Vec<Destination>) -> Vec<Destination> {
    if !ready.iter().copied().all(Destination::is_tunnel) {
        ready.retain(|endpoint| !endpoint.is_tunnel());
    }
    ready
}

// === impl Drift ===

impl Drift {
    /// Derives the next revision of the app's configuration from the previous revision, `before`.
    /// All replicas compute the same value.
    pub fn next_revision(self, before: &str) -> String {
        let Digest(next) = Digest::of(&[before.as_bytes(), &self.digest.0.to_be_bytes()]);
        let suffix = if self.is_from_client { FROM_CLIENT } else { "" };
        format!("{next:016x}{suffix}")
    }
}

// === impl Digest ===

impl Digest {
    /// Stands for the response to a request that failed. It differs from every real response.
    pub const UNANSWERED: Self = Self(0);

    /// Computes the digest of an HTTP response. The order of JSON arrays is ignored, except that
    /// of routing rules.
    pub fn of_http(status: u16, body: &[u8]) -> Self {
        let ordered = serde_json::from_slice(body).map(|value| ordered(value, false));
        let text = ordered.map_or_else(|_| body.to_vec(), |value| value.to_string().into_bytes());
        Self::of(&[&status.to_be_bytes(), &text])
    }

    /// Computes the digest of a response to a query about an input binding. daprd reads only whether
    /// the status accepts the binding.
    pub fn of_binding_query(status: u16) -> Self {
        Self::of(&[&[sources::accepts_binding(status).into()]])
    }

    /// Computes the digest of a gRPC response. `status` is `None` if the call succeeded.
    pub fn of_grpc(status: Option<&[u8]>, message: &[u8]) -> Self {
        let message = fields(message, &[]).unwrap_or_else(|| message.to_vec());
        Self::of(&[status.unwrap_or_default(), &message])
    }

    /// Computes the digest of a sequence of byte strings.
    fn of(parts: &[&[u8]]) -> Self {
        let mut hasher = FnvHasher::default();
        for part in parts {
            hasher.write_usize(part.len());
            hasher.write(part);
        }
        Self(hasher.finish())
    }
}

// === impl AppConfigDrift ===

impl<R> Default for AppConfigDrift<R> {
    fn default() -> Self {
        Self {
            daprd: BTreeMap::new(),
            endpoints: BTreeMap::new(),
        }
    }
}

impl<R: Clone + Ord> AppConfigDrift<R> {
    /// Records the response that daprd received.
    pub fn record_daprd(&mut self, request: R, response: Digest) {
        self.daprd.insert(request, response);
    }

    /// Forgets the response that an earlier daprd received, because a new daprd is waiting for its
    /// own.
    pub fn forget_daprd(&mut self, request: &R) {
        self.daprd.remove(request);
    }

    /// Records the current response of an endpoint.
    pub fn record_endpoint(&mut self, endpoint: Destination, request: R, response: Digest) {
        self.endpoints
            .entry(endpoint)
            .or_default()
            .insert(request, response);
    }

    /// Ignores this endpoint's response to this request, by treating it as equal to the response
    /// that daprd received.
    pub fn ignore(&mut self, endpoint: Destination, request: R) {
        if let Some(response) = self.daprd.get(&request).copied() {
            self.record_endpoint(endpoint, request, response);
        }
    }

    /// Returns each (endpoint, request) pair that has no recorded response yet. Discards the
    /// responses of endpoints that are not in `ready`.
    pub fn missing(&mut self, ready: &[Destination]) -> Vec<(Destination, R)> {
        self.endpoints
            .retain(|endpoint, _| ready.contains(endpoint));
        let is_missing = |endpoint: &Destination, request: &R| {
            let responses = self.endpoints.get(endpoint);
            responses.is_none_or(|responses| !responses.contains_key(request))
        };
        let pairs = ready.iter().flat_map(|endpoint| {
            let requests = self.daprd.keys();
            requests.map(|request| (*endpoint, request.clone()))
        });
        pairs
            .filter(|(endpoint, request)| is_missing(endpoint, request))
            .collect()
    }

    /// Returns the app's new configuration. Returns `None` if the ready endpoints
    /// return different responses, or if they all return what daprd read at startup.
    pub fn drift(&self, ready: &[Destination]) -> Option<Drift> {
        let mut all = Vec::with_capacity(self.daprd.len() * 8);
        let mut differs = false;
        for (request, read) in &self.daprd {
            let current = ready
                .iter()
                .map(|endpoint| self.endpoints.get(endpoint)?.get(request));
            let current: Option<BTreeSet<&Digest>> = current.collect();
            let current = current.filter(|responses| responses.len() == 1)?;
            for Digest(response) in &current {
                all.extend(response.to_be_bytes());
            }
            differs |= !current.contains(read);
        }
        differs.then(|| Drift {
            digest: Digest::of(&[&all]),
            is_from_client: ready.iter().copied().any(Destination::is_tunnel),
        })
    }
}

/// Sorts the arrays in a JSON value, recursively. `is_rules` is true for a list of routing rules.
fn ordered(value: Value, is_rules: bool) -> Value {
    match value {
        Value::Array(items) => {
            let mut items: Vec<_> = items.into_iter().map(|item| ordered(item, false)).collect();
            if !is_rules {
                items.sort_by_cached_key(Value::to_string);
            }
            items.into()
        }
        Value::Object(fields) => {
            let fields = fields.into_iter().map(|(key, value)| {
                // Go matches the names of JSON fields without regard to case.
                let value = ordered(value, key.eq_ignore_ascii_case(RULES));
                (key, value)
            });
            Value::Object(fields.collect())
        }
        other => other,
    }
}

/// Returns the fields of a protobuf message in a canonical order, because map entries can be
/// encoded in any order. Returns `None` if `bytes` is not a protobuf message. `path` has the
/// numbers of the fields that contain the message.
///
/// A string or bytes field that happens to parse as a message is sorted too. The result is still
/// deterministic.
fn fields(mut bytes: &[u8], path: &[u64]) -> Option<Vec<u8>> {
    let mut all = Vec::new();
    while !bytes.is_empty() {
        let (tag, rest) = varint(bytes)?;
        let (content, rest) = match tag & 7 {
            0 => {
                let (_, after) = varint(rest)?;
                rest.split_at_checked(rest.len() - after.len())?
            }
            1 => rest.split_at_checked(8)?,
            2 => {
                let (length, rest) = varint(rest)?;
                rest.split_at_checked(usize::try_from(length).ok()?)?
            }
            5 => rest.split_at_checked(4)?,
            _ => return None,
        };
        let inner = (tag & 7 == 2 && path.len() < MAX_DEPTH)
            .then(|| fields(content, &[path, &[tag >> 3]].concat()))
            .flatten();
        let mut field = tag.to_be_bytes().to_vec();
        field.extend(inner.unwrap_or_else(|| content.to_vec()));
        all.push((tag, field));
        bytes = rest;
    }
    if path == ROUTES {
        // This sort is stable, so the rules keep their order.
        all.sort_by_key(|(tag, _)| *tag);
    } else {
        all.sort();
    }
    let sized = all.into_iter().flat_map(|(_, field)| {
        let size = field.len().to_be_bytes();
        size.into_iter().chain(field)
    });
    Some(sized.collect())
}

fn varint(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let length = bytes.iter().position(|byte| byte & 0x80 == 0)? + 1;
    let (number, rest) = bytes.split_at_checked(length)?;
    let digits = number.iter().rev().map(|byte| u64::from(byte & 0x7f));
    (length <= 10).then(|| (digits.fold(0, |sum, digit| sum << 7 | digit), rest))
}
