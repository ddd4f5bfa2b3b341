//! Builds the Gateway API objects that expose a shared instance to clients with API keys.

use serde_json::{Value, json};
use trilby_model::shared::{KEY_GRPC_PORT, KEY_PORT};

use super::inputs::Certificate;
use super::metadata::metadata;
use crate::kind::ObjectKind;
use crate::plan::Plan;
use crate::plan::exposure::Route;

/// The content types of gRPC clients. An `HTTPRoute` can match a header only by its exact value.
const GRPC_TYPES: [&str; 2] = ["application/grpc", "application/grpc+proto"];

/// Builds the `HTTPRoute`. A listener accepts either an `HTTPRoute` or a `GRPCRoute` for a host
/// name, so one `HTTPRoute` carries both protocols and selects the backend port by content type.
pub(super) fn http_route(plan: &Plan, route: &Route) -> Value {
    let gateway = &route.gateway;
    let parent = json!({
        "name": gateway.name, "namespace": gateway.namespace, "sectionName": gateway.section_name,
    });
    let grpc = GRPC_TYPES.map(|kind| json!({"headers": [{"name": "content-type", "value": kind}]}));
    let rule = |matches: Value, port: u16| {
        json!({
            "matches": matches,
            // Some Gateways end a response after 15 seconds by default, which breaks streams.
            "timeouts": {"request": "0s"},
            "backendRefs": [{"name": plan.names.instance(), "port": port}],
        })
    };
    let spec = json!({
        "parentRefs": [parent],
        "hostnames": [route.hostname],
        "rules": [
            rule(json!(grpc), KEY_GRPC_PORT),
            rule(json!([{"path": {"value": "/"}}]), KEY_PORT),
        ],
    });
    object(ObjectKind::HttpRoute, plan, &spec)
}

/// Builds the `BackendTLSPolicy` for an instance that serves TLS. The Gateway verifies the
/// certificate against the `ca.crt` in the certificate's Secret.
pub(super) fn tls_policy(plan: &Plan, certificate: &Certificate) -> Value {
    let spec = json!({
        "targetRefs": [{"group": "", "kind": "Service", "name": plan.names.instance()}],
        "validation": {
            "hostname": certificate.host,
            "caCertificateRefs": [{"group": "", "kind": "Secret", "name": certificate.secret}],
        },
    });
    object(ObjectKind::BackendTlsPolicy, plan, &spec)
}

fn object(kind: ObjectKind, plan: &Plan, spec: &Value) -> Value {
    let kind = kind.resource_type();
    json!({
        "apiVersion": kind.api_version(),
        "kind": kind.kind,
        "metadata": metadata(plan, plan.names.instance()),
        "spec": spec,
    })
}
