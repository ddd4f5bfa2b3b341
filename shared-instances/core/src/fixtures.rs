//! Test fixtures for the app `checkout` in the namespace `shop`.

use k8s_openapi::api::core::v1::PodTemplateSpec;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};
use trilby_crds::shared_instance::SharedInstance;
use trilby_model::{NamespacedName, ObjectKey};
use trilby_sidecar::{Defaults, InjectionInputs, SidecarConfig};

use crate::manager::{MANAGED_BY, MANAGER};
use crate::registry::binding::Binding;
use crate::registry::item::Item;
use crate::{Action, Apps, BoundKind, Decision, Plan, Registry, WatchedKind};

// === impl Registry ===

impl Registry {
    pub(crate) fn apply_workload(&mut self, workload: Binding) -> Apps {
        self.insert(name(&workload), Item::Workload(Box::new(workload)))
    }

    pub(crate) fn delete_workload(&mut self, workload: &Binding) -> Apps {
        self.remove(&name(workload))
    }

    pub(crate) fn apply_instance(&mut self, instance: SharedInstance) -> Apps {
        let name = instance.metadata.name.clone().unwrap();
        let name = ObjectKey::typed(WatchedKind::Instances, "shop", &name);
        self.insert(name, Item::Instance(Box::new(instance)))
    }
}

fn name(workload: &Binding) -> ObjectKey<WatchedKind> {
    let key = &workload.key;
    ObjectKey::typed(WatchedKind::Workloads(key.kind), &key.namespace, &key.name)
}

/// The image of the proxy.
pub(crate) const PROXY: &str = "proxy:1";

pub(crate) fn at(seconds: i64) -> Timestamp {
    Timestamp::from_second(seconds).unwrap()
}

pub(crate) fn key() -> NamespacedName {
    NamespacedName::new("shop", "checkout")
}

/// Returns a workload that is `age` seconds old and has `annotations` in addition to the basic Dapr
/// annotations.
pub(crate) fn workload(kind: BoundKind, name: &str, age: i64, annotations: &Value) -> Binding {
    let mut all = json!({"dapr.io/enabled": "true", "dapr.io/app-id": "checkout"});
    for (key, value) in annotations.as_object().unwrap() {
        all[key] = value.clone();
    }
    let template = json!({"metadata": {"annotations": all}});
    let spec = match kind {
        BoundKind::CronJob => json!({"jobTemplate": {"spec": {"template": template}}}),
        _ => json!({"template": template}),
    };
    let object = json!({
        "metadata": {
            "name": name, "namespace": "shop", "uid": format!("uid-{name}"),
            "creationTimestamp": at(1_000_000 - age).to_string(),
        },
        "spec": spec,
    });
    Binding::read(kind, &object).unwrap()
}

/// Returns a Deployment with app port 8080 in `shared-deployment` mode.
pub(crate) fn shared(name: &str, age: i64) -> Binding {
    let annotations = json!({"trilby.dev/mode": "shared-deployment", "dapr.io/app-port": "8080"});
    workload(BoundKind::Deployment, name, age, &annotations)
}

/// Gives a Service of the instance this number of ready endpoints, and this number of others.
pub(crate) fn add_endpoints(registry: &mut Registry, service: &str, [ready, others]: [usize; 2]) {
    let endpoint = |ready| json!({"addresses": ["10.0.0.1"], "conditions": {"ready": ready}});
    let endpoints = [vec![endpoint(true); ready], vec![endpoint(false); others]].concat();
    let labels = json!({"trilby.dev/instance": "checkout", "kubernetes.io/service-name": service});
    let slice = json!({
        "metadata": {"name": service, "namespace": "shop", "labels": labels},
        "addressType": "IPv4", "endpoints": endpoints,
    });
    registry.apply(WatchedKind::EndpointSlices, &slice);
}

/// Gives the instance a Deployment with `current` pods, of which `ready` are ready.
pub(crate) fn add_deployment(registry: &mut Registry, ready: u8, current: u8) {
    let labels = json!({"trilby.dev/instance": "checkout"});
    let deployment = json!({
        "metadata": {"name": "checkout-shared", "namespace": "shop", "uid": "d", "labels": labels},
        "status": {"readyReplicas": ready, "replicas": current},
    });
    registry.apply(
        WatchedKind::Objects(crate::kind::ObjectKind::Deployment),
        &deployment,
    );
}

/// Returns a `SharedInstance` named `checkout` with the given spec.
pub(crate) fn instance(spec: &Value) -> SharedInstance {
    named("checkout", spec)
}

/// Returns a `SharedInstance` whose replicas the controller has already set, unless `spec` has them.
pub(crate) fn named(name: &str, spec: &Value) -> SharedInstance {
    let mut spec = spec.clone();
    let fields = spec.as_object_mut().unwrap();
    fields.entry("replicas").or_insert(1.into());
    let object = json!({
        "metadata": {
            "name": name, "namespace": "shop", "uid": format!("uid-{name}"), "generation": 3,
            "resourceVersion": "7", "creationTimestamp": at(0).to_string(),
        },
        "spec": spec,
    });
    serde_json::from_value(object).unwrap()
}

/// Returns a `SharedInstance` that is labeled as created from workload annotations.
pub(crate) fn managed(spec: &Value) -> SharedInstance {
    let mut instance = instance(spec);
    let label = (MANAGED_BY.to_owned(), MANAGER.to_owned());
    instance.metadata.labels = Some([label].into());
    instance
}

/// Returns the plan for a shared instance with the given spec and one bound workload.
pub(crate) fn plan(spec: &Value) -> Plan {
    let mut registry = Registry::default();
    registry.apply_workload(shared("web", 10));
    registry.apply_instance(instance(spec));
    add_endpoints(&mut registry, "checkout-sidecars", [0, 0]);
    planned(crate::decide(&registry, &key(), at(1_000_000)))
}

pub(crate) fn planned(decision: Decision) -> Plan {
    let mut plans = decision
        .actions
        .into_iter()
        .filter_map(|action| match action {
            Action::Apply(plan) => Some(*plan),
            _ => None,
        });
    plans.next().unwrap()
}

/// Uses `trilby-sidecar` to build the pod template for a plan.
pub(crate) fn template(plan: &Plan) -> PodTemplateSpec {
    let env = |name: &str| match name {
        "NAMESPACE" => Some("dapr-system".to_owned()),
        "SIDECAR_IMAGE" => Some("daprd:1".to_owned()),
        _ => None,
    };
    let (cluster, _) = SidecarConfig::read(&env, "", true).unwrap();
    let inputs = InjectionInputs {
        trust_anchors: "anchors".to_owned(),
        mtls: true,
        identity_token: true,
    };
    let instance = plan.instance(PROXY);
    instance
        .template(&cluster, &inputs, &Defaults::default())
        .unwrap()
        .template
}
