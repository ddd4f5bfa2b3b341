//! Tracing, metrics and logging settings.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::common::NameValuePair;

/// Distributed tracing settings.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Tracing {
    /// Fraction of requests to trace, from 0 to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub sampling_rate: Option<String>,
    /// If true, the sidecar writes traces to standard output.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stdout: Option<bool>,
    /// Exports traces to Zipkin.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zipkin: Option<Zipkin>,
    /// Exports traces to an OpenTelemetry collector over OTLP.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub otel: Option<Otel>,
}

/// Settings of the Zipkin trace exporter.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Zipkin {
    /// URL of the Zipkin collector.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub endpoint_address: Option<String>,
}

/// Settings of the OpenTelemetry (OTLP) trace exporter.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Otel {
    /// Protocol used to export traces: `grpc` or `http`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub protocol: Option<String>,
    /// Address of the collector, as `host:port`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub endpoint_address: Option<String>,
    /// If true, the connection to the collector uses TLS.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub is_secure: Option<bool>,
    /// Headers to add to each export request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub headers: Option<Vec<NameValuePair>>,
    /// Timeout of an export request, as a Go duration such as `30s`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<String>,
}

/// Metrics settings of a sidecar.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Metric {
    /// Enables metrics collection.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub enabled: Option<bool>,
    /// If true, the sidecar counts API errors by error code.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub record_error_codes: Option<bool>,
    /// Settings for HTTP request metrics.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpMetrics>,
    /// Rules that rewrite label values, one for each metric.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<Vec<MetricRule>>,
    /// Upper bounds of the latency histogram buckets, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency_distribution_buckets: Option<Vec<i64>>,
    /// Settings for workflow metrics.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workflow: Option<WorkflowMetrics>,
}

/// Settings for HTTP request metrics.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HttpMetrics {
    /// If true, each request path is recorded as a separate label value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub increased_cardinality: Option<bool>,
    /// Path patterns to record as label values, such as `/orders/{id}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path_matching: Option<Vec<String>>,
    /// If true, the HTTP method is omitted from the labels.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exclude_verbs: Option<bool>,
}

/// A rule that rewrites the label values of one metric.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MetricRule {
    /// Name of the metric.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub name: Option<String>,
    /// Labels whose values are rewritten.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub labels: Option<Vec<MetricLabel>>,
}

/// Rewrites the values of one label.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MetricLabel {
    /// Name of the label.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub name: Option<String>,
    /// Replacements to apply to the label's values. In each entry, the value is a regular
    /// expression, and the key is the text that replaces each match.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub regex: Option<BTreeMap<String, String>>,
}

/// Settings for workflow metrics.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkflowMetrics {
    /// Upper bounds of the latency histogram buckets, in multiples of `latencyDistributionUnits`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency_distribution_buckets: Option<Vec<i64>>,
    /// Unit of `latencyDistributionBuckets`, as a Go duration. Defaults to `1ms`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency_distribution_units: Option<String>,
}

/// Logging settings of a sidecar.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Logging {
    /// Settings for logging calls to the Dapr API.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api_logging: Option<ApiLogging>,
}

/// Settings for logging calls to the Dapr API.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ApiLogging {
    /// Enables API logging. The sidecar's `--enable-api-logging` flag takes precedence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// If true, the sidecar logs the name of the route instead of the request path.
    #[serde(rename = "obfuscateURLs", skip_serializing_if = "Option::is_none")]
    pub obfuscate_urls: Option<bool>,
    /// If true, health check requests are not logged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub omit_health_checks: Option<bool>,
}
