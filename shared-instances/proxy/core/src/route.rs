//! Classifies requests by their method, path and headers.

use std::{borrow::Cow, net::IpAddr};

use http::HeaderMap;
use percent_encoding::percent_decode_str;

use crate::{
    actors::Turn,
    api::{table::TASK_HUB, target},
    hold_queue::CallKind,
    lanes::Lane,
    rendezvous,
    sources::{CALLBACK, SUBSCRIBE, Source, is_binding_query},
};

/// Header that daprd adds to each call in a chain of reentrant actor calls
/// (`pkg/actors/targets/app/lock/lock.go`).
const REENTRANCY: &str = "dapr-reentrancy-id";

/// Header that carries the API token, both to and from daprd (`pkg/security/consts/consts.go`).
pub const TOKEN: &str = "dapr-api-token";

/// Header that the proxy adds to service invocations. daprd forwards the header to the app. Without
/// this header, a call from an app to itself would look like an event.
pub const INVOKED: &str = "trilby-invoked";

/// Returns true if a request from daprd to the app is a service invocation and not an event.
fn is_invoked(headers: &HeaderMap) -> bool {
    headers.contains_key(target::CALLER_APP_ID) || headers.contains_key(INVOKED)
}

/// Returns true if a request from an app to daprd is a service invocation.
pub fn is_invocation(path: &str, headers: &HeaderMap) -> bool {
    path.contains("/invoke/")
        || path == GRPC_INVOKE
        || target::in_headers(headers).next().is_some()
        || target::in_path(&decoded(path)).is_some()
}

/// A call of a workflow worker to daprd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkerCall {
    /// Opens the stream of work items.
    ///
    /// A worker returns the result of each work item in a separate call. Only the daprd that sent the
    /// item accepts the result (`pkg/runtime/wfengine/backends/actors/actors.go`).
    Stream,
    /// Returns the result of a work item, or checks the connection before the stream opens.
    Unary,
}

/// Classifies a request from an app to daprd. Returns `None` if it is not a worker's.
pub fn worker_call(path: &str) -> Option<WorkerCall> {
    match path.strip_prefix(TASK_HUB)? {
        "GetWorkItems" => Some(WorkerCall::Stream),
        "Hello" | "CompleteActivityTask" | "CompleteWorkflowTask" | "CompleteOrchestratorTask" => {
            Some(WorkerCall::Unary)
        }
        _ => None,
    }
}

/// Returns true if a request from an app to daprd ends only after a worker has returned results.
pub fn waits_for_worker(path: &str) -> bool {
    let method = path.strip_prefix(TASK_HUB);
    matches!(
        method,
        Some("WaitForInstanceStart" | "WaitForInstanceCompletion")
    )
}

/// The kind of a request from daprd to the app.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AppCall<'a> {
    /// A health check of the app. The proxy responds to this request instead of forwarding it.
    Health,
    /// daprd reads the app's configuration, subscriptions or bindings.
    Startup(Route<'a>),
    /// daprd delivers a message, a job or the event of a binding.
    Event,
    /// daprd delivers an update of a configuration store, which belongs to the pod that has subscribed.
    ConfigurationUpdate,
    /// Another replica asks which replica hosts an actor. The proxy responds to this request instead of
    /// forwarding it.
    Locate,
    /// Any other request, such as a service invocation or an actor call.
    Other(Route<'a>),
}

/// The endpoints that can handle a request, and how long the request may wait for one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Route<'a> {
    /// Any endpoint.
    Any,
    /// Any endpoint. The request may wait longer, because daprd sends it only once after it starts.
    Once,
    /// An endpoint with a handler for the event, or a pod that is not ready if no endpoint is. A sidecar
    /// delivers events without regard to readiness, and a job is lost after a few failed deliveries.
    Event {
        /// The subscription or the binding that the event comes from.
        source: Option<Source>,
        /// The limit that the event's Component sets.
        lane: Option<Lane>,
    },
    /// The pod with this address, whether or not it is ready.
    Pod(IpAddr),
    /// The endpoint that hosts the actor.
    Actor(ActorCall<'a>),
}

/// An actor call over HTTP. gRPC apps do not receive such calls. They open a stream to daprd and
/// receive actor calls on that stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActorCall<'a> {
    /// The actor's type and ID as they appear in the request path: `{type}/{id}`.
    pub path: &'a str,
    /// The actor's key in [`Actors`](crate::actors::Actors).
    pub actor: u64,
    /// How the call relates to the actor's current turn.
    pub turn: Turn,
    /// True if the call delivers a reminder.
    pub is_reminder: bool,
}

/// Path at which daprd reads the actor types of an HTTP app.
pub const CONFIG: &str = "/dapr/config";
/// The actor method with which a replica finds the host of an actor.
pub const LOCATE: &str = "trilby-locate";
const CONFIGURATION: &str = "/configuration/";
/// gRPC method for app health checks (`dapr/proto/runtime/v1/appcallback.proto`).
pub const GRPC_HEALTH: &str = "/dapr.proto.runtime.v1.AppCallbackHealthCheck/HealthCheck";
const GRPC_ON_INVOKE: &str = "/dapr.proto.runtime.v1.AppCallback/OnInvoke";
const GRPC_SHUTDOWN: &str = "/dapr.proto.runtime.v1.Dapr/Shutdown";
const GRPC_INVOKE: &str = "/dapr.proto.runtime.v1.Dapr/InvokeService";
const SHUTDOWN: [&str; 2] = ["v1.0", "shutdown"];
const ACTORS: &str = "/actors/";
const METHOD: &str = "/method/";
const REMINDER: &str = "remind/";

/// Classifies a request from daprd to the app. `health` is the path of daprd's health checks. It is
/// set only if the proxy responds to these checks.
pub fn app_call<'a>(
    method: &str,
    path: &'a str,
    headers: &HeaderMap,
    health: Option<&str>,
) -> AppCall<'a> {
    // An invocation can have any method and path, so only its headers identify it.
    let is_invoked = is_invoked(headers);
    let route = match actor_call(method, path, headers.contains_key(REENTRANCY)) {
        Some(_)
            if path
                .rsplit_once(METHOD)
                .is_some_and(|(_, name)| name == LOCATE) =>
        {
            return AppCall::Locate;
        }
        Some(call) => Route::Actor(ActorCall {
            // An invocation must not escape the limits for waiting requests.
            is_reminder: call.is_reminder && !is_invoked,
            ..call
        }),
        None if !is_invoked && is_configuration_update(method, path) => {
            return AppCall::ConfigurationUpdate;
        }
        None if is_health_check(method, path, health) => return AppCall::Health,
        None if !is_invoked && is_sent_once(method, path) => Route::Once,
        None => Route::Any,
    };
    if is_invoked {
        AppCall::Other(route)
    } else if route == Route::Once || is_binding_query(method) {
        AppCall::Startup(route)
    } else if route == Route::Any && method == "POST" && path != GRPC_ON_INVOKE {
        AppCall::Event
    } else {
        AppCall::Other(route)
    }
}

fn is_health_check(method: &str, path: &str, health: Option<&str>) -> bool {
    health.is_some_and(|health| path == GRPC_HEALTH || (method == "GET" && path == health))
}

/// Returns true if a request from daprd to the app has the form of an update of a configuration store.
pub fn is_configuration_update(method: &str, path: &str) -> bool {
    let store_and_key = path.strip_prefix(CONFIGURATION);
    method == "POST" && store_and_key.is_some_and(|rest| rest.contains('/'))
}

fn is_sent_once(method: &str, path: &str) -> bool {
    precedes_all_work(method, path) || path.strip_prefix(CALLBACK) == Some("ListInputBindings")
}

/// Returns true if daprd takes no work until it has the response to this startup request. That does
/// not hold for its requests about bindings, which have a timeout and can follow the start of other
/// bindings.
pub fn precedes_all_work(method: &str, path: &str) -> bool {
    (method == "GET" && (path == CONFIG || path == SUBSCRIBE))
        || path.strip_prefix(CALLBACK) == Some("ListTopicSubscriptions")
}

/// Parses `PUT /actors/{type}/{id}/method/...`, or `DELETE /actors/{type}/{id}` for a deactivation
/// (`pkg/actors/targets/app/transport/http/http.go`). An ID may contain slashes.
fn actor_call<'a>(method: &str, path: &'a str, reentrant: bool) -> Option<ActorCall<'a>> {
    let rest = path.strip_prefix(ACTORS)?;
    // The type is split off first, because the ID itself may be `method`.
    let (kind, after_kind) = rest.split_once('/')?;
    let id_and_name = after_kind.split_once(METHOD);
    let (id, turn) = match (id_and_name, method) {
        (Some((id, _)), _) if reentrant => (id, Turn::Reentrant),
        (Some((id, _)), _) => (id, Turn::New),
        (None, "DELETE") => (after_kind, Turn::Deactivation),
        (None, _) => return None,
    };
    let path = &rest[..kind.len() + "/".len() + id.len()];
    let actor = rendezvous::hash(&[&decoded(kind), &decoded(id)]);
    (!kind.is_empty() && !id.is_empty()).then_some(ActorCall {
        path,
        actor,
        turn,
        is_reminder: id_and_name.is_some_and(|(_, name)| name.starts_with(REMINDER)),
    })
}

// === impl Route ===

impl Route<'_> {
    /// Returns the kind of the call, which determines how long it may wait for an endpoint.
    pub fn call_kind(&self) -> CallKind {
        match self {
            Self::Once => CallKind::Once,
            Self::Event { .. } => CallKind::Event,
            Self::Actor(call) if call.is_reminder => CallKind::Event,
            Self::Any | Self::Pod(_) | Self::Actor(_) => CallKind::Request,
        }
    }
}

// === impl ActorCall ===

impl ActorCall<'_> {
    /// Returns the actor's type.
    pub fn actor_type(&self) -> Cow<'_, str> {
        decoded(self.path.split('/').next().unwrap_or_default())
    }

    /// Returns the request path that deactivates the actor.
    pub fn deactivation(&self) -> String {
        format!("{ACTORS}{}", self.path)
    }
}

/// The kind of a request from an app to daprd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApiCall {
    /// An ordinary API call, which requires a token.
    Call,
    /// A shutdown request, which requires a token. If forwarded, the request would stop a daprd
    /// that other pods also use.
    Shutdown,
    /// A health check. As in daprd, it requires no token (`pkg/api/http/middlewares.go`).
    Health,
}

/// Classifies a request from an app to daprd.
pub fn api_call(method: &str, path: &str) -> ApiCall {
    let health = || {
        matches!(
            path.trim_matches('/'),
            "v1.0/healthz" | "v1.0/healthz/outbound"
        )
    };
    if method == "POST"
        && (path == GRPC_SHUTDOWN || any_reading(path, |segments| segments == SHUTDOWN))
    {
        ApiCall::Shutdown
    } else if method == "GET" && health() {
        ApiCall::Health
    } else {
        ApiCall::Call
    }
}

/// Returns true if a call to the app counts toward `dapr.io/app-max-concurrency`. Over gRPC, daprd
/// limits only invocations and jobs (Dapr: `pkg/channel/grpc/grpc_channel.go`).
pub fn is_limited(path: &str, is_grpc: bool) -> bool {
    let is_job = || path.starts_with("/dapr.proto.runtime.v1.") && path.contains("/OnJobEvent");
    !is_grpc || path == GRPC_ON_INVOKE || is_job()
}

/// Returns true if `matches` accepts the segments of `path` in any form in which daprd may route it.
///
/// daprd resolves dot segments before it decodes the path, so `%2F` does not separate segments. If
/// the path has a character that should have been encoded, daprd decodes it first (Dapr:
/// `pkg/api/http/middlewares.go`; Go: `URL.EscapedPath`).
fn any_reading(path: &str, matches: impl Fn(&[&str]) -> bool) -> bool {
    let segments = resolved(path);
    if !path.contains('%') {
        return matches(&segments);
    }
    let decoded_last: Vec<_> = segments.into_iter().map(decoded).collect();
    let decoded_last: Vec<&str> = decoded_last.iter().map(AsRef::as_ref).collect();
    matches(&decoded_last) || matches(&resolved(&decoded(path)))
}

pub(crate) fn decoded(text: &str) -> Cow<'_, str> {
    percent_decode_str(text).decode_utf8_lossy()
}

/// Returns the segments of a path, after removing empty segments and resolving dot segments.
fn resolved(path: &str) -> Vec<&str> {
    let mut segments = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => drop(segments.pop()),
            name => segments.push(name),
        }
    }
    segments
}
