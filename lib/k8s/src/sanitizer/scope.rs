//! Locates the timestamp fields of Kubernetes in a response of the API server.

/// The name suffixes of all `Time` and `MicroTime` fields in `k8s-openapi` and in our CRDs.
const TIME_SUFFIXES: [&[u8]; 8] = [
    b"Time",
    b"Timestamp",
    b"At",
    b"Since",
    b"time",
    b"timeAdded",
    b"notAfter",
    b"notBefore",
];

/// The part of a Kubernetes object that a JSON value belongs to. The items of an array have the
/// scope of the array.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    /// An object, a template of an object, a list or a watch event.
    Object,
    /// An `ObjectMeta`, or an entry of its `managedFields`.
    Metadata,
    /// A spec, or a part of it that leads to a template or a timestamp.
    Spec,
    /// A status, or any part of it.
    Status,
    /// A timestamp, or a map of timestamps.
    Time,
    /// User data, or any other value that contains no timestamp field.
    Opaque,
}

// === impl Scope ===

impl Scope {
    /// Returns the scope of the field `name` of a JSON object in this scope.
    pub(super) fn field(self, name: &[u8]) -> Self {
        match (self, name) {
            (Self::Opaque, _) => Self::Opaque,
            (Self::Object, b"items" | b"object" | b"template")
            | (
                Self::Spec,
                b"template" | b"jobTemplate" | b"volumeClaimTemplate" | b"volumeClaimTemplates",
            ) => Self::Object,
            (Self::Object, b"metadata") | (Self::Metadata, b"managedFields") => Self::Metadata,
            (Self::Object, b"spec") | (Self::Spec, b"volumes" | b"ephemeral" | b"taints") => {
                Self::Spec
            }
            (Self::Time, _) | (Self::Status, b"disruptedPods") => Self::Time,
            _ if TIME_SUFFIXES.iter().any(|suffix| name.ends_with(suffix)) => Self::Time,
            (Self::Object, b"status" | b"series") | (Self::Status, _) => Self::Status,
            _ => Self::Opaque,
        }
    }
}
