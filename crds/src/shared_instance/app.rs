//! The app, autoscaling, Service, token and idle settings of a `SharedInstance`.

use std::collections::BTreeMap;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

/// The app that daprd calls. The app is identified either by a pod label selector or by a fixed
/// host and port.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    {
        "rule": "!(has(self.selector) && has(self.host))",
        "message": "app.selector and app.host are mutually exclusive: remove one of them",
    },
    {
        "rule": "!has(self.host) || has(self.port)",
        "message": "app.host requires a port: set app.port",
    },
]))]
pub struct App {
    /// Labels that select the app's pods. By default, the app's pods are the pods that use this
    /// shared instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "selector")]
    pub selector: Option<BTreeMap<String, String>>,
    /// Host name or IP address of the app. Mutually exclusive with `selector`, and requires `port`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), extend("x-kubernetes-validations" = [{
        "rule": "!self.contains('/')",
        "message": "app.host must be a host name or an IP address: remove the scheme and the path, and \
             set app.protocol instead",
    }]))]
    pub host: Option<String>,
    /// Port that the app listens on. Defaults to the `dapr.io/app-port` annotation. Do not set them to
    /// different ports, because a pod without a probe is not ready until the annotated port is open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "port")]
    pub port: Option<i32>,
    /// Protocol that daprd uses to call the app. Defaults to the `dapr.io/app-protocol` annotation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<Protocol>,
}

/// The protocol that daprd uses to call an app.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// HTTP/1.1.
    Http,
    /// HTTP/1.1 over TLS.
    Https,
    /// gRPC.
    Grpc,
    /// gRPC over TLS.
    Grpcs,
    /// HTTP/2 without TLS.
    H2c,
}

/// Settings for scaling the number of daprd replicas based on load.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [{
    "rule": "self.min >= 1 && self.min <= self.max",
    "message": "autoscaling.min must be at least 1 and at most autoscaling.max: change one of them",
}]))]
pub struct Autoscaling {
    /// Minimum number of replicas.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-default" = 1))]
    pub min: Option<i32>,
    /// Maximum number of replicas.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub max: Option<i32>,
    /// Target average number of in-flight requests per replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "target")]
    pub target_in_flight: Option<i32>,
}

/// Settings of the Service through which apps reach the shared instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Service {
    /// Type of the Service. Defaults to `ClusterIP`. The shared instance's `NetworkPolicy` applies
    /// regardless of the Service type.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub type_: Option<ServiceType>,
}

/// The type of a Kubernetes Service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum ServiceType {
    /// Reachable only inside the cluster.
    #[default]
    ClusterIP,
    /// Exposed on a port of every node.
    NodePort,
    /// Exposed through a load balancer.
    LoadBalancer,
}

/// Settings of the API tokens that apps use to authenticate to daprd.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Tokens {
    /// Interval at which the API token is rotated, as a Go duration of at least `1h`. Defaults to
    /// `720h`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "rotate_after")]
    pub rotate_after: Option<String>,
}

/// Controls when an unused shared instance is deleted. Applies only to shared instances that Trilby
/// created for workloads or API keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Idle {
    /// How long to keep the shared instance after its last workload and API key are gone, as a Go
    /// duration. Defaults to `10m`. A `SharedInstance` without the label `app.kubernetes.io/managed-by:
    /// trilby` is never deleted automatically. An instance that has expired keys, `annotations` or
    /// `resources` loses only its replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "idle_after")]
    pub after: Option<String>,
}

// === impl Protocol ===

impl Protocol {
    /// Returns the protocol as written in the `dapr.io/app-protocol` annotation.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Https => "https",
            Self::Grpc => "grpc",
            Self::Grpcs => "grpcs",
            Self::H2c => "h2c",
        }
    }
}

/// Returns the schema of the app ID of a shared instance.
pub(crate) fn app_id(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "string", "maxLength": 253, "x-kubernetes-validations": [{
        "rule": "self.size() <= 50 && self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')",
        "message": "appId must consist of at most 50 lowercase letters, digits and hyphens, and must \
             start and end with a letter or digit: choose another app ID",
    }]})
}

/// Returns the schema of `spec.replicas`. It has no default, which would look like a user's choice.
pub(super) fn replicas(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "integer", "format": "int32", "x-kubernetes-validations": [{
        "rule": "self >= 0",
        "message": "replicas must not be negative: use 0 to stop the instance without deleting the \
             SharedInstance",
    }]})
}

/// Returns the schema of `spec.annotations`. The schema sets `maxProperties`, which lowers the API
/// server's cost estimate for the CEL validation rules.
pub(super) fn annotations(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "additionalProperties": {"type": "string"},
        "maxProperties": 128,
        "x-kubernetes-validations": [
            {
                "rule": "self.all(key, key.startsWith('dapr.io/') || key == 'trilby.dev/api-tls-secret')",
                "message": "annotations accepts only daprd settings (keys that start with dapr.io/) and \
                     trilby.dev/api-tls-secret: move other keys to podAnnotations",
            },
            {
                "rule": "!('dapr.io/app-id' in self) && !('dapr.io/enabled' in self)",
                "message": "dapr.io/app-id and dapr.io/enabled are not allowed in annotations: remove \
                     them, and set appId instead",
            },
        ],
    })
}

pub(super) fn binding_names(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "items": {"type": "string", "maxLength": 253},
        "maxItems": 128,
        "x-kubernetes-list-type": "set",
    })
}

pub(super) fn pod_annotations(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "additionalProperties": {"type": "string"},
        "maxProperties": 128,
        "x-kubernetes-validations": [{
            "rule": "self.all(key, key == 'trilby.dev/sidecar-revision' \
                 || !key.startsWith('dapr.io/') && !key.startsWith('trilby.dev/'))",
            "message": "daprd settings have no effect in podAnnotations: move keys that start with \
                 dapr.io/ to annotations",
        }],
    })
}

fn selector(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "additionalProperties": {"type": "string"},
        "x-kubernetes-validations": [{
            "rule": "self.size() > 0",
            "message": "app.selector must not be empty: add a label of the app's pods, or remove \
                 app.selector",
        }],
    })
}

fn port(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "integer", "format": "int32", "x-kubernetes-validations": [{
        "rule": "self >= 1 && self <= 65535",
        "message": "app.port must be between 1 and 65535: remove it if daprd never calls the app",
    }]})
}

fn target(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "integer",
        "format": "int32",
        "x-default": 100,
        "x-kubernetes-validations": [{
            "rule": "self >= 1",
            "message": "autoscaling.targetInFlight must be at least 1: remove it to use the default of \
                 100",
        }],
    })
}

fn rotate_after(_: &mut SchemaGenerator) -> Schema {
    duration(
        "1h",
        "tokens.rotateAfter must be a duration of at least 1h, such as 720h",
    )
}

pub(super) fn hold_timeout(_: &mut SchemaGenerator) -> Schema {
    duration(
        "1s",
        "holdTimeout must be a duration of at least 1s, such as 45s",
    )
}

fn idle_after(_: &mut SchemaGenerator) -> Schema {
    duration(
        "0s",
        "idle.after must be a non-negative duration, such as 10m",
    )
}

fn duration(min: &str, message: &str) -> Schema {
    let rule = format!(
        "self.matches('^([0-9]+([.][0-9]+)?(ns|us|ms|s|m|h))+$') && duration(self) >= duration('{min}')"
    );
    json_schema!({
        "type": "string",
        "maxLength": 32,
        "x-kubernetes-validations": [{"rule": rule, "message": message}],
    })
}
