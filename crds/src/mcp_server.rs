//! The `MCPServer` resource, which describes a Model Context Protocol (MCP) server. Workflows can
//! call the server's tools.

use std::collections::BTreeMap;

use kube_core::ObjectMeta;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::common::{NameValuePair, SecretKeyRef};
use crate::resource::resource;
use crate::schema;
use crate::status::Status;

/// An `MCPServer` describes a Model Context Protocol (MCP) server. Workflows can call the server's
/// tools.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct McpServer {
    /// Standard Kubernetes object metadata.
    #[serde(default)]
    #[schemars(schema_with = "schema::object")]
    pub metadata: ObjectMeta,
    /// Endpoint, middleware and catalog entry of the MCP server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spec: Option<McpServerSpec>,
    /// App IDs that may use this MCP server. If empty, all apps in the namespace may use it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scopes: Option<Vec<String>>,
    /// Conditions that the operator reports for this `MCPServer`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<Status>,
}

resource!(McpServer, "MCPServer", "mcpservers", "v1alpha1");

/// Endpoint, middleware and catalog entry of an MCP server.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct McpServerSpec {
    /// Transport used to connect to the MCP server. Set exactly one of its fields.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub endpoint: Option<Endpoint>,
    /// Workflows to run before and after requests to the MCP server. The workflows in each list run
    /// in order. If a workflow fails, the request is aborted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub middleware: Option<Middleware>,
    /// Descriptive information about the MCP server, such as its purpose and owner.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub catalog: Option<Catalog>,
    /// If true, the sidecar keeps running when it fails to set up the MCP server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ignore_errors: Option<bool>,
}

/// The transport used to connect to an MCP server. Exactly one field must be set.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [{
    "rule": "[has(self.streamableHTTP), has(self.sse), has(self.stdio)].exists_one(set, set)",
    "message": "set exactly one of streamableHTTP, sse and stdio",
}]))]
pub struct Endpoint {
    /// Connects with the Streamable HTTP transport.
    #[serde(rename = "streamableHTTP", skip_serializing_if = "Option::is_none")]
    pub streamable_http: Option<HttpTransport>,
    /// Connects with HTTP and server-sent events (SSE).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sse: Option<HttpTransport>,
    /// Runs the MCP server as a child process of the sidecar and connects over standard input and
    /// output.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stdio: Option<StdioTransport>,
}

/// Settings of an HTTP-based MCP transport.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HttpTransport {
    /// URL of the MCP server.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required, length(min = 1))]
    pub url: Option<String>,
    /// MCP protocol version to require.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol_version: Option<String>,
    /// Timeout of each call, as a Go duration such as `30s`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<String>,
    /// Headers to add to each request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub headers: Option<Vec<NameValuePair>>,
    /// Authentication settings for requests to the MCP server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth: Option<McpAuth>,
}

/// Settings of the MCP transport that uses the standard streams of a child process.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StdioTransport {
    /// Command that starts the MCP server.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required, length(min = 1))]
    pub command: Option<String>,
    /// Arguments of the command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub args: Option<Vec<String>>,
    /// Environment variables of the command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub env: Option<Vec<NameValuePair>>,
}

/// Authentication settings for requests to an MCP server.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct McpAuth {
    /// Name of a secret store Component. An empty value or `kubernetes` selects Kubernetes Secrets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_store: Option<String>,
    /// Authenticates with the OAuth 2.0 client credentials flow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oauth2: Option<OAuth2>,
    /// Authenticates with the sidecar's SPIFFE identity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spiffe: Option<SpiffeAuth>,
}

/// Settings of the OAuth 2.0 client credentials flow.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OAuth2 {
    /// URL of the token endpoint.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required, length(min = 1))]
    pub issuer: Option<String>,
    /// OAuth 2.0 client ID.
    #[serde(rename = "clientID", skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    /// Scopes to request for the access token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scopes: Option<Vec<String>>,
    /// Audience to request for the access token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub audience: Option<String>,
    /// Reference to the secret that contains the client secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_key_ref: Option<SecretKeyRef>,
}

/// Settings for authenticating with the sidecar's SPIFFE identity.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpiffeAuth {
    /// Sends a SPIFFE JWT (JWT-SVID) in a request header.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jwt: Option<SpiffeJwt>,
}

/// Settings for sending a SPIFFE JWT (JWT-SVID) in a request header.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpiffeJwt {
    /// Name of the header that carries the token.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required, length(min = 1))]
    pub header: Option<String>,
    /// Text to put before the token in the header value, such as an authentication scheme.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header_value_prefix: Option<String>,
    /// Audience of the token.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required, length(min = 1))]
    pub audience: Option<String>,
}

/// Workflows that run before and after requests to an MCP server. The workflows in each list run in
/// order. If a workflow fails, the request is aborted.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Middleware {
    /// Workflows to run before each tool call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before_call_tool: Option<Vec<MutatingHook>>,
    /// Workflows to run after each tool call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after_call_tool: Option<Vec<MutatingHook>>,
    /// Workflows to run before each request to list the tools.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before_list_tools: Option<Vec<Hook>>,
    /// Workflows to run after each request to list the tools.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after_list_tools: Option<Vec<MutatingHook>>,
}

/// A workflow that inspects, and may modify, a request or its result.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MutatingHook {
    /// Workflow to run.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub workflow: Option<WorkflowRef>,
    /// If true, the workflow's output replaces the data that the workflow received: either the tool
    /// arguments or the result of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mutate: Option<bool>,
}

/// A workflow that inspects a request.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Hook {
    /// Workflow to run.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub workflow: Option<WorkflowRef>,
}

/// A reference to a workflow in this app or in another app.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkflowRef {
    /// Name of the workflow.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required, length(min = 1))]
    pub workflow_name: Option<String>,
    /// App ID of the app that hosts the workflow. Defaults to the calling app.
    #[serde(rename = "appID", skip_serializing_if = "Option::is_none")]
    pub app_id: Option<String>,
}

/// Descriptive information about an MCP server.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Catalog {
    /// Human-readable name of the MCP server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
    /// Description of the MCP server's purpose.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Team that maintains the MCP server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<Owner>,
    /// Keywords for finding the MCP server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tags: Option<Vec<String>>,
    /// URLs of related pages, by name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub links: Option<BTreeMap<String, String>>,
}

/// The team that maintains an MCP server.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Owner {
    /// Name of the team.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub team: Option<String>,
    /// Contact information of the team.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub contact: Option<String>,
}
