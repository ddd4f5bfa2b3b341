//! Assigns a request to a building block of Dapr, for the `api` label of the usage metrics.

/// Each label value, with the first segments of its HTTP paths and the words in the names of its
/// gRPC methods. The first match applies, so `GetActorState` belongs to `actors`.
const BLOCKS: [(&str, &[&str], &[&str]); 13] = [
    ("actors", &["actors"], &["Actor"]),
    ("bindings", &["bindings"], &["Binding"]),
    ("configuration", &["configuration"], &["Configuration"]),
    ("conversation", &["conversation"], &["Converse"]),
    ("crypto", &["crypto", "subtlecrypto"], &["crypt", "Subtle"]),
    ("invoke", &["invoke"], &["InvokeService"]),
    ("jobs", &["jobs"], &["Job"]),
    ("lock", &["lock", "unlock"], &["Lock", "Unlock"]),
    ("metadata", &["metadata", "healthz"], &["Metadata"]),
    ("pubsub", &["publish"], &["Publish", "Topic"]),
    ("secrets", &["secrets"], &["Secret"]),
    ("state", &["state"], &["State"]),
    ("workflows", &["workflows"], &["Workflow"]),
];

/// Label value of a request that opens a tunnel.
pub const CONNECT: &str = "connect";
/// Label value of a path that is not part of Dapr's API. daprd treats such a request as a service
/// invocation.
const FALLBACK: &str = "invoke";

/// Returns every label value.
pub fn all() -> impl Iterator<Item = &'static str> {
    BLOCKS.iter().map(|(label, ..)| *label).chain([CONNECT])
}

/// Returns the label value for the path of an HTTP or gRPC request.
pub fn of(path: &str) -> &'static str {
    let mut segments = path.split('/').filter(|segment| !segment.is_empty());
    let found = match (segments.next(), segments.next()) {
        (Some("TaskHubSidecarService"), _) => return "workflows",
        (Some("dapr.proto.runtime.v1.Dapr"), Some(method)) => BLOCKS
            .iter()
            .find(|(_, _, words)| words.iter().any(|word| method.contains(word))),
        (Some(version), Some(segment)) if version.starts_with("v1.0") => BLOCKS
            .iter()
            .find(|(_, segments, _)| segments.contains(&segment)),
        _ => None,
    };
    found.map_or(FALLBACK, |(label, ..)| label)
}
