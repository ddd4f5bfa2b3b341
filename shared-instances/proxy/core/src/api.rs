//! Classifies a request with an API key. The result does not depend on the key.
//!
//! The proxy and daprd must agree on the meaning of a request. A request is therefore refused if the
//! [`table`] lacks it, or if daprd could read it in another way.

pub(crate) mod message;
mod operation;
mod path;
mod refusal;
pub mod table;
pub(crate) mod target;

use std::borrow::Cow;

use http::{HeaderMap, Method, Uri, header::CONTENT_TYPE};
use percent_encoding::percent_decode_str;
use trilby_crds::api_key::BuildingBlock;

pub use message::{GRPC_PREFIX_BYTES, message_length};
pub use operation::{Invocation, Operation};
pub use path::AppPath;
pub use refusal::Refusal;
use table::{Entry, INVOCATION, Rule};
pub use target::Target;

/// Values of the `api` metric label for calls that belong to no building block.
const TUNNEL_LABEL: &str = "connect";
const OTHER_LABEL: &str = "other";

/// Prefixes of the gRPC services that a sidecar may serve itself, instead of its app.
const SIDECAR_SERVICES: [&str; 3] = ["dapr.proto.", "durabletask.", "taskhub"];

/// The only query parameter of the workflow routes (Dapr: `pkg/api/http/workflow.go`).
const WORKFLOW_PARAMETER: &str = "instanceID=";

/// The kind of a request with an API key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Call {
    /// A request that opens a tunnel.
    Tunnel,
    /// A call whose path and headers show what it does.
    Operation(Option<BuildingBlock>, Operation),
    /// A gRPC call whose first message shows what it does. [`Rule::read`] reads that message.
    Message(Option<BuildingBlock>, Rule),
    /// A request that no key may send.
    Refused(Refusal),
}

// === impl Call ===

impl Call {
    /// Classifies a request for daprd's HTTP API.
    pub fn of_http(method: &Method, uri: &Uri, headers: &HeaderMap) -> Self {
        http_call(method, uri, headers).unwrap_or_else(Self::Refused)
    }

    /// Classifies a request for daprd's gRPC API.
    pub fn of_grpc(uri: &Uri, headers: &HeaderMap) -> Self {
        grpc_call(uri, headers).unwrap_or_else(Self::Refused)
    }

    /// Returns the value of the `api` label of the usage metrics.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Tunnel => TUNNEL_LABEL,
            Self::Operation(block, _) | Self::Message(block, _) => {
                block.map_or(OTHER_LABEL, BuildingBlock::as_str)
            }
            Self::Refused(_) => OTHER_LABEL,
        }
    }

    /// Returns every value that [`Self::label`] can return.
    pub fn labels() -> impl Iterator<Item = &'static str> {
        let blocks = BuildingBlock::ALL.map(BuildingBlock::as_str);
        blocks.into_iter().chain([TUNNEL_LABEL, OTHER_LABEL])
    }

    /// Removes the headers that could change the meaning of the call, or forge its caller.
    ///
    /// daprd treats a request as an invocation if it has no route for it, which includes the routes
    /// that a Configuration denies. Only invocations therefore keep a target.
    pub fn sanitize(&self, headers: &mut HeaderMap) {
        target::remove_forged(headers);
        if !matches!(self, Self::Operation(_, Operation::Invoke(_))) {
            target::remove_targets(headers);
        }
    }
}

fn http_call(method: &Method, uri: &Uri, headers: &HeaderMap) -> Result<Call, Refusal> {
    let decoded = segments(uri.path())?;
    let segments: Vec<&str> = decoded.iter().map(AsRef::as_ref).collect();
    let is_daprd_path = segments.first().is_some_and(|first| is_api_version(first));
    let entry = if is_daprd_path {
        Entry::of_route(method.as_str(), &segments).ok_or(Refusal::Unknown)?
    } else {
        &INVOCATION
    };
    let operation = match (entry.rule, &segments[..]) {
        (Rule::Allowed, _) => Operation::Plain,
        (Rule::Needs(permission), _) => Operation::Privileged(permission),
        (Rule::Refused(reason), _) => return Err(Refusal::Forbidden(reason)),
        (Rule::Invocation, _) => invocation(uri.path(), headers)?,
        (Rule::SecretStore, [_, _, store, ..]) => Operation::secret_store(store),
        (Rule::ActorCall, [_, _, actor_type, id, _, method]) => {
            Operation::actor_call(actor_type, id, method)?
        }
        (Rule::HostedActor, [_, _, actor_type, ..]) => {
            Operation::UseActorType((*actor_type).to_owned())
        }
        (Rule::Delivery, _) => Operation::Receive,
        (Rule::Workflow { .. }, _) if has_known_parameters(uri) => Operation::Plain,
        (Rule::Workflow { .. }, _) => return Err(Refusal::UnknownField),
        _ => return Err(Refusal::Unknown),
    };
    Ok(Call::Operation(entry.block, operation))
}

fn grpc_call(uri: &Uri, headers: &HeaderMap) -> Result<Call, Refusal> {
    // gRPC has no query, so daprd would read it as a part of the method's name.
    if uri
        .path_and_query()
        .is_none_or(|path| path.as_str().contains('?'))
    {
        return Err(Refusal::Unknown);
    }
    let Some(entry) = Entry::of_method(uri.path()) else {
        return proxied_call(uri.path(), headers);
    };
    match entry.rule {
        Rule::Allowed => Ok(Call::Operation(entry.block, Operation::Plain)),
        Rule::Needs(permission) => Ok(Call::Operation(
            entry.block,
            Operation::Privileged(permission),
        )),
        Rule::Refused(reason) => Err(Refusal::Forbidden(reason)),
        rule if is_protobuf(headers) => Ok(Call::Message(entry.block, rule)),
        _ => Err(Refusal::Unreadable),
    }
}

/// daprd sends a call of an unknown method to the internal port of the target's sidecar. That sidecar
/// passes it to its app, unless it serves the method itself (Dapr: `pkg/messaging/grpc_proxy.go`).
fn proxied_call(path: &str, headers: &HeaderMap) -> Result<Call, Refusal> {
    let is_name = |name: &str| {
        name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
            && name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
    };
    let names = path.strip_prefix('/').and_then(|path| path.split_once('/'));
    let (service, _) = names
        .filter(|(service, method)| is_name(service) && is_name(method))
        .ok_or(Refusal::Unknown)?;
    let service = service.to_ascii_lowercase();
    if SIDECAR_SERVICES
        .iter()
        .any(|prefix| service.starts_with(prefix))
    {
        return Err(Refusal::Unknown);
    }
    Ok(Call::Operation(
        INVOCATION.block,
        invocation(path, headers)?,
    ))
}

fn invocation(path: &str, headers: &HeaderMap) -> Result<Operation, Refusal> {
    let path = percent_decode_str(path).decode_utf8_lossy();
    let in_headers = target::in_headers(headers).map(|target| Invocation::parse(&target, &path));
    let in_path = target::in_path(&path).map(|(target, method)| Invocation::parse(target, method));
    let targets = in_headers.chain(in_path).collect::<Result<Vec<_>, _>>()?;
    if targets.is_empty() {
        return Err(Refusal::Unknown);
    }
    Ok(Operation::Invoke(targets))
}

/// Returns the decoded segments of a path.
///
/// daprd resolves dot segments. It splits the path at `%2F` too if the path has a character that
/// should have been encoded (Dapr: `pkg/api/http/middlewares.go`; Go: `URL.EscapedPath`).
fn segments(path: &str) -> Result<Vec<Cow<'_, str>>, Refusal> {
    let is_encoded =
        |byte: u8| byte.is_ascii_alphanumeric() || b"-_.~!$&'()*+,;=:@[]%/".contains(&byte);
    let segments = path.split('/').filter(|segment| !segment.is_empty());
    let segments: Vec<_> = segments
        .map(|segment| percent_decode_str(segment).decode_utf8_lossy())
        .collect();
    let has_dots = segments
        .iter()
        .any(|segment| matches!(&**segment, "." | ".."));
    let has_encoded_slash = path.contains("%2F") || path.contains("%2f");
    if has_dots || (has_encoded_slash && !path.bytes().all(is_encoded)) {
        return Err(Refusal::AmbiguousPath);
    }
    Ok(segments)
}

/// Returns true for a segment such as `v1.0-alpha1`, under which a later daprd may add routes.
fn is_api_version(segment: &str) -> bool {
    matches!(
        segment.as_bytes(),
        [b'v', b'0'..=b'9', b'.', b'0'..=b'9', ..]
    )
}

fn has_known_parameters(uri: &Uri) -> bool {
    let mut parameters = uri.query().unwrap_or_default().split(['&', ';']);
    parameters.all(|parameter| parameter.is_empty() || parameter.starts_with(WORKFLOW_PARAMETER))
}

/// Returns true if daprd decodes the request as Protobuf. Other content types select other codecs.
fn is_protobuf(headers: &HeaderMap) -> bool {
    let mut types = headers.get_all(CONTENT_TYPE).iter();
    types.all(|kind| kind == "application/grpc" || kind == "application/grpc+proto")
}
