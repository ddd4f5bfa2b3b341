//! Builds the Kubernetes objects that make up a shared instance.

mod access;
pub(crate) mod applied;
mod budget;
pub(crate) mod desired;
pub(crate) mod handover;
pub(crate) mod inputs;
mod lease;
mod metadata;
pub(crate) mod network;
mod route;
mod services;
mod workload;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, PodTemplateSpec, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use trilby_model::shared::RELAY_KEYS;

use self::desired::{DesiredObject, desired};
use self::inputs::TemplateInputs;
use self::metadata::metadata;
use crate::kind::ObjectKind;
use crate::plan::Plan;
use crate::relay_keys::{ROTATED_ANNOTATION, RelayKeys};
use crate::tokens::{TIMES_ANNOTATION, Tokens};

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
    objects.push(desired(Kind::Lease, &lease::lease(plan, inputs)?)?);
    objects.push(desired(Kind::ConfigMap, &usage(plan))?);
    for service in services::services(plan, inputs) {
        objects.push(desired(Kind::Service, &service)?);
    }
    for policy in &inputs.network.policies {
        objects.push(desired(Kind::NetworkPolicy, policy)?);
    }
    if let Some(budget) = budget::disruption(plan) {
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
        if let Some(tls) = &inputs.tls
            && route.supports_tls
        {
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

/// Builds the Secret that holds the tokens and the relay keys of a shared instance.
///
/// # Errors
///
/// Returns an error if the Secret cannot be serialized to JSON.
pub fn secret(
    plan: &Plan,
    tokens: &Tokens,
    keys: &RelayKeys,
) -> Result<DesiredObject, serde_json::Error> {
    let annotations = [
        (TIMES_ANNOTATION.to_owned(), tokens.times()),
        (ROTATED_ANNOTATION.to_owned(), keys.rotated().to_string()),
    ];
    let mut data = tokens.data();
    data.insert(RELAY_KEYS.to_owned(), ByteString(keys.data().into()));
    let secret = Secret {
        metadata: ObjectMeta {
            annotations: Some(annotations.into()),
            ..metadata(plan, plan.names.token_secret())
        },
        data: Some(data),
        type_: Some("Opaque".to_owned()),
        ..Secret::default()
    };
    desired(ObjectKind::Secret, &secret)
}

#[cfg(test)]
mod tests;
