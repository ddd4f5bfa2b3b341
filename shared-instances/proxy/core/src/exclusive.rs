//! Recognizes events of exclusive bindings.
//!
//! An exclusive binding is an input binding that sends a copy of each event to every replica. Only
//! one replica should deliver the event to the app.

use std::collections::BTreeMap;

/// Annotation on a shared instance's Lease that lists the exclusive bindings. Its value is a JSON
/// object that maps each binding's name to its route.
pub const EXCLUSIVE: &str = "trilby.dev/exclusive-bindings";

/// gRPC method that delivers binding events (`dapr/proto/runtime/v1/appcallback.proto`).
const ON_BINDING_EVENT: &str = "/dapr.proto.runtime.v1.AppCallback/OnBindingEvent";

/// Returns true if a gRPC call is a binding event. The binding's name is in the request message.
pub fn is_grpc_event(path: &str) -> bool {
    path == ON_BINDING_EVENT
}

/// The exclusive bindings of an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bindings {
    routes: BTreeMap<String, String>,
}

/// The result of reading the binding's name from the start of a gRPC message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BindingName<'a> {
    /// More bytes are needed.
    Incomplete,
    /// The event belongs to the binding with this name.
    Known(&'a str),
    /// The message is not in the format that daprd sends.
    Invalid,
}

// === impl Bindings ===

impl Bindings {
    /// Creates the set from a map of binding names to routes.
    pub fn new(routes: BTreeMap<String, String>) -> Self {
        Self { routes }
    }

    /// Returns true if there are no exclusive bindings.
    pub fn is_empty(&self) -> bool {
        self.routes.is_empty()
    }

    /// Returns true if the binding with this name is exclusive.
    pub fn has(&self, name: &str) -> bool {
        self.routes.contains_key(name)
    }

    /// Returns true if an HTTP request matches the route of an exclusive binding. A service
    /// invocation can use the same route, so the caller must first check that the request is not an
    /// invocation.
    pub fn has_route(&self, method: &str, path: &str) -> bool {
        let route = path.trim_matches('/');
        method == "POST"
            && self
                .routes
                .values()
                .any(|candidate| candidate.trim_matches('/') == route)
    }
}

// === impl BindingName ===

impl<'a> BindingName<'a> {
    /// Maximum length of a Kubernetes object name, and therefore of a binding name, in bytes.
    const MAX_LEN: usize = 253;

    /// Reads the binding's name, which is field 1 of `BindingEventRequest`. That field directly
    /// follows the five-byte gRPC message prefix.
    pub fn read(bytes: &'a [u8]) -> Self {
        let (Some(compressed), Some(message)) = (bytes.first(), bytes.get(5..)) else {
            return Self::Incomplete;
        };
        if *compressed != 0 {
            return Self::Invalid;
        }
        match message {
            [0x0a, low, rest @ ..] if low & 0x80 == 0 => Self::name(usize::from(*low), rest),
            [0x0a, low, high, rest @ ..] if high & 0x80 == 0 => {
                let length = usize::from(low & 0x7f) | usize::from(*high) << 7;
                Self::name(length, rest)
            }
            [] | [0x0a] | [0x0a, _] => Self::Incomplete,
            _ => Self::Invalid,
        }
    }

    fn name(length: usize, rest: &'a [u8]) -> Self {
        if length > Self::MAX_LEN {
            return Self::Invalid;
        }
        let name = rest.get(..length).map(std::str::from_utf8);
        match name {
            None => Self::Incomplete,
            Some(Ok(name)) => Self::Known(name),
            Some(Err(_)) => Self::Invalid,
        }
    }
}
