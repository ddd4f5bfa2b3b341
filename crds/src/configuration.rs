//! The Configuration resource: settings for sidecars and for the control plane.

mod access;
mod http;
mod telemetry;
mod workflow;

use kube_core::ObjectMeta;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use access::{
    AccessControl, Api, ApiRule, AppOperation, AppPolicy, Components, SecretScope, Secrets,
};
pub use http::{Handler, Pipeline, Selector, SelectorField};
pub use telemetry::{
    ApiLogging, HttpMetrics, Logging, Metric, MetricLabel, MetricRule, Otel, Tracing,
    WorkflowMetrics, Zipkin,
};
pub use workflow::{ConcurrencyLimit, StateRetention, Workflow};

use crate::resource::resource;
use crate::schema;
use crate::status::Status;

/// A Configuration contains settings for the sidecars that reference it with the `dapr.io/config`
/// annotation. The Configuration named `daprsystem` configures the control plane.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Configuration {
    /// Standard Kubernetes object metadata.
    #[serde(default)]
    #[schemars(schema_with = "schema::object")]
    pub metadata: ObjectMeta,
    /// Settings for sidecars or for the control plane.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spec: Option<ConfigurationSpec>,
    /// Conditions that the operator reports for this Configuration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<Status>,
}

resource!(Configuration, "Configuration", "configurations", "v1alpha1");

/// Settings for sidecars or for the control plane.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConfigurationSpec {
    /// Middleware for HTTP requests from the sidecar to the app.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_http_pipeline: Option<Pipeline>,
    /// Middleware for requests to the sidecar's HTTP API.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http_pipeline: Option<Pipeline>,
    /// Distributed tracing settings.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tracing: Option<Tracing>,
    /// Metrics settings of the sidecar. `metrics` is another name for this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-default" = {"enabled": true}))]
    pub metric: Option<Metric>,
    /// Metrics settings of the sidecar. `metric` is another name for this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-default" = {"enabled": true}))]
    pub metrics: Option<Metric>,
    /// Workload identity and mutual TLS settings.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mtls: Option<Mtls>,
    /// Restricts the secrets that the app may read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secrets: Option<Secrets>,
    /// Controls which apps may invoke this app.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access_control: Option<AccessControl>,
    /// Configures how the sidecar resolves app IDs to addresses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name_resolution: Option<NameResolution>,
    /// Feature flags to enable or disable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub features: Option<Vec<Feature>>,
    /// Controls which Dapr APIs the sidecar serves.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api: Option<Api>,
    /// Restricts the component types that the sidecar may load.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub components: Option<Components>,
    /// Logging settings of the sidecar.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub logging: Option<Logging>,
    /// Settings for WebAssembly components.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wasm: Option<Wasm>,
    /// Concurrency limits and state retention for workflows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workflow: Option<Workflow>,
}

/// Workload identity and mutual TLS settings.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Mtls {
    /// Enables mutual TLS between sidecars. Mutual TLS is enabled if `mtls` is omitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub enabled: Option<bool>,
    /// Lifetime of a sidecar's certificate, as a Go duration such as `24h`.
    #[serde(rename = "workloadCertTTL", skip_serializing_if = "Option::is_none")]
    pub workload_cert_ttl: Option<String>,
    /// Tolerated clock skew between hosts, as a Go duration such as `15m`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allowed_clock_skew: Option<String>,
    /// Address of sentry, as `host:port`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sentry_address: Option<String>,
    /// Trust domain of the control plane.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub control_plane_trust_domain: Option<String>,
    /// Additional token validators that sentry uses to authenticate certificate requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_validators: Option<Vec<TokenValidator>>,
}

/// A token validator that sentry uses to authenticate certificate requests.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TokenValidator {
    /// Name of the validator. Only `jwks` is supported.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required, extend("enum" = ["jwks"]))]
    pub name: Option<String>,
    /// Settings specific to the validator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::any_object")]
    pub options: Option<Value>,
}

/// Configures how a sidecar resolves app IDs to addresses.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NameResolution {
    /// Name of the name resolution component.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub component: Option<String>,
    /// Version of the name resolution component.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Settings specific to the name resolution component.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::any_object")]
    pub configuration: Option<Value>,
}

/// A feature flag.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Feature {
    /// Name of the feature.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub name: Option<String>,
    /// Enables the feature if true, and disables it if false.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub enabled: Option<bool>,
}

/// Settings for WebAssembly components.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Wasm {
    /// If true, WebAssembly components have no access to real clocks or random numbers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strict_sandbox: Option<bool>,
}
