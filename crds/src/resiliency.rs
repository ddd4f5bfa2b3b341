//! The Resiliency resource, which defines timeouts, retries and circuit breakers, and applies them
//! to apps, actors and components.

use std::collections::BTreeMap;

use kube_core::ObjectMeta;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::resource::resource;
use crate::schema;
use crate::status::Status;

/// A Resiliency resource defines timeout, retry and circuit breaker policies, and applies these
/// policies to apps, actors and components.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Resiliency {
    /// Standard Kubernetes object metadata.
    #[serde(default)]
    #[schemars(schema_with = "schema::object")]
    pub metadata: ObjectMeta,
    /// Resiliency policies and the targets that they apply to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spec: Option<ResiliencySpec>,
    /// App IDs whose sidecars use these policies. If empty, the policies apply to all apps in the
    /// namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scopes: Option<Vec<String>>,
    /// Conditions that the operator reports for this Resiliency.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<Status>,
}

resource!(Resiliency, "Resiliency", "resiliencies", "v1alpha1");

/// Resiliency policies and the targets that they apply to.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResiliencySpec {
    /// Named timeout, retry and circuit breaker policies.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub policies: Option<Policies>,
    /// Apps, actors and components that the policies apply to.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub targets: Option<Targets>,
}

/// Named timeout, retry and circuit breaker policies.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Policies {
    /// Timeouts by policy name, as Go durations such as `5s`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeouts: Option<BTreeMap<String, String>>,
    /// Retry policies by name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retries: Option<BTreeMap<String, Retry>>,
    /// Circuit breaker policies by name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub circuit_breakers: Option<BTreeMap<String, CircuitBreaker>>,
}

/// A policy for retrying failed calls.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Retry {
    /// Backoff strategy: `constant` or `exponential`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy: Option<String>,
    /// Delay between attempts, as a Go duration such as `5s`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub duration: Option<String>,
    /// Maximum delay between attempts of an `exponential` policy, as a Go duration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_interval: Option<String>,
    /// Maximum number of retries. -1 means unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_retries: Option<i64>,
    /// Restricts retries to responses with specific status codes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub matching: Option<RetryMatching>,
}

/// The status codes that cause a retry.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RetryMatching {
    /// HTTP status codes to retry, as comma-separated codes and ranges such as `429,500-599`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http_status_codes: Option<String>,
    /// gRPC status codes to retry, as comma-separated codes and ranges such as `4,8-14`.
    #[serde(rename = "gRPCStatusCodes", skip_serializing_if = "Option::is_none")]
    pub grpc_status_codes: Option<String>,
}

/// A circuit breaker, which temporarily rejects calls to a failing target.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CircuitBreaker {
    /// Maximum number of calls allowed while the circuit breaker is half-open.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_requests: Option<i64>,
    /// Interval at which a closed circuit breaker resets its counters, as a Go duration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval: Option<String>,
    /// Time that the circuit breaker stays open before it becomes half-open, as a Go duration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<String>,
    /// CEL expression that opens the circuit breaker when it evaluates to true. For example:
    /// `consecutiveFailures > 5`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trip: Option<String>,
}

/// The apps, actors and components that resiliency policies apply to.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Targets {
    /// Policies for service invocation, keyed by the ID of the invoked app.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub apps: Option<BTreeMap<String, AppTarget>>,
    /// Policies for actor calls, by actor type.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub actors: Option<BTreeMap<String, ActorTarget>>,
    /// Policies for components, by component name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub components: Option<BTreeMap<String, ComponentTarget>>,
}

/// Policies for calls to an app.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AppTarget {
    /// Name of a timeout in `spec.policies.timeouts`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<String>,
    /// Name of a retry policy in `spec.policies.retries`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry: Option<String>,
    /// Name of a circuit breaker in `spec.policies.circuitBreakers`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub circuit_breaker: Option<String>,
    /// Maximum number of circuit breakers to cache. Each host of the app has its own circuit
    /// breaker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub circuit_breaker_cache_size: Option<i64>,
}

/// Policies for calls to the actors of one type.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ActorTarget {
    /// Name of a timeout in `spec.policies.timeouts`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<String>,
    /// Name of a retry policy in `spec.policies.retries`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry: Option<String>,
    /// Name of a circuit breaker in `spec.policies.circuitBreakers`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub circuit_breaker: Option<String>,
    /// Scope of a circuit breaker: `id` (one per actor ID), `type` (one per actor type) or `both`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub circuit_breaker_scope: Option<String>,
    /// Maximum number of circuit breakers to cache.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub circuit_breaker_cache_size: Option<i64>,
}

/// Policies for calls to and from a component.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ComponentTarget {
    /// Policies for calls from the component to the app.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inbound: Option<PolicyNames>,
    /// Policies for calls from the sidecar to the component.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outbound: Option<PolicyNames>,
}

/// The names of a timeout, a retry policy and a circuit breaker.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PolicyNames {
    /// Name of a timeout in `spec.policies.timeouts`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<String>,
    /// Name of a retry policy in `spec.policies.retries`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry: Option<String>,
    /// Name of a circuit breaker in `spec.policies.circuitBreakers`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub circuit_breaker: Option<String>,
}
