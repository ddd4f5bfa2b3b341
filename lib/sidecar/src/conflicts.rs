//! Finds settings in a pod's spec that keep daprd from starting.
//!
//! The warnings are not fatal, because the spec does not prove the failure. For example, a node may
//! resolve cluster names, and a container may declare a port without listening on it.

use k8s_openapi::api::core::v1::Container;
use trilby_diagnostics::Reason;
use trilby_model::quoted;

use crate::{Candidate, Listener, Warning, pod::Spec};

/// Folder from which Kubernetes clients read the service account token.
const TOKEN_FOLDER: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// The reason why a pod uses the DNS servers of its node instead of the cluster's DNS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeDns {
    /// The pod uses the host network, where the policy `ClusterFirst` acts as `Default`.
    HostNetwork,
    /// The pod has the policy `Default`.
    DefaultPolicy,
}

// === impl NodeDns ===

impl NodeDns {
    /// Evaluates a pod's `hostNetwork` and `dnsPolicy`. Returns `None` if the pod uses the cluster's
    /// DNS or configures its own servers.
    pub fn of(host_network: bool, policy: &str) -> Option<Self> {
        match (host_network, policy) {
            (true, "" | "ClusterFirst" | "Default") => Some(Self::HostNetwork),
            (false, "Default") => Some(Self::DefaultPolicy),
            _ => None,
        }
    }

    /// Returns the field that causes the problem, and the effect.
    pub const fn problem(self) -> &'static str {
        match self {
            Self::HostNetwork => {
                "spec.hostNetwork: the pod uses the node's DNS, so daprd cannot resolve the control plane"
            }
            Self::DefaultPolicy => {
                "spec.dnsPolicy: \"Default\" selects the node's DNS, so daprd cannot resolve the \
                 control plane"
            }
        }
    }

    /// Returns the change that gives the pod the cluster's DNS.
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::HostNetwork => "set `dnsPolicy: ClusterFirstWithHostNet` in the pod spec",
            Self::DefaultPolicy => "set `dnsPolicy: ClusterFirst` in the pod spec",
        }
    }
}

// === impl Candidate ===

impl Candidate {
    /// Returns a warning for each conflict between the pod's spec and its `daprd` container.
    pub(crate) fn conflicts(&self, daprd: &Container) -> Vec<Warning> {
        let spec = &self.pod.spec;
        let listeners = Listener::all(daprd).into_iter();
        let ports = listeners.filter_map(|listener| port_conflict(spec, listener));
        let token = self.missing_token(daprd);
        node_dns(spec)
            .into_iter()
            .chain(ports)
            .chain(token)
            .collect()
    }

    /// daprd exits if its built-in secret store finds neither a service account token nor a
    /// kubeconfig (Dapr: `pkg/runtime/runtime.go`). The token for sentry is a separate volume.
    fn missing_token(&self, daprd: &Container) -> Option<Warning> {
        let mut mounts = daprd.volume_mounts.iter().flatten();
        let mut variables = daprd.env.iter().flatten();
        let has_credentials = self.pod.spec.automount_service_account_token != Some(false)
            || mounts.any(|mount| mount.mount_path.starts_with(TOKEN_FOLDER))
            || variables.any(|variable| variable.name == "KUBECONFIG");
        (!has_credentials && !self.options.services.no_secret_store).then(|| {
            let text = format!(
                "spec.automountServiceAccountToken: daprd exits without the token, which its \
                 built-in secret store needs; {}",
                Reason::ServiceAccountTokenMissing.remedy()
            );
            Warning::with_reason(Reason::ServiceAccountTokenMissing, text)
        })
    }
}

fn node_dns(spec: &Spec) -> Option<Warning> {
    let dns = NodeDns::of(spec.host_network, &spec.dns_policy)?;
    let text = format!("{}; {}", dns.problem(), dns.remedy());
    Some(Warning::with_reason(Reason::ClusterDnsMissing, text))
}

fn port_conflict(spec: &Spec, listener: Listener) -> Option<Warning> {
    // Other init containers exit before daprd starts.
    let sidecars = spec
        .init_containers
        .iter()
        .filter(|container| container.restart_policy == "Always");
    let mut containers = spec.containers.iter().chain(sidecars);
    let container = containers.find(|container| container.declares_tcp_port(listener.port))?;
    let text = format!(
        "container {}: daprd listens on the declared port {}; if the container also listens there, \
         one of the two fails to start; {}",
        quoted(&container.name),
        listener.port,
        listener.remedy()
    );
    Some(Warning::with_reason(Reason::SidecarPortConflict, text))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use crate::testing::{config, injected, inputs, pod};

    fn warnings(annotations: &[(&str, &str)], spec: &Value) -> Vec<String> {
        let mut pod = pod(annotations);
        json_patch::merge(&mut pod["spec"], spec);
        let warnings = injected(&pod, &config(), &inputs(), &[]).warnings;
        warnings.iter().map(ToString::to_string).collect()
    }

    fn port(number: i32) -> Value {
        json!({"containers": [{"name": "main", "ports": [{"containerPort": number}]}]})
    }

    fn init(restart_policy: Option<&str>) -> Value {
        json!({"initContainers": [{"name": "init", "restartPolicy": restart_policy,
            "ports": [{"containerPort": 9090, "protocol": "TCP"}]}]})
    }

    fn no_token() -> Value {
        json!({"automountServiceAccountToken": false, "volumes": [{"name": "token"}]})
    }

    #[rstest]
    #[case(&[], json!({"hostNetwork": true}), "`dnsPolicy: ClusterFirstWithHostNet`")]
    #[case(&[], json!({"hostNetwork": true, "dnsPolicy": "ClusterFirst"}), "WithHostNet`")]
    #[case(&[], json!({"dnsPolicy": "Default"}), "`dnsPolicy: ClusterFirst`")]
    #[case(&[], port(9090), "`dapr.io/metrics-port`")]
    #[case(&[], init(Some("Always")), "container \"init\"")]
    #[case(&[], port(50001), "`dapr.io/grpc-port`")]
    #[case(&[], port(50002), "`dapr.io/internal-grpc-port`")]
    #[case(&[], port(3500), "no annotation")]
    #[case(&[], port(3500), "port 3500; if the container also listens there, one of the two fails")]
    #[case(&[], port(3501), "no annotation")]
    #[case(&[("metrics-port", "8080")], port(8080), "`dapr.io/metrics-port`")]
    #[case(&[("enable-metrics", "false")], port(9090), "`dapr.io/enable-metrics`")]
    #[case(&[("enable-debug", "true")], port(40000), "`dapr.io/debug-port`")]
    #[case(&[("enable-profiling", "true")], port(7777), "`dapr.io/enable-profiling`")]
    #[case(&[], no_token(), "`dapr.io/disable-builtin-k8s-secret-store`")]
    fn warns_with_the_remedy(
        #[case] annotations: &[(&str, &str)],
        #[case] spec: Value,
        #[case] expected: &str,
    ) {
        let warnings = warnings(annotations, &spec);
        assert!(
            matches!(&warnings[..], [text] if text.contains(expected)),
            "{warnings:?}"
        );
    }

    #[rstest]
    #[case(&[], json!({"hostNetwork": true, "dnsPolicy": "ClusterFirstWithHostNet"}))]
    #[case(&[], json!({"hostNetwork": true, "dnsPolicy": "None"}))]
    #[case(&[], port(7777))]
    #[case(&[], init(None))]
    #[case(&[], json!({"containers": [{"ports": [{"containerPort": 9090, "protocol": "UDP"}]}]}))]
    #[case(&[("metrics-port", "9095")], port(9090))]
    #[case(&[("unix-domain-socket-path", "/tmp")], port(3500))]
    #[case(&[("disable-builtin-k8s-secret-store", "true")], no_token())]
    #[case(&[("env", "KUBECONFIG=/config")], no_token())]
    #[case(&[("volume-mounts", "token:/var/run/secrets/kubernetes.io/serviceaccount")], no_token())]
    fn accepts_pods_that_work(#[case] annotations: &[(&str, &str)], #[case] spec: Value) {
        assert_eq!(warnings(annotations, &spec), [""; 0]);
    }

    #[rstest]
    fn ignores_fields_of_an_unexpected_shape(
        #[values(json!("a"), json!(1.5), json!({"a": 1}), json!([7]), json!([{"containerPort": "a"}]))]
        value: Value,
    ) {
        let spec = json!({"hostNetwork": value, "dnsPolicy": value, "automountServiceAccountToken": value,
            "containers": [{"name": "main", "ports": value, "restartPolicy": value}]});
        assert_eq!(warnings(&[], &spec), [""; 0]);
    }
}
