//! Facts about pods with daprd, on which the services and the CLI must agree.

/// daprd's public port, which serves health checks and metadata without a token (Dapr:
/// `pkg/api/http`). Annotations cannot change it.
pub const PUBLIC_PORT: u16 = 3501;

/// Annotation that names the daprd image of a pod. It takes precedence over a sidecar rollout.
pub const SIDECAR_IMAGE: &str = "dapr.io/sidecar-image";

/// Type of the pod condition that sentry sets if all root certificates of the pod's sidecar expire
/// soon.
pub const ANCHORS_EXPIRING: &str = "trilby.dev/TrustAnchorsExpiring";

/// Label whose value is the hash that a Deployment appends to the name of its `ReplicaSet`.
pub const TEMPLATE_HASH: &str = "pod-template-hash";

/// Returns the name of a pod's Deployment, given the kind and name of the pod's controller and its
/// [`TEMPLATE_HASH`] label. Returns `None` if the pod does not belong to a Deployment.
pub fn deployment_name<'a>(kind: &str, name: &'a str, hash: Option<&str>) -> Option<&'a str> {
    let deployment = name.strip_suffix(hash?)?.strip_suffix('-')?;
    (kind == "ReplicaSet").then_some(deployment)
}
