//! Rust types and `CustomResourceDefinition`s (CRDs) for the custom resources of Dapr and Trilby.
//!
//! Every field is optional during deserialization, because objects from API servers and files may
//! never have been validated. The CRD schemas declare which fields are required.

pub mod api_key;
pub mod common;
pub mod component;
pub mod configuration;
pub mod conversion;
pub mod http_endpoint;
pub mod mcp_server;
pub mod resiliency;
mod resource;
mod resource_type;
mod schema;
pub mod shared_instance;
pub mod sidecar_rollout;
pub mod status;
pub mod subscription;
pub mod update;
pub mod workflow_access_policy;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceConversion, CustomResourceDefinition, ServiceReference, WebhookClientConfig,
    WebhookConversion,
};

use resource::Column;
pub use resource::{GROUP, VERSION, VERSION_ANNOTATION};
pub use resource_type::ResourceType;
pub use schema::SchemaError;

/// Name of the Service that exposes the conversion webhook.
pub const CONVERSION_SERVICE: &str = "dapr-webhook";

/// Namespace of the conversion webhook's Service, as written in the repository's CRD YAML files.
///
/// The value is the default installation namespace. In a default installation, the operator
/// therefore does not have to change the CRD. This matters because Helm cannot reapply a CRD that
/// the operator has changed.
pub const CONVERSION_NAMESPACE: &str = "dapr-system";

const SECRETS: Column = (
    "Secrets",
    ".status.conditions[?(@.type==\"SecretsResolved\")].status",
);
const SCOPES: Column = (
    "Scopes",
    ".status.conditions[?(@.type==\"ScopesMatched\")].status",
);
const URL: Column = ("URL", ".spec.baseUrl");

/// Returns the names of all CRDs in sorted order. Uses much less memory than [`definitions`].
pub fn names() -> [String; 10] {
    [
        resource::name::<api_key::ApiKey>(),
        resource::name::<component::Component>(),
        resource::name::<configuration::Configuration>(),
        resource::name::<http_endpoint::HttpEndpoint>(),
        resource::name::<mcp_server::McpServer>(),
        resource::name::<resiliency::Resiliency>(),
        resource::name::<shared_instance::SharedInstance>(),
        resource::name::<sidecar_rollout::SidecarRollout>(),
        resource::name::<subscription::Subscription>(),
        resource::name::<workflow_access_policy::WorkflowAccessPolicy>(),
    ]
}

/// Returns all CRDs, sorted by name. `namespace` is the control plane's namespace, where the
/// conversion webhook runs.
///
/// # Errors
///
/// Returns an error if the schema of a type cannot be expressed as a CRD schema.
pub fn definitions(namespace: &str) -> Result<Vec<CustomResourceDefinition>, SchemaError> {
    Ok(vec![
        api_key::definition()?,
        resource::definition::<component::Component>(&[("Type", ".spec.type"), SECRETS, SCOPES])?,
        resource::definition::<configuration::Configuration>(&[SECRETS])?,
        resource::definition::<http_endpoint::HttpEndpoint>(&[URL, SECRETS, SCOPES])?,
        resource::definition::<mcp_server::McpServer>(&[SECRETS, SCOPES])?,
        resource::definition::<resiliency::Resiliency>(&[SCOPES])?,
        shared_instance::definition()?,
        sidecar_rollout::definition()?,
        subscriptions(namespace)?,
        resource::definition::<workflow_access_policy::WorkflowAccessPolicy>(&[SCOPES])?,
    ])
}

/// Returns the Subscription CRD, which is the only CRD with two versions. Both versions are served,
/// and `v2alpha1` is the storage version.
fn subscriptions(namespace: &str) -> Result<CustomResourceDefinition, SchemaError> {
    let columns = [
        ("PubSub", ".spec.pubsubname"),
        ("Topic", ".spec.topic"),
        SCOPES,
    ];
    let mut definition = resource::definition::<subscription::Subscription>(&columns)?;
    let mut older = resource::version::<subscription::SubscriptionV1>(&columns)?;
    older.storage = false;
    definition.spec.versions.insert(0, older);
    definition.spec.conversion = Some(conversion_webhook(namespace));
    Ok(definition)
}

/// Returns the conversion webhook settings. `conversionReviewVersions` includes `v2alpha1`, because
/// installed Helm charts and their checks expect that entry.
fn conversion_webhook(namespace: &str) -> CustomResourceConversion {
    CustomResourceConversion {
        strategy: "Webhook".to_owned(),
        webhook: Some(WebhookConversion {
            client_config: Some(WebhookClientConfig {
                service: Some(ServiceReference {
                    name: CONVERSION_SERVICE.to_owned(),
                    namespace: namespace.to_owned(),
                    path: Some("/convert".to_owned()),
                    port: None,
                }),
                ..WebhookClientConfig::default()
            }),
            conversion_review_versions: vec!["v1".to_owned(), "v2alpha1".to_owned()],
        }),
    }
}
