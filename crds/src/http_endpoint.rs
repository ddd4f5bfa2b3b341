//! The `HTTPEndpoint` resource, which describes an HTTP service that has no sidecar. Apps can
//! invoke the service by name.

use kube_core::ObjectMeta;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::common::{Auth, NameValuePair, SecretKeyRef};
use crate::resource::resource;
use crate::schema;
use crate::status::Status;

/// An `HTTPEndpoint` describes an HTTP service that has no sidecar. Apps can invoke the service by
/// name.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HttpEndpoint {
    /// Standard Kubernetes object metadata.
    #[serde(default)]
    #[schemars(schema_with = "schema::object")]
    pub metadata: ObjectMeta,
    /// URL and connection settings of the service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spec: Option<HttpEndpointSpec>,
    /// Secret store that resolves the secret references in `spec`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth: Option<Auth>,
    /// App IDs that may invoke this endpoint. If empty, all apps in the namespace may invoke it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scopes: Option<Vec<String>>,
    /// Conditions that the operator reports for this `HTTPEndpoint`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<Status>,
}

resource!(HttpEndpoint, "HTTPEndpoint", "httpendpoints", "v1alpha1");

/// URL and connection settings of an HTTP service.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HttpEndpointSpec {
    /// Base URL of the service. The invoked path is appended to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub base_url: Option<String>,
    /// Headers to add to each request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub headers: Option<Vec<NameValuePair>>,
    /// TLS settings for connections to the service.
    #[serde(rename = "clientTLS", skip_serializing_if = "Option::is_none")]
    pub client_tls: Option<ClientTls>,
}

/// TLS settings for connections to an HTTP service.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClientTls {
    /// PEM-encoded CA certificates used to verify the server's certificate.
    #[serde(rename = "rootCA", skip_serializing_if = "Option::is_none")]
    pub root_ca: Option<TlsDocument>,
    /// PEM-encoded client certificate that the sidecar presents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<TlsDocument>,
    /// PEM-encoded private key of the client certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub private_key: Option<TlsDocument>,
    /// Controls whether the server may request TLS renegotiation: never, once per connection, or
    /// repeatedly.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-default" = "Never"))]
    pub renegotiation: Option<Renegotiation>,
}

/// A PEM document that is set inline or read from a secret.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TlsDocument {
    /// Inline PEM document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::any")]
    pub value: Option<Value>,
    /// Reference to the secret that contains the PEM document.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_key_ref: Option<SecretKeyRef>,
}

/// Controls whether the server may request TLS renegotiation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum Renegotiation {
    /// Renegotiation is disabled.
    #[default]
    Never,
    /// The server may request renegotiation once per connection.
    OnceAsClient,
    /// The server may request renegotiation repeatedly.
    FreelyAsClient,
}
