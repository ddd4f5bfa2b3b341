//! Decides where a native sidecar goes among the pod's init containers, and whether the containers
//! after it wait for it.
//!
//! daprd serves its APIs and passes its startup probe before it waits for the app's port (Dapr:
//! `initRuntime` in `pkg/runtime/runtime.go`). An init container can therefore use those APIs.

use crate::{Candidate, Warning, options::START_BEFORE, pod::Container};

// === impl Candidate ===

impl Candidate {
    /// Returns the position of the init container before which daprd starts. Returns `None` if daprd
    /// starts after all init containers, which may prepare files for it.
    pub(crate) fn start_position(&self) -> Option<usize> {
        let name = self.options.container.start_before.as_ref()?;
        if !self.is_native() {
            return None;
        }
        let mut containers = self.pod.spec.init_containers.iter();
        containers.position(|container| container.name == *name)
    }

    /// Returns the init containers that start after daprd, with their positions before injection.
    pub(crate) fn later_init_containers(&self) -> impl Iterator<Item = (usize, &Container)> {
        let containers = self.pod.spec.init_containers.iter().enumerate();
        containers.skip(self.start_position().unwrap_or(usize::MAX))
    }

    /// Returns true if the containers after daprd should wait for it to start. They can wait only if
    /// daprd is a native sidecar. They must not wait if daprd itself may wait for one of
    /// them, for a mesh proxy or for a debugger client.
    pub(crate) fn blocks_app_start(&self) -> bool {
        let mut later = self.later_init_containers();
        let waits = self.containers(true).next().is_some()
            || later.any(|(_, container)| container.restart_policy == "Always")
            || self.pod.has_companion()
            || self.pod.has_late_proxy();
        self.is_native() && !waits && self.options.listen.debug_port.is_none()
    }

    /// Returns a warning if the init container that the annotation names cannot rely on daprd.
    pub(crate) fn start_order_warning(&self) -> Option<Warning> {
        let name = self.options.container.start_before.as_ref()?;
        let (problem, remedy) = if !self.is_native() {
            (
                "was ignored, because daprd is not a native sidecar",
                "set dapr.io/enable-native-sidecar to \"true\"",
            )
        } else if self.start_position().is_none() {
            (
                "is not an init container of the pod and was ignored",
                "use the name of an init container",
            )
        } else if !self.blocks_app_start() {
            (
                "does not wait for daprd, because daprd may need a container that starts later",
                "make this init container wait for /v1.0/healthz/outbound",
            )
        } else {
            return None;
        };
        Some(Warning::annotation(START_BEFORE, name, problem, remedy))
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;
    use crate::{
        Component,
        testing::{Injected, config, injected, inputs, pod},
    };

    fn inject(native: bool, before: &str, last: &Value, components: &[Component]) -> Injected {
        let mut pod = pod(&[
            ("enable-native-sidecar", &native.to_string()),
            ("unix-domain-socket-path", "/tmp"),
        ]);
        pod["metadata"]["annotations"][START_BEFORE] = before.into();
        pod["spec"]["initContainers"] = json!([{"name": "prepare"}, {"name": "migrate"}, last]);
        injected(&pod, &config(), &inputs(), components)
    }

    #[rstest]
    #[case::first(true, "prepare", "daprd prepare migrate last", None)]
    #[case::second(true, "migrate", "prepare daprd migrate last", None)]
    #[case::empty(true, "", "prepare migrate last daprd", None)]
    #[case::unknown(true, "main", "prepare migrate last daprd", Some("not an init"))]
    #[case::regular(false, "migrate", "prepare migrate last", Some("not a native"))]
    fn daprd_starts_before_the_named_init_container(
        #[case] native: bool,
        #[case] before: &str,
        #[case] order: &str,
        #[case] problem: Option<&str>,
    ) {
        let injected = inject(native, before, &json!({"name": "last"}), &[]);
        assert_eq!(injected.names("initContainers").join(" "), order);
        assert_eq!(injected.pod.to_string().contains("startupProbe"), native);
        assert_eq!(injected.warnings.len(), problem.iter().count());
        for (warning, problem) in injected.warnings.iter().zip(problem) {
            assert!(warning.as_str().contains(problem), "{warning}");
        }
    }

    #[test]
    fn components_start_earlier_and_later_init_containers_find_daprd() {
        let container = json!({"name": "store", "image": "store"}).to_string();
        let annotations = json!({"dapr.io/component-container": container});
        let component = json!({"metadata": {"name": "store", "annotations": annotations}});
        let components = [serde_json::from_value(component).unwrap()];
        let injected = inject(true, "migrate", &json!({"name": "last"}), &components);
        let order = ["prepare", "store", "daprd", "migrate", "last"];
        assert_eq!(injected.names("initContainers"), order);
        let containers = &injected.pod["spec"]["initContainers"];
        assert_eq!(containers[0], json!({"name": "prepare"}));
        for field in ["env", "volumeMounts"] {
            for later in [3, 4] {
                assert_eq!(containers[later][field], injected.container("main")[field]);
            }
        }
    }

    /// A Component may connect to that sidecar, which would wait for daprd's probe.
    #[test]
    fn a_later_native_sidecar_does_not_wait_for_daprd() {
        let proxy = json!({"name": "database-proxy", "restartPolicy": "Always"});
        let injected = inject(true, "migrate", &proxy, &[]);
        assert!(!injected.pod.to_string().contains("startupProbe"));
        assert!(injected.warnings[0].as_str().contains("does not wait"));
    }
}
