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
use k8s_openapi::api::core::v1::{PodSpec, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use trilby_model::DAPRD;
use trilby_model::shared::{APP_REVISION, HAS_API_KEYS, PROXY};

use super::inputs::TemplateInputs;
use super::metadata::{metadata, selector};
use crate::plan::Plan;
use crate::registry::quota::ResourceFields;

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
/// them then triggers a rollout. Also adapts the pod to the namespace's quotas.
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
    if let Some(pod) = &mut template.spec {
        add_proxy_resources(pod, &inputs.required_resources);
    }
    template
}

/// Copies the `required` requests and limits from daprd to the proxy, unless the proxy has its own.
/// The proxy gets no others, because a limit could throttle or terminate it.
fn add_proxy_resources(pod: &mut PodSpec, required: &ResourceFields) {
    let daprd = pod
        .containers
        .iter()
        .find(|container| container.name == DAPRD);
    let mut init_containers = pod.init_containers.iter_mut().flatten();
    if let Some(proxy) = init_containers.find(|container| container.name == PROXY)
        && proxy.resources.is_none()
    {
        proxy.resources = daprd.and_then(|daprd| required.copy(daprd.resources.as_ref()?));
    }
}

pub(super) fn deployment(plan: &Plan, template: PodTemplateSpec) -> Deployment {
    let strategy = RollingUpdateDeployment {
        max_surge: Some(IntOrString::Int(1)),
        max_unavailable: Some(IntOrString::Int(0)),
    };
    Deployment {
        metadata: workload_metadata(plan),
        spec: Some(DeploymentSpec {
            replicas: Some(plan.spec.replicas.unwrap_or(1)),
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

/// Builds the autoscaler. Like any other autoscaler, it scales the `SharedInstance`, so that the
/// Deployment has only one writer.
pub(super) fn autoscaler(plan: &Plan) -> Option<HorizontalPodAutoscaler> {
    let bounds = plan.spec.autoscaling.as_ref()?;
    let target = bounds.target_in_flight.unwrap_or(DEFAULT_TARGET_IN_FLIGHT);
    let instance = plan.owner().reference;
    Some(HorizontalPodAutoscaler {
        metadata: metadata(plan, plan.names.instance()),
        spec: Some(HorizontalPodAutoscalerSpec {
            scale_target_ref: CrossVersionObjectReference {
                api_version: Some(instance.api_version),
                kind: instance.kind,
                name: instance.name,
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

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use crate::fixtures::{self, at, instance, key, planned, shared};
    use crate::{Registry, WatchedKind, decide};

    fn daprd() -> Value {
        json!({"requests": {"cpu": "50m"}, "limits": {"cpu": "1", "memory": "1Gi"}})
    }

    /// Returns the pod template for an instance in a namespace with this quota and `LimitRange`.
    fn template(spec: &Value, hard: &Value, range: &Value) -> Value {
        let mut registry = Registry::default();
        registry.apply_workload(shared("web", 10));
        registry.apply_instance(instance(spec));
        let object = |spec| json!({"metadata": {"name": "a", "namespace": "shop"}, "spec": spec});
        registry.apply(WatchedKind::Quotas, &object(json!({"hard": hard})));
        registry.apply(
            WatchedKind::LimitRanges,
            &object(json!({"limits": [range]})),
        );
        let decision = decide(&registry, &key(), at(0));
        let inputs = decision.inputs.clone();
        json!(super::template(
            fixtures::template(&planned(decision)),
            &inputs
        ))
    }

    #[rstest]
    #[case::no_compute_quota(json!({"pods": "9"}), json!({}), Value::Null)]
    #[case::requests(
        json!({"cpu": "9", "requests.memory": "9Gi"}), json!({}),
        json!({"requests": {"cpu": "50m", "memory": "1Gi"}})
    )]
    #[case::limits(
        json!({"limits.cpu": "9"}), json!({}),
        json!({"requests": {"cpu": "50m"}, "limits": {"cpu": "1"}})
    )]
    #[case::limit_range_has_defaults(
        json!({"requests.cpu": "9", "limits.cpu": "9"}),
        json!({"type": "Container", "default": {"cpu": "2"}, "defaultRequest": {"cpu": "1"}}),
        Value::Null
    )]
    fn proxy_gets_only_the_resources_that_the_namespace_requires(
        #[case] hard: Value,
        #[case] range: Value,
        #[case] expected: Value,
    ) {
        let template = template(&json!({"resources": daprd()}), &hard, &range);
        assert_eq!(template["spec"]["initContainers"][0]["resources"], expected);
    }

    #[test]
    fn proxy_keeps_its_own_resources() {
        let own = json!({"limits": {"cpu": "3"}});
        let spec = json!({"resources": daprd(), "proxyResources": own});
        let template = template(&spec, &json!({"limits.cpu": "9"}), &json!({}));
        assert_eq!(template["spec"]["initContainers"][0]["resources"], own);
    }

    #[test]
    fn pod_labels_cannot_replace_the_labels_of_the_instance() {
        let spec = json!({"podLabels": {"team": "blue", "trilby.dev/instance": "cart"}});
        let labels = &template(&spec, &json!({}), &json!({}))["metadata"]["labels"];
        assert_eq!(labels["team"], "blue");
        assert_eq!(labels["trilby.dev/instance"], "checkout");
    }
}
