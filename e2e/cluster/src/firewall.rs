//! Runs kube-router's firewall, which enforces `NetworkPolicies` with iptables and IP sets.

use std::{path::Path, process::Command};

use trilby_packaging::command::output;

/// Returns the flags that turn off all other parts of kube-router.
pub(crate) fn arguments(node: &str, kubeconfig: &Path) -> Vec<String> {
    vec![
        "--run-router=false".into(),
        "--run-service-proxy=false".into(),
        "--enable-cni=false".into(),
        format!("--service-cluster-ip-range={}", crate::network::SERVICES),
        format!("--hostname-override={node}"),
        format!("--kubeconfig={}", kubeconfig.display()),
    ]
}

/// Removes the rules and IP sets of the first node, which uses the host's network. kube-router's own
/// cleanup would also flush the host's IPVS table.
pub(crate) fn remove_rules() {
    let script =
        "iptables-save --table filter | grep -Ev 'KUBE-(ROUTER|POD-FW|NWPLCY)' | iptables-restore
        ipset list -name | grep -E '^KUBE-(SRC|DST)-' | xargs -rn1 ipset destroy";
    // A remaining rule affects only the addresses of pods that no longer exist.
    output(Command::new("sh").args(["-c", script])).ok();
}
