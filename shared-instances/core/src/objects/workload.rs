//! Builds the Deployment, DaemonSet and autoscaler of a shared instance. Rollouts wait for a new
//! pod to be ready before they stop an old one.

use k8s_openapi::api::apps::v1::{
    DaemonSet, DaemonSetSpec, DaemonSetUpdateStrategy, Deployment, DeploymentSpec,
    DeploymentStrategy, RollingUpdateDaemonSet, RollingUpdateDeployment,
};
use k8s_openapi::api::autoscaling::v2::{
    CrossVersionObjectReference, HorizontalPodAutoscaler, HorizontalPodAutoscalerSpec,
    MetricIdentifier, MetricSpec, MetricTarget, PodsMetricSource,
};
use k8s_openapi::api::core::v1::PodTemplateSpec;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use trilby_model::shared::{APP_REVISION, HAS_API_KEYS};

use super::inputs::TemplateInputs;
use super::metadata::{metadata, selector};
use crate::plan::Plan;

/// Proxy metric that counts in-flight requests to the app and to daprd. The autoscaler reads it
/// through a metrics adapter.
const IN_FLIGHT_METRIC: &str = "trilby_proxy_in_flight";
/// Default autoscaling target, in in-flight requests per pod.
const DEFAULT_TARGET_IN_FLIGHT: i32 = 100;
/// Time that a new pod must be ready before the rollout replaces the next one, in seconds.
const MIN_READY_SECONDS: i32 = 5;
const REVISION_HISTORY_LIMIT: i32 = 3;

/// Pod annotation that holds the digest of daprd's Configuration.
const CONFIGURATION: &str = "trilby.dev/configuration";
/// Pod annotation that holds the digest of the token that daprd requires.
const DAPRD_TOKEN: &str = "trilby.dev/daprd-token-digest";

/// Annotates the pod template with the values that daprd reads only at startup. A change to any of
/// them then triggers a rollout.
pub(super) fn template(mut template: PodTemplateSpec, inputs: &TemplateInputs) -> PodTemplateSpec {
    let annotations = [
        (CONFIGURATION, inputs.configuration.as_deref()),
        (DAPRD_TOKEN, inputs.daprd_token.as_deref()),
        (APP_REVISION, inputs.revision.as_deref()),
    ];
    let annotations = annotations
        .into_iter()
        .filter_map(|(key, value)| Some((key.to_owned(), value?.to_owned())));
    let metadata = template.metadata.get_or_insert_default();
    metadata
        .annotations
        .get_or_insert_default()
        .extend(annotations);
    template
}

/// Builds the Deployment. With autoscaling, `replicas` is left unset so that the autoscaler owns
/// that field.
pub(super) fn deployment(plan: &Plan, template: PodTemplateSpec) -> Deployment {
    let replicas = plan.spec.replicas.unwrap_or(1);
    let strategy = RollingUpdateDeployment {
        max_surge: Some(IntOrString::Int(1)),
        max_unavailable: Some(IntOrString::Int(0)),
    };
    Deployment {
        metadata: workload_metadata(plan),
        spec: Some(DeploymentSpec {
            replicas: plan.spec.autoscaling.is_none().then_some(replicas),
            selector: selector(plan),
            min_ready_seconds: Some(MIN_READY_SECONDS),
            revision_history_limit: Some(REVISION_HISTORY_LIMIT),
            strategy: Some(DeploymentStrategy {
                type_: Some("RollingUpdate".to_owned()),
                rolling_update: Some(strategy),
            }),
            template,
            ..DeploymentSpec::default()
        }),
        status: None,
    }
}

pub(super) fn daemon_set(plan: &Plan, template: PodTemplateSpec) -> DaemonSet {
    let strategy = RollingUpdateDaemonSet {
        max_surge: Some(IntOrString::Int(1)),
        max_unavailable: Some(IntOrString::Int(0)),
    };
    DaemonSet {
        metadata: workload_metadata(plan),
        spec: Some(DaemonSetSpec {
            selector: selector(plan),
            min_ready_seconds: Some(MIN_READY_SECONDS),
            revision_history_limit: Some(REVISION_HISTORY_LIMIT),
            update_strategy: Some(DaemonSetUpdateStrategy {
                type_: Some("RollingUpdate".to_owned()),
                rolling_update: Some(strategy),
            }),
            template,
        }),
        status: None,
    }
}

fn workload_metadata(plan: &Plan) -> ObjectMeta {
    let mut metadata = metadata(plan, plan.names.instance());
    if plan.keys.has_keys {
        let labels = metadata.labels.get_or_insert_default();
        labels.insert(HAS_API_KEYS.to_owned(), "true".to_owned());
    }
    metadata
}

pub(super) fn autoscaler(plan: &Plan) -> Option<HorizontalPodAutoscaler> {
    let bounds = plan.spec.autoscaling.as_ref()?;
    let target = bounds.target_in_flight.unwrap_or(DEFAULT_TARGET_IN_FLIGHT);
    let kind = plan.workload_kind().resource_type();
    Some(HorizontalPodAutoscaler {
        metadata: metadata(plan, plan.names.instance()),
        spec: Some(HorizontalPodAutoscalerSpec {
            scale_target_ref: CrossVersionObjectReference {
                api_version: Some(kind.api_version()),
                kind: kind.kind.to_owned(),
                name: plan.names.instance(),
            },
            min_replicas: bounds.min,
            max_replicas: bounds.max.or(bounds.min).unwrap_or(1),
            metrics: Some(vec![in_flight(target)]),
            ..HorizontalPodAutoscalerSpec::default()
        }),
        status: None,
    })
}

fn in_flight(target: i32) -> MetricSpec {
    MetricSpec {
        type_: "Pods".to_owned(),
        pods: Some(PodsMetricSource {
            metric: MetricIdentifier {
                name: IN_FLIGHT_METRIC.to_owned(),
                selector: None,
            },
            target: MetricTarget {
                type_: "AverageValue".to_owned(),
                average_value: Some(Quantity(target.to_string())),
                ..MetricTarget::default()
            },
        }),
        ..MetricSpec::default()
    }
}
