//! Locates Kubernetes timestamp fields in API server responses.

/// The name suffixes of all `Time` and `MicroTime` fields in `k8s-openapi` and in Trilby's CRDs.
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

/// Identifies which part of a Kubernetes object contains a JSON value. The items of an array have
/// the same scope as the array.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    /// An object, a template of an object, a list or a watch event.
    Object,
    /// An `ObjectMeta`, or an entry of its `managedFields`.
    Metadata,
    /// A spec, or one of its nested fields if that field can contain a template or a timestamp.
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
    /// Returns the scope of the field `name`. `self` is the scope of the JSON object that contains
    /// the field.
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
