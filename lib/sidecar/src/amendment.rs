//! Adapts an injected pod to the containers that later webhooks add, such as a mesh's proxy.
//!
//! The API server calls the injector a second time if another webhook changes the pod after the
//! first call (`reinvocationPolicy: IfNeeded`).

use json_patch::{Patch, PatchOperation, RemoveOperation, jsonptr::PointerBuf};
use trilby_model::{
    DAPRD,
    shared::{INSTANCE, PROXY, SIDECAR_INJECTED},
};

use crate::{Injection, operations::Operations, pod::AdmissionPod, shutdown};

/// Returns the patch for a pod that already has daprd. Returns `None` if nothing has to change, or
/// if the pod's author added daprd instead of Trilby.
pub(crate) fn amend(pod: &AdmissionPod) -> Option<Injection> {
    let native_sidecars = [(SIDECAR_INJECTED, DAPRD), (INSTANCE, PROXY)];
    let has_label = |(label, _): &(&str, &str)| pod.metadata.labels.contains_key(*label);
    let (_, native_sidecar) = native_sidecars.into_iter().find(has_label)?;
    let mut operations = Operations::default();
    operations.extend(shutdown::missing_hooks(pod));
    operations
        .list
        .extend(remove_startup_probe(pod, native_sidecar));
    (!operations.list.is_empty()).then(|| Injection {
        patch: Patch(operations.list),
        warnings: Vec::new(),
    })
}

/// Returns the operation that removes the startup probe of a native sidecar, if the probe would
/// cause a deadlock. See [`AdmissionPod::has_late_proxy`] and [`AdmissionPod::has_companion`].
fn remove_startup_probe(pod: &AdmissionPod, name: &str) -> Option<PatchOperation> {
    let mut init_containers = pod.spec.init_containers.iter().enumerate();
    let (index, sidecar) = init_containers.find(|(_, container)| container.name == name)?;
    let may_deadlock = pod.has_late_proxy() || (name == DAPRD && pod.has_companion());
    (sidecar.startup_probe.is_some() && may_deadlock).then(|| {
        let path = ["spec", "initContainers", &index.to_string(), "startupProbe"];
        let path = PointerBuf::from_tokens(path);
        PatchOperation::Remove(RemoveOperation { path })
    })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use crate::{
        InjectionPlan, SidecarConfig, Skip,
        testing::{admitted, config, injected, inputs, pod},
    };

    fn with_delay() -> SidecarConfig {
        SidecarConfig {
            shutdown_delay: 7,
            ..config()
        }
    }

    /// Returns the pod after the injector's first call.
    fn first_call(pod: &Value) -> Value {
        injected(pod, &with_delay(), &inputs(), &[]).pod
    }

    /// Returns the pod after the injector's second call, and checks that a third call would change
    /// nothing.
    fn second_call(mut pod: Value) -> Value {
        if let InjectionPlan::Amend(injection) = admitted(&pod, true, &with_delay()).plan {
            json_patch::patch(&mut pod, &injection.patch).unwrap();
        }
        let third = admitted(&pod, true, &with_delay()).plan;
        assert!(matches!(third, InjectionPlan::Skip(Skip::Injected, _)));
        pod
    }

    fn insert(pod: &mut Value, list: &str, index: usize, container: Value) {
        let containers = pod["spec"][list].as_array_mut().unwrap();
        containers.insert(index, container);
    }

    #[rstest]
    #[case::appended(2, json!({"name": "istio-proxy"}))]
    #[case::prepended(0, json!({"name": "linkerd-proxy", "lifecycle": {"postStart": {"exec": {}}}}))]
    #[case::not_a_mesh(2, json!({"name": "vault-agent"}))]
    fn added_container_runs_as_long_as_the_app(#[case] index: usize, #[case] container: Value) {
        let mut pod = first_call(&pod(&[]));
        insert(&mut pod, "containers", index, container);
        let mut expected = pod.clone();
        expected["spec"]["containers"][index]["lifecycle"]["preStop"] =
            json!({"sleep": {"seconds": 7}});
        assert_eq!(second_call(pod), expected);
    }

    #[test]
    fn added_container_keeps_its_own_hook() {
        let mut pod = first_call(&pod(&[]));
        let proxy = json!({"name": "istio-proxy", "lifecycle": {"preStop": {"exec": {}}}});
        insert(&mut pod, "containers", 2, proxy);
        assert_eq!(second_call(pod.clone()), pod);
    }

    /// The app's own `sleep` hook exempts the pod from the delay, and is not copied.
    #[rstest]
    #[case::no_delay(&[("block-shutdown-duration", "1s")], Value::Null)]
    #[case::own_sleep(&[], json!({"preStop": {"sleep": {"seconds": 9}}}))]
    fn pod_without_the_delay_is_unchanged(
        #[case] annotations: &[(&str, &str)],
        #[case] lifecycle: Value,
    ) {
        let mut pod = pod(annotations);
        pod["spec"]["containers"][0]["lifecycle"] = lifecycle;
        let mut pod = first_call(&pod);
        insert(&mut pod, "containers", 2, json!({"name": "istio-proxy"}));
        assert_eq!(second_call(pod.clone()), pod);
    }

    #[rstest]
    #[case::classic_istio("containers", 1, "istio-proxy", false)]
    #[case::classic_linkerd("containers", 0, "linkerd-proxy", false)]
    #[case::native_after_daprd("initContainers", 1, "istio-proxy", false)]
    #[case::native_before_daprd("initContainers", 0, "istio-proxy", true)]
    #[case::database_proxy("containers", 1, "cloud-sql-proxy", false)]
    #[case::knative("containers", 1, "queue-proxy", true)]
    fn native_daprd_does_not_wait_for_a_proxy_that_starts_later(
        #[case] list: &str,
        #[case] index: usize,
        #[case] name: &str,
        #[case] has_probe: bool,
    ) {
        let mut pod = first_call(&pod(&[("enable-native-sidecar", "true")]));
        insert(&mut pod, list, index, json!({"name": name}));
        let text = second_call(pod).to_string();
        assert_eq!(text.contains("startupProbe"), has_probe, "{text}");
    }

    #[test]
    fn native_daprd_does_not_wait_for_a_proxy_from_an_earlier_webhook() {
        let mut pod = pod(&[("enable-native-sidecar", "true")]);
        insert(&mut pod, "containers", 1, json!({"name": "istio-proxy"}));
        assert!(!first_call(&pod).to_string().contains("startupProbe"));
    }

    #[test]
    fn shared_instance_does_not_wait_for_a_classic_proxy() {
        let mut pod = pod(&[]);
        pod["metadata"]["labels"]["trilby.dev/instance"] = json!("app1");
        pod["spec"] = json!({"initContainers": [{"name": "proxy", "startupProbe": {}}],
            "containers": [{"name": "daprd"}, {"name": "istio-proxy"}]});
        assert!(!second_call(pod).to_string().contains("startupProbe"));
    }

    #[test]
    fn daprd_from_the_pod_template_is_unchanged() {
        let mut pod = pod(&[]);
        pod["spec"]["initContainers"] = json!([{"name": "daprd", "startupProbe": {}}]);
        insert(&mut pod, "containers", 1, json!({"name": "istio-proxy"}));
        assert_eq!(second_call(pod.clone()), pod);
    }
}
