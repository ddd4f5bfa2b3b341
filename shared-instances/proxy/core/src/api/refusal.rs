//! The reasons for refusing a request regardless of its API key.

/// The reason why no key may send a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The table refuses the call.
    #[error("no API key may make this call, because it {0}")]
    Forbidden(&'static str),
    /// The table lacks the call, and it is not an invocation.
    #[error(
        "no API key may make this call, because it is not in Dapr 1.18's API and is not an invocation; to invoke an app, use /v1.0/invoke/<app ID>/method/<path>"
    )]
    Unknown,
    /// A workflow request has a field or a parameter that the table lacks.
    #[error(
        "with an API key, a workflow request may have only the fields and parameters that SDKs send to Dapr 1.18"
    )]
    UnknownField,
    /// daprd could split the path differently.
    #[error(
        "with an API key, a path must have no dot segments, and must be percent-encoded if it contains %2F"
    )]
    AmbiguousPath,
    /// The path is one on which daprd calls an app.
    #[error(
        "no API key may invoke a path below /dapr/, /actors/, /job/ or /configuration/<store>/, because daprd delivers calls there"
    )]
    DaprdRoute,
    /// The target is neither an app nor a URL.
    #[error(
        "the target must be an app ID, <app ID>.<namespace>, or a URL that starts with http:// or https://"
    )]
    InvalidTarget,
    /// The proxy cannot read the request's message.
    #[error("with an API key, this method takes an uncompressed Protobuf message")]
    Unreadable,
}
