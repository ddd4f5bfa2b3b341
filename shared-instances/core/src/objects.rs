//! Builds the Kubernetes objects that make up a shared instance.

mod access;
mod lease;
mod policy;
mod route;
mod services;
mod workload;

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{ConfigMap, PodTemplateSpec, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use serde::Serialize;
use serde_json::Value;
use trilby_model::shared::INSTANCE;

use super::exclusive::ExclusiveBindings;
use super::kind::ObjectKind;
use super::observed::ObjectKey;
use super::plan::Plan;
use super::tokens::{TIMES_ANNOTATION, Tokens};

pub use policy::Peers;

/// The desired state of a Kubernetes object, for server-side apply.
#[derive(Clone, Debug, PartialEq)]
pub struct DesiredObject {
    /// Kind and name of the object.
    pub key: ObjectKey,
    /// The complete object as JSON.
    pub body: Value,
}

/// The cluster state that is needed, in addition to the [`Plan`], to build the objects of a shared
/// instance.
#[derive(Clone, Debug, Default)]
pub struct TemplateInputs {
    /// True if traffic between daprd processes uses mTLS.
    pub mtls: bool,
    /// Major and minor version of the Kubernetes API server.
    pub kubernetes: (u32, u32),
    /// True if every workload that uses the instance has a service account that can read all
    /// Secrets in the namespace.
    pub secrets: bool,
    /// Digest of daprd's Configuration. A new digest triggers a rollout, because daprd reads the
    /// Configuration at startup.
    pub configuration: Option<String>,
    /// The revision of the app's configuration, or `None` until the revision first changes. The
    /// instance's pods request a restart by writing a new revision to their Lease.
    pub revision: Option<Box<str>>,
    /// Digest of the token that daprd requires from the proxy. A new digest triggers a rollout.
    /// Otherwise, a container that restarts would have another token than the other container.
    pub daprd_token: Option<String>,
    /// The exclusive input bindings. Only one pod of the shared instance delivers the events of
    /// these bindings.
    pub exclusive: ExclusiveBindings,
    /// Additional clients that may connect to the shared instance. The app's pods that use the
    /// instance may always connect. If `None`, no `NetworkPolicy` is created.
    pub peers: Option<Peers>,
    /// The instance's certificate, if the instance serves its API over TLS.
    pub tls: Option<Certificate>,
}

/// The certificate of a shared instance.
#[derive(Clone, Debug)]
pub struct Certificate {
    /// Name of the Secret that holds the certificate.
    pub secret: String,
    /// Host name for which the certificate is valid.
    pub host: String,
}

/// Builds all objects of a shared instance except its Secret, in creation order. `template` is the
/// template of the instance's pods.
///
/// # Errors
///
/// Returns an error if an object cannot be serialized to JSON.
pub fn objects(
    plan: &Plan,
    template: PodTemplateSpec,
    inputs: &TemplateInputs,
) -> Result<Vec<DesiredObject>, serde_json::Error> {
    use ObjectKind as Kind;
    let mut objects = Vec::new();
    if let Some(account) = access::account(plan) {
        objects.push(desired(Kind::ServiceAccount, &account)?);
    }
    objects.push(desired(Kind::Role, &access::role(plan, inputs))?);
    objects.push(desired(Kind::RoleBinding, &access::binding(plan))?);
    if let Some(lease) = lease::lease(plan, inputs)? {
        objects.push(desired(Kind::Lease, &lease)?);
    }
    objects.push(desired(Kind::ConfigMap, &usage(plan))?);
    for service in services::services(plan, inputs) {
        objects.push(desired(Kind::Service, &service)?);
    }
    if let Some(peers) = &inputs.peers {
        objects.push(desired(Kind::NetworkPolicy, &policy::network(plan, peers))?);
    }
    if let Some(budget) = policy::disruption(plan) {
        objects.push(desired(Kind::PodDisruptionBudget, &budget)?);
    }
    let template = workload::template(template, inputs);
    objects.push(match plan.workload_kind() {
        Kind::DaemonSet => desired(Kind::DaemonSet, &workload::daemon_set(plan, template))?,
        _ => desired(Kind::Deployment, &workload::deployment(plan, template))?,
    });
    if let Some(autoscaler) = workload::autoscaler(plan) {
        objects.push(desired(Kind::HorizontalPodAutoscaler, &autoscaler)?);
    }
    if let Some(route) = plan.keys.route() {
        if let Some(tls) = inputs.tls.as_ref().filter(|_| route.supports_tls) {
            objects.push(desired(
                Kind::BackendTlsPolicy,
                &route::tls_policy(plan, tls),
            )?);
        }
        objects.push(desired(Kind::HttpRoute, &route::http_route(plan, route))?);
    }
    Ok(objects)
}

/// Builds the usage `ConfigMap`. Its data is left empty, because the instance's pods write it.
fn usage(plan: &Plan) -> ConfigMap {
    ConfigMap {
        metadata: metadata(plan, plan.names.usage()),
        ..ConfigMap::default()
    }
}

/// Builds the Secret that holds the tokens of a shared instance.
///
/// # Errors
///
/// Returns an error if the Secret cannot be serialized to JSON.
pub fn secret(plan: &Plan, tokens: &Tokens) -> Result<DesiredObject, serde_json::Error> {
    let secret = Secret {
        metadata: ObjectMeta {
            annotations: Some([(TIMES_ANNOTATION.to_owned(), tokens.times())].into()),
            ..metadata(plan, plan.names.token_secret())
        },
        data: Some(tokens.data()),
        type_: Some("Opaque".to_owned()),
        ..Secret::default()
    };
    desired(ObjectKind::Secret, &secret)
}

fn desired(kind: ObjectKind, object: &impl Serialize) -> Result<DesiredObject, serde_json::Error> {
    let body = serde_json::to_value(object)?;
    let name = body["metadata"]["name"].as_str().unwrap_or_default().into();
    Ok(DesiredObject {
        key: ObjectKey { kind, name },
        body,
    })
}

fn metadata(plan: &Plan, name: String) -> ObjectMeta {
    ObjectMeta {
        name: Some(name),
        namespace: Some(plan.namespace.clone()),
        labels: Some(labels(plan)),
        owner_references: Some(vec![plan.owner()]),
        ..ObjectMeta::default()
    }
}

/// Returns the labels of the shared instance's objects and pods.
fn labels(plan: &Plan) -> BTreeMap<String, String> {
    BTreeMap::from([(INSTANCE.to_owned(), plan.names.app_id().to_owned())])
}

fn selector(plan: &Plan) -> LabelSelector {
    LabelSelector {
        match_labels: Some(labels(plan)),
        ..LabelSelector::default()
    }
}

#[cfg(test)]
mod tests;
