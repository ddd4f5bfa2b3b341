//! Shortens the TCP keepalive of a pod, so that daprd notices the loss of placement's node.
//!
//! daprd only reads from its placement stream, and its dialer leaves the keepalive timers to the kernel
//! (Dapr: `pkg/actors/internal/placement`). By default, daprd therefore keeps an outdated actor table
//! for two hours.

use k8s_openapi::api::core::v1::Sysctl;

use crate::{Candidate, operations::Operations};

/// Kubernetes allows both sysctls by default. With the kernel's nine probes, a silent connection closes
/// after 28 seconds.
const SYSCTLS: [(&str, &str); 2] = [
    ("net.ipv4.tcp_keepalive_time", "10"),
    ("net.ipv4.tcp_keepalive_intvl", "2"),
];

pub(crate) fn sysctls() -> impl Iterator<Item = Sysctl> {
    SYSCTLS.into_iter().map(|(name, value)| Sysctl {
        name: name.into(),
        value: value.into(),
    })
}

// === impl Candidate ===

impl Candidate {
    /// Adds the sysctls that the pod does not set itself. Kubernetes would reject them on Windows,
    /// and in the host's network.
    pub(crate) fn add_keepalive(
        &self,
        operations: &mut Operations,
    ) -> Result<(), serde_json::Error> {
        let spec = &self.pod.spec;
        let is_windows = self.pod.is_windows() || spec.node_selector.os == "windows";
        if !self.options.services.tcp_keepalive || spec.host_network || is_windows {
            return Ok(());
        }
        let context = spec.security_context.as_ref();
        if context.is_none() {
            operations.add(&["spec", "securityContext"], serde_json::Map::new())?;
        }
        let own = context.map_or(&[][..], |context| &context.sysctls);
        if own.is_empty() {
            operations.add(&["spec", "securityContext", "sysctls"], [(); 0])?;
        }
        // The parts of a name can also be separated by slashes.
        let is_set = |name: &str| own.iter().any(|own| own.name.replace('/', ".") == name);
        sysctls()
            .filter(|sysctl| !is_set(&sysctl.name))
            .try_for_each(|sysctl| {
                operations.add(&["spec", "securityContext", "sysctls", "-"], sysctl)
            })
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use crate::TCP_KEEPALIVE;
    use crate::testing::{config, injected, inputs, pod};

    fn context_after_injection(field: &str, value: Value) -> Value {
        let mut pod = pod(&[]);
        pod["metadata"]["annotations"][TCP_KEEPALIVE] = json!("true");
        pod["spec"][field] = value;
        injected(&pod, &config(), &inputs(), &[]).pod["spec"]["securityContext"].take()
    }

    #[rstest]
    #[case(json!(null))]
    #[case(json!({"runAsUser": 7}))]
    #[case(json!({"sysctls": null}))]
    fn adds_the_sysctls_and_keeps_other_fields(#[case] before: Value) {
        let after = context_after_injection("securityContext", before.clone());
        assert_eq!(
            after["sysctls"],
            json!(super::sysctls().collect::<Vec<_>>())
        );
        assert_eq!(after["runAsUser"], before["runAsUser"]);
    }

    #[rstest]
    #[case("net.ipv4.tcp_keepalive_time")]
    #[case("net/ipv4/tcp_keepalive_time")]
    fn own_sysctl_of_the_pod_wins(#[case] name: &str) {
        let own = json!({"name": name, "value": "60"});
        let after = context_after_injection("securityContext", json!({"sysctls": [own]}));
        let added = json!({"name": "net.ipv4.tcp_keepalive_intvl", "value": "2"});
        assert_eq!(after["sysctls"], json!([own, added]));
    }

    #[rstest]
    #[case("hostNetwork", json!(true))]
    #[case("os", json!({"name": "windows"}))]
    #[case("nodeSelector", json!({"kubernetes.io/os": "windows"}))]
    fn skips_pods_that_cannot_have_sysctls(#[case] field: &str, #[case] value: Value) {
        assert_eq!(context_after_injection(field, value), Value::Null);
    }
}
