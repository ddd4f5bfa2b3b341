//! The names that the control plane would have on Kubernetes.

use crate::node::Node;

/// The namespace of the control plane.
pub const CONTROL_PLANE_NAMESPACE: &str = "dapr-system";
/// The trust domain of the control plane.
pub const TRUST_DOMAIN: &str = "cluster.local";
/// The namespace of the sidecars.
pub const APP_NAMESPACE: &str = "shop";
/// The app ID of the sidecars.
pub const APP_ID: &str = "checkout";

/// Returns the ID of a replica. Dapr's scheduler derives its DNS name from its ID.
pub(crate) fn id(node: Node) -> String {
    match node {
        Node::Scheduler(index) => format!("dapr-scheduler-server-{index}"),
        _ => node.to_string(),
    }
}

/// Returns the DNS name that the pod of a scheduler would have.
pub(crate) fn dns_name(scheduler: Node) -> String {
    let id = id(scheduler);
    format!("{id}.dapr-scheduler-server.{CONTROL_PLANE_NAMESPACE}.svc.{TRUST_DOMAIN}")
}
