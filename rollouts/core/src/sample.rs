//! Reads the state of a sidecar from its metadata and metrics (Dapr: `pkg/api/http/metadata.go`,
//! `pkg/diagnostics`).

use std::net::SocketAddr;

use serde_json::Value;
use trilby_crds::sidecar_rollout::{
    Baseline, Cause, Connection, Restart, SidecarRolloutStatus, Step, WorkloadRef,
};
use trilby_diagnostics::prometheus::series;
use trilby_model::{Release, pod::PUBLIC_PORT};

use crate::{
    cluster::{Cluster, ObservedPod},
    json::items,
    printable::printable,
};

/// Maximum number of new pods of a workload that are sampled.
const MAX_SAMPLES: usize = 3;
/// gRPC statuses that indicate a fault of the server instead of the request.
const GRPC_SERVER_ERRORS: [&str; 4] = ["Unknown", "DeadlineExceeded", "Internal", "Unavailable"];
/// The first daprd that hosts no actors without an actor state store (Dapr: `pkg/actors/actors.go`).
const ACTORS_NEED_STORE_SINCE: Release = Release::new([1, 18, 3]);

/// The URLs from which the state of one sidecar is read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SampleRequest {
    /// The workload of the sidecar.
    pub workload: WorkloadRef,
    /// Name of the sidecar's pod.
    pub pod: String,
    /// URL of the sidecar's metadata.
    pub metadata_url: String,
    /// URL of the sidecar's metrics, if its container declares that port.
    pub metrics_url: Option<String>,
}

impl SampleRequest {
    /// Returns `None` if the pod is not ready.
    pub(crate) fn new(workload: &WorkloadRef, pod: &ObservedPod) -> Option<Self> {
        let ip = pod.ready_since.and(pod.address)?;
        let url = |port, path| format!("http://{}{path}", SocketAddr::new(ip, port));
        Some(Self {
            workload: workload.clone(),
            pod: pod.name.to_string(),
            metadata_url: url(PUBLIC_PORT, "/v1.0/metadata"),
            metrics_url: pod.metrics_port.map(|port| url(port, "/")),
        })
    }
}

/// Returns the sidecars whose state the next round needs.
pub fn sample_requests(cluster: &Cluster, status: &SidecarRolloutStatus) -> Vec<SampleRequest> {
    let restarts = status.restarts.iter();
    restarts
        .flat_map(|restart| requests_for(cluster, restart))
        .collect()
}

fn requests_for(cluster: &Cluster, restart: &Restart) -> Vec<SampleRequest> {
    let owner = &restart.workload;
    // The clients of API keys control the error rate and the size of the metadata, and could
    // thereby halt the rollout of all namespaces.
    if cluster
        .workload(owner)
        .is_some_and(|workload| workload.has_api_keys)
    {
        return Vec::new();
    }
    let is_compared = restart.cause == Cause::Image && restart.baseline.is_some();
    let (annotation, limit) = match restart.step {
        Step::Pending => (restart.previous_annotation.as_deref(), 1),
        Step::Updating | Step::Verifying if is_compared => {
            (Some(restart.annotation.as_str()), MAX_SAMPLES)
        }
        _ => return Vec::new(),
    };
    cluster
        .pods_with(owner, annotation)
        .filter_map(|pod| SampleRequest::new(owner, pod))
        .take(limit)
        .collect()
}

/// Reads the responses of a sidecar. Returns `None` if `metadata` is not daprd's metadata.
pub fn read_sample(metadata: &[u8], metrics: &str) -> Option<Baseline> {
    let metadata: Value = serde_json::from_slice(metadata).ok()?;
    let (calls, failed_calls) = calls(metrics);
    metadata["id"].is_string().then(|| Baseline {
        connections: connections(&metadata),
        features: features(&metadata),
        hosts_actors: metadata["actorRuntime"]["activeActors"][0].is_object()
            || metadata["workflows"]["connectedWorkers"].as_u64() > Some(0),
        calls,
        failed_calls,
    })
}

fn connections(metadata: &Value) -> Vec<Connection> {
    let mut connections = Vec::new();
    if metadata["actorRuntime"]["placement"] == "placement: connected" {
        connections.push(Connection::Placement);
    }
    if metadata["scheduler"]["connected_addresses"][0].is_string() {
        connections.push(Connection::Scheduler);
    }
    connections
}

/// Lists the features that every pod of a workload should have. Streaming subscriptions and workflow
/// workers are left out, because they come and go with the app's connections.
fn features(metadata: &Value) -> Vec<String> {
    let text = |value: &Value| printable(value.as_str().unwrap_or_default());
    let components = items(&metadata["components"])
        .map(|component| format!("Component {}", text(&component["name"])));
    let subscriptions = items(&metadata["subscriptions"])
        .filter(|subscription| subscription["type"] != "STREAMING")
        .map(|subscription| {
            let pubsub = text(&subscription["pubsubname"]);
            let topic = text(&subscription["topic"]);
            format!("subscription {pubsub}/{topic}")
        });
    let is_hosting = !lacks_actor_store(metadata);
    let actor_types = items(&metadata["actorRuntime"]["activeActors"])
        .filter(|_| is_hosting)
        .map(|actor| text(&actor["type"]))
        .filter(|name| !name.starts_with("dapr.internal."))
        .map(|name| format!("actor type {name}"));
    components.chain(subscriptions).chain(actor_types).collect()
}

/// Returns true if daprd needs an actor state store, and no Component could be one. Such a sidecar
/// still lists its actor types. The metadata does not say which Component has `actorStateStore`.
fn lacks_actor_store(metadata: &Value) -> bool {
    let release = metadata["runtimeVersion"].as_str().and_then(Release::parse);
    let mut capabilities =
        items(&metadata["components"]).flat_map(|component| items(&component["capabilities"]));
    release >= Some(ACTORS_NEED_STORE_SINCE) && !capabilities.any(|name| name == "ACTOR")
}

/// Returns the number of all calls and of failed calls. Health checks and the requests for this
/// sample do not count. Metrics with low cardinality have no path, so their HTTP calls do not count.
fn calls(metrics: &str) -> (i64, i64) {
    let is_call = |path: &&str| {
        !(path.is_empty() || path.contains("/healthz") || path.ends_with("/metadata"))
    };
    let http = series(metrics, "dapr_http_server_request_count")
        .filter(|(labels, _)| labels.get("path").is_some_and(is_call))
        .map(|(labels, count)| {
            (
                labels
                    .get("status")
                    .is_some_and(|status| status.starts_with('5')),
                count,
            )
        });
    let grpc = series(metrics, "dapr_grpc_io_server_completed_rpcs").map(|(labels, count)| {
        let status = labels.get("grpc_server_status");
        (
            status.is_some_and(|status| GRPC_SERVER_ERRORS.contains(status)),
            count,
        )
    });
    http.chain(grpc)
        .fold((0, 0), |(all, failed): (i64, i64), (is_failure, count)| {
            let count = count.max(0);
            (
                all.saturating_add(count),
                failed.saturating_add(if is_failure { count } else { 0 }),
            )
        })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    #[rstest]
    #[case("1.18.2", "TTL", true)]
    #[case("1.18.12", "TTL", false)]
    #[case("1.18.12", "ACTOR", true)]
    fn newer_daprd_hosts_actors_only_with_a_store(
        #[case] version: &str,
        #[case] capability: &str,
        #[case] is_hosted: bool,
    ) {
        let metadata = json!({
            "runtimeVersion": version, "components": [{"name": "store", "capabilities": [capability]}],
            "actorRuntime": {"activeActors": [{"type": "Cart"}]},
        });
        assert_eq!(
            features(&metadata).contains(&"actor type Cart".to_owned()),
            is_hosted
        );
    }

    #[test]
    fn reads_features_and_failed_calls() {
        let metadata = json!({
            "id": "cart", "components": [{"name": "store"}],
            "subscriptions": [{"pubsubname": "bus", "topic": "a"}, {"topic": "b", "type": "STREAMING"}],
            "actorRuntime": {"placement": "placement: connected",
                "activeActors": [{"type": "Cart"}, {"type": "dapr.internal.shop.cart.workflow"}]},
            "scheduler": {"connected_addresses": ["a:1"]},
        });
        let metrics = r#"
dapr_http_server_request_count{path="/v1.0/state/store",status="204"} 90
dapr_http_server_request_count{path="/v1.0/state/store",status="500"} 4
dapr_http_server_request_count{path="/v1.0/healthz",status="500"} 50
dapr_http_server_request_count{path="",status="500"} 10
dapr_grpc_io_server_completed_rpcs{grpc_server_status="NotFound"} 5
dapr_grpc_io_server_completed_rpcs{grpc_server_status="Unavailable"} 1
"#;
        let sample = read_sample(metadata.to_string().as_bytes(), metrics).unwrap();
        let expected = ["Component store", "subscription bus/a", "actor type Cart"];
        assert_eq!(sample.features, expected);
        assert_eq!(
            sample.connections,
            [Connection::Placement, Connection::Scheduler]
        );
        assert_eq!(
            (sample.hosts_actors, sample.calls, sample.failed_calls),
            (true, 100, 5)
        );
        assert_eq!(read_sample(b"{}", ""), None);
    }
}
