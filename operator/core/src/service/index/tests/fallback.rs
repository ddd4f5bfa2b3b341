//! Tests the Service of a workload that cannot use the shared instance that its mode requests.

use super::*;

fn has_service(index: &ServiceIndex) -> bool {
    matches!(index.plan(&checkout()), ServicePlan::Apply(_))
}

#[rstest]
#[case::default_mode(json!({}))]
#[case::named_mode(json!({"trilby.dev/mode": "shared-daemonset"}))]
fn needs_a_service_while_a_component_is_an_obstacle(#[case] annotations: Value) {
    let mut index = empty();
    index.apply_namespace("shop", mode("shared-deployment"));
    index.apply_workload(annotated("web", &annotations));
    let metadata = json!([{"name": "consumerID", "value": "{podName}"}]);
    let spec = json!({"type": "pubsub.redis", "metadata": metadata});
    let bus = ComponentProfile::read(&json!({"metadata": {"name": "bus"}, "spec": spec}));
    index.apply_component(&NamespacedName::new("store", "bus"), bus.clone());
    assert!(!has_service(&index));

    let name = NamespacedName::new("shop", "bus");
    assert_eq!(index.apply_component(&name, bus.clone()), keys());
    assert_eq!(index.apply_component(&name, bus), BTreeSet::new());
    assert!(has_service(&index));
    assert_eq!(index.apply_component(&name, None), keys());
    assert!(!has_service(&index));
}

#[rstest]
#[case("false", true)]
#[case("true", false)]
fn considers_the_defaults_of_the_injector(#[case] relay: &str, #[case] expected: bool) {
    let defaults = json!({"trilby.dev/relay": relay}).to_string();
    let modes = Modes::new(Some(Mode::SharedDeployment), defaults.parse().unwrap());
    let mut index = ServiceIndex::new(true, modes);
    let socket = json!({"dapr.io/unix-domain-socket-path": "/tmp"});
    index.apply_workload(annotated("web", &socket));
    assert_eq!(has_service(&index), expected);
}
