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
use trilby_sidecar::shared::ReplicaSize;

use super::inputs::TemplateInputs;
use super::metadata::{metadata, selector};
use crate::ResourceRules;
use crate::plan::Plan;
use crate::registry::observed::REPLICA_SIZE;

/// Proxy metric that counts in-flight requests to the app and to daprd. The autoscaler reads it
/// through a metrics adapter.
const IN_FLIGHT_METRIC: &str = "trilby_proxy_in_flight";
/// Default autoscaling target, in in-flight requests per pod.
const DEFAULT_TARGET_IN_FLIGHT: i32 = 100;
/// Time that a new pod must be ready before a Deployment replaces the next one, in seconds.
const MIN_READY_SECONDS: i32 = 5;
const REVISION_HISTORY_LIMIT: i32 = 3;

/// The flag of daprd that holds the address of the operator.
const OPERATOR_FLAG: &str = "--control-plane-address";

/// Pod annotation that holds the digest of daprd's Configuration.
const CONFIGURATION: &str = "trilby.dev/configuration";
/// Pod annotation that holds the digest of the token that daprd requires.
const DAPRD_TOKEN: &str = "trilby.dev/daprd-token-digest";

/// Annotates the pod template with the values that daprd reads only at startup. A change to any of
/// them then triggers a rollout. Also adapts the pod to the namespace's quotas.
pub(super) fn template(mut template: PodTemplateSpec, inputs: &TemplateInputs) -> PodTemplateSpec {
    let size = (inputs.size > ReplicaSize::ONE).then(|| inputs.size.sidecars().to_string());
    let annotations = [
        (REPLICA_SIZE, size.as_deref()),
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
        add_proxy_resources(pod, &inputs.resource_rules);
        announce_size(pod, inputs.size);
    }
    template
}

/// Makes daprd request its Components with the limits for this size.
fn announce_size(pod: &mut PodSpec, size: ReplicaSize) {
    let containers = pod.containers.iter_mut();
    let args = containers.flat_map(|container| container.args.iter_mut().flatten());
    if let Some(address) = args.skip_while(|arg| *arg != OPERATOR_FLAG).nth(1) {
        *address = size.mark(address);
    }
}

/// Gives the proxy its default resources, unless the `SharedInstance` sets them.
fn add_proxy_resources(pod: &mut PodSpec, rules: &ResourceRules) {
    let daprd = pod
        .containers
        .iter()
        .find(|container| container.name == DAPRD);
    let mut init_containers = pod.init_containers.iter_mut().flatten();
    if let Some(proxy) = init_containers.find(|container| container.name == PROXY)
        && proxy.resources.is_none()
    {
        let of_daprd = daprd.and_then(|daprd| daprd.resources.clone());
        proxy.resources = rules.for_proxy(&of_daprd.unwrap_or_default());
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
            replicas: Some(plan.scaling.replicas),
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
            // The DaemonSet controller has one timer for each object, and keeps the earliest. With a
            // surge, it can thus miss the end of a new pod's wait, and never finish the rollout.
            min_ready_seconds: None,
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

    /// The expected amounts are the requests for CPU and memory, followed by their limits.
    #[rstest]
    #[case::no_rule(json!({"pods": "9"}), json!({}), "10m 32Mi - -")]
    #[case::quota_for_requests(json!({"cpu": "9", "requests.memory": "9Gi"}), json!({}), "10m 32Mi - -")]
    #[case::quota_for_limits(json!({"limits.cpu": "9", "limits.memory": "9Gi"}), json!({}), "10m 32Mi 1 256Mi")]
    #[case::large_defaults(
        json!({}),
        json!({"type": "Container", "default": {"memory": "1Gi"}, "defaultRequest": {"memory": "1Gi"}}),
        "10m 32Mi - 256Mi"
    )]
    #[case::small_default(json!({}), json!({"type": "Container", "default": {"memory": "16Mi"}}), "10m 32Mi - 256Mi")]
    #[case::minimum(
        json!({"limits.memory": "9Gi"}),
        json!({"type": "Container", "min": {"cpu": "50m", "memory": "0.5Gi"}}),
        "50m 512Mi - 512Mi"
    )]
    #[case::maximum(json!({}), json!({"type": "Container", "max": {"memory": "24Mi"}}), "10m 24Mi - 24Mi")]
    #[case::ratio(
        json!({}),
        json!({"type": "Container", "maxLimitRequestRatio": {"cpu": "30", "memory": "3"}}),
        "34m 89478486 1 256Mi"
    )]
    #[case::pod(
        json!({}),
        json!({"type": "Pod", "min": {"cpu": "200m"}, "max": {"memory": "1152Mi"}}),
        "150m 32Mi - 128Mi"
    )]
    #[case::claims(json!({}), json!({"type": "PersistentVolumeClaim", "max": {"storage": "1Gi"}}), "10m 32Mi - -")]
    fn proxy_gets_small_resources_that_the_namespace_admits(
        #[case] hard: Value,
        #[case] range: Value,
        #[case] expected: &str,
    ) {
        let template = template(&json!({"resources": daprd()}), &hard, &range);
        let resources = &template["spec"]["initContainers"][0]["resources"];
        let amounts = ["requests", "limits"].map(|field| {
            ["cpu", "memory"].map(|name| resources[field][name].as_str().unwrap_or("-"))
        });
        assert_eq!(amounts.concat().join(" "), expected);
    }

    #[test]
    fn proxy_reserves_nothing_if_daprd_reserves_nothing() {
        let template = template(&json!({}), &json!({}), &json!({}));
        assert_eq!(
            template["spec"]["initContainers"][0]["resources"],
            Value::Null
        );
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
