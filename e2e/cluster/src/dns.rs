use crate::kubectl::Kubectl;
use crate::paths::Paths;
use anyhow::Result;

const MANIFEST: &str = include_str!("../manifests/dns.yaml");

/// kubectl arguments that identify the `CoreDNS` Deployment.
pub(crate) const DEPLOYMENT: [&str; 3] = ["deployment", "coredns", "--namespace=kube-system"];

/// Deploys `CoreDNS`.
pub(crate) fn apply(kubectl: &Kubectl, paths: &Paths) -> Result<()> {
    kubectl.apply("dns.yaml", MANIFEST, paths)
}
