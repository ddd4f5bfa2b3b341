//! The metrics of daprd that describe calls, and the meaning of their labels (Dapr:
//! `pkg/diagnostics`).
//!
//! The service invocation metrics count only calls that received a response. A call that fails at
//! the name lookup or at the connection appears only in the metrics of daprd's API server.

use std::collections::BTreeMap;

use smol_str::{SmolStr, format_smolstr};

use crate::{CallKind, Peer};

pub(crate) type Labels<'a> = BTreeMap<&'a str, &'a str>;

/// One of the values that are counted for each peer.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Field {
    Succeeded,
    Failed,
    /// Invocations that daprd's API answered with an error. Those that reached their target are
    /// also counted as `Failed`.
    FailedAtApi,
    Timed,
    Millis,
}

/// Labels that determine the kind and the outcome of a call. A query derives `route` from `path`.
pub(crate) const OUTCOME_LABELS: &str =
    "status,success,process_status,route,grpc_server_method,grpc_server_status";
/// Labels that only name the peer of a call.
pub(crate) const PEER_LABELS: &str = "src_app_id,component,topic,workflow_name";

/// Maximum length of each part of a peer's name, in bytes.
const MAX_NAME: usize = 100;
const INVOKE_SERVICE: &str = "/dapr.proto.runtime.v1.Dapr/InvokeService";
const INVOKE_ACTOR: &str = "/dapr.proto.runtime.v1.Dapr/InvokeActor";
const ACTOR_STATE_METHODS: [&str; 2] = [
    "/dapr.proto.runtime.v1.Dapr/GetActorState",
    "/dapr.proto.runtime.v1.Dapr/ExecuteActorStateTransaction",
];
/// Name of the peer for the state of actors. The metrics of Components omit these operations, and
/// the metrics of the API servers do not name the Component.
const ACTOR_STATE: &str = "actor state store";
/// Numbers and names of the gRPC codes that indicate a fault of the server rather than of the
/// client.
const GRPC_FAULTS: [(&str, &str); 6] = [
    ("2", "Unknown"),
    ("4", "DeadlineExceeded"),
    ("12", "Unimplemented"),
    ("13", "Internal"),
    ("14", "Unavailable"),
    ("15", "DataLoss"),
];

/// A counter of calls, and the histogram of their durations.
pub(crate) struct Family {
    pub(crate) counter: &'static str,
    pub(crate) histogram: Option<&'static str>,
    source: Source,
}

#[derive(Clone, Copy)]
enum Source {
    /// Each series counts calls of this kind.
    Only(CallKind),
    HttpServer,
    HttpClient,
    GrpcServer,
}

macro_rules! component {
    ($name:literal, $kind:ident) => {
        Family {
            counter: concat!("dapr_component_", $name, "_count"),
            histogram: Some(concat!("dapr_component_", $name, "_latencies")),
            source: Source::Only(CallKind::$kind),
        }
    };
}

pub(crate) const FAMILIES: [Family; 17] = [
    Family {
        counter: "dapr_runtime_service_invocation_res_recv_total",
        histogram: Some("dapr_runtime_service_invocation_res_recv_latency_ms"),
        source: Source::Only(CallKind::Invoke),
    },
    Family {
        counter: "dapr_runtime_service_invocation_res_sent_total",
        histogram: None,
        source: Source::Only(CallKind::Serve),
    },
    Family {
        counter: "dapr_http_server_request_count",
        histogram: Some("dapr_http_server_latency"),
        source: Source::HttpServer,
    },
    Family {
        counter: "dapr_http_client_completed_count",
        histogram: Some("dapr_http_client_roundtrip_latency"),
        source: Source::HttpClient,
    },
    Family {
        counter: "dapr_grpc_io_server_completed_rpcs",
        histogram: Some("dapr_grpc_io_server_server_latency"),
        source: Source::GrpcServer,
    },
    Family {
        counter: "dapr_runtime_workflow_execution_count",
        histogram: Some("dapr_runtime_workflow_execution_latency"),
        source: Source::Only(CallKind::RunWorkflow),
    },
    component!("pubsub_egress", Publish),
    component!("pubsub_ingress", Deliver),
    component!("pubsub_egress_bulk", Publish),
    // daprd counts the outcomes of bulk deliveries only here, once for each outcome of a batch.
    Family {
        counter: "dapr_component_pubsub_ingress_bulk_event_count",
        histogram: None,
        source: Source::Only(CallKind::Deliver),
    },
    component!("input_binding", ReceiveBinding),
    component!("output_binding", UseComponent),
    component!("state", UseComponent),
    component!("configuration", UseComponent),
    component!("secret", UseComponent),
    component!("conversation", UseComponent),
    component!("crypto", UseComponent),
];

/// Returns the peer and the field that a sample adds to, or `None` if the sample is not about
/// calls.
pub(crate) fn classify(name: &str, labels: &Labels<'_>) -> Option<(Peer, Field)> {
    FAMILIES.iter().find_map(|family| {
        if name == family.counter {
            return family.count(labels);
        }
        let field = match name.strip_prefix(family.histogram?)? {
            "_count" => Field::Timed,
            "_sum" => Field::Millis,
            _ => return None,
        };
        Some((family.peer(labels)?, field))
    })
}

// === impl Family ===

impl Family {
    /// Returns label matchers that select at least the series that [`classify`] uses. The other
    /// series of the API servers can be numerous, because their labels contain request paths.
    pub(crate) fn matchers(&self, is_counter: bool) -> &'static [&'static str] {
        const ACTORS: &str = r#"path=~"/?(v1.0/)?actors/.*""#;
        const GRPC_ACTORS: &str = r#"grpc_server_method=~".*Dapr/.*Actor.*""#;
        match self.source {
            Source::Only(_) => &[""],
            Source::HttpServer if is_counter => &[ACTORS, r#"status=~"5..""#],
            Source::HttpServer | Source::HttpClient => &[ACTORS],
            Source::GrpcServer if is_counter => &[GRPC_ACTORS, r#"grpc_server_status!="OK""#],
            Source::GrpcServer => &[GRPC_ACTORS],
        }
    }

    /// Returns true if the metrics have the label `path`.
    pub(crate) fn has_paths(&self) -> bool {
        matches!(self.source, Source::HttpServer | Source::HttpClient)
    }

    fn count(&self, labels: &Labels<'_>) -> Option<(Peer, Field)> {
        match (self.peer(labels), has_failed(labels)) {
            (Some(peer), false) => Some((peer, Field::Succeeded)),
            (Some(peer), true) => Some((peer, Field::Failed)),
            (None, true) => Some((self.invoked_app(labels)?, Field::FailedAtApi)),
            (None, false) => None,
        }
    }

    /// Returns the peer of a series that counts all calls to this peer.
    fn peer(&self, labels: &Labels<'_>) -> Option<Peer> {
        let label = |name| label(labels, name);
        let (kind, name) = match self.source {
            Source::Only(kind @ CallKind::Invoke) => (kind, app_id(label("src_app_id"))),
            Source::Only(kind @ CallKind::Serve) => (kind, SmolStr::default()),
            Source::Only(kind @ (CallKind::Publish | CallKind::Deliver)) => {
                let [component, topic] = ["component", "topic"].map(|name| short(label(name)));
                (kind, format_smolstr!("{component}/{topic}"))
            }
            // A run with a recoverable error has not finished.
            Source::Only(CallKind::RunWorkflow) if label("status") == "recoverable" => return None,
            Source::Only(kind @ CallKind::RunWorkflow) => (kind, short(label("workflow_name"))),
            Source::Only(kind) => (kind, short(label("component"))),
            Source::HttpServer => match actor(label("path"), "v1.0/actors/")? {
                (name, "method", _) => (CallKind::CallActor, name),
                (_, "state", _) => (CallKind::UseComponent, ACTOR_STATE.into()),
                _ => return None,
            },
            Source::HttpClient => match actor(label("path"), "actors/")? {
                (name, "method", method) if is_reminder(method) => (CallKind::RemindActor, name),
                (name, "method", _) => (CallKind::HostActor, name),
                _ => return None,
            },
            Source::GrpcServer => match label("grpc_server_method") {
                INVOKE_ACTOR => (CallKind::CallActor, SmolStr::default()),
                method if ACTOR_STATE_METHODS.contains(&method) => {
                    (CallKind::UseComponent, ACTOR_STATE.into())
                }
                _ => return None,
            },
        };
        Some(Peer { kind, name })
    }

    /// Returns the target of a request to daprd's API, if the request is a service invocation. Only
    /// the URL of the HTTP API names the target.
    fn invoked_app(&self, labels: &Labels<'_>) -> Option<Peer> {
        let path = label(labels, "path");
        let method = label(labels, "grpc_server_method");
        let is_proxied = |name: &str, own: &[&str]| {
            !name.is_empty() && !own.iter().any(|prefix| name.starts_with(prefix))
        };
        let name = match (self.source, path.strip_prefix("/v1.0/invoke/")) {
            (Source::HttpServer, Some(rest)) => app_id(rest.split('/').next()?),
            (Source::HttpServer, None) if is_proxied(path, &["/v1.0"]) => SmolStr::default(),
            (Source::GrpcServer, _)
                if method == INVOKE_SERVICE || is_proxied(method, &["/dapr.", "/TaskHub"]) =>
            {
                SmolStr::default()
            }
            _ => return None,
        };
        let kind = CallKind::Invoke;
        Some(Peer { kind, name })
    }
}

fn label<'a>(labels: &Labels<'a>, name: &str) -> &'a str {
    labels.get(name).copied().unwrap_or_default()
}

/// Returns true if the labels describe a fault. Errors of the client, such as status 404, are not
/// faults.
fn has_failed(labels: &Labels<'_>) -> bool {
    // The label `status` holds an HTTP status, the number of a gRPC code, or a workflow's result.
    let status = label(labels, "status");
    let code = label(labels, "grpc_server_status");
    status.len() == 3 && status.starts_with('5')
        || GRPC_FAULTS
            .iter()
            .any(|(number, name)| status == *number || code == *name)
        || status == "failed"
        || label(labels, "success") == "false"
        || !matches!(label(labels, "process_status"), "" | "success")
}

/// Returns the app ID in a target such as `orders.shop`. Not all metrics include the namespace.
fn app_id(target: &str) -> SmolStr {
    if target.contains([':', '/']) {
        return Peer::URL.into();
    }
    short(target.split('.').next().unwrap_or_default())
}

/// Returns the type, the API and the rest of a path of the form `<prefix><type>/{id}/<API>/<rest>`.
fn actor<'a>(path: &'a str, prefix: &str) -> Option<(SmolStr, &'a str, &'a str)> {
    let path = path.trim_start_matches('/').strip_prefix(prefix)?;
    let mut segments = path.splitn(4, '/');
    let name = short(segments.next()?);
    Some((name, segments.nth(1)?, segments.next().unwrap_or_default()))
}

/// Returns true if daprd calls this method of an actor to deliver a reminder or a timer.
fn is_reminder(method: &str) -> bool {
    method.starts_with("remind/") || method.starts_with("timer/")
}

fn short(name: &str) -> SmolStr {
    if name.len() <= MAX_NAME {
        return name.into();
    }
    format_smolstr!("{}…", &name[..name.floor_char_boundary(MAX_NAME)])
}
