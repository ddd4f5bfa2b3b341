//! Facts about Knative Serving.

use std::collections::BTreeMap;

/// Label that Knative sets on the pods of a revision (Knative: `pkg/apis/serving/register.go`).
pub const REVISION: &str = "serving.knative.dev/revision";

/// Name of the container that Knative adds to each pod of a revision.
pub const QUEUE_PROXY: &str = "queue-proxy";

/// Port of the cluster-local address of a Knative Service, for HTTP/1.1 and HTTP/2.
pub const SERVICE_PORT: u16 = 80;

/// Returns the annotation that the sidecar of a revision's pod needs, unless `annotations` already
/// has it. The annotation moves daprd's metrics off port 9090, on which Knative's `queue-proxy`
/// container listens (Knative: `pkg/networking/constants.go`).
pub fn missing_metrics_port(
    annotations: &BTreeMap<String, String>,
) -> Option<(&'static str, String)> {
    const KEY: &str = "dapr.io/metrics-port";
    (!annotations.contains_key(KEY)).then(|| (KEY, "9095".to_owned()))
}
