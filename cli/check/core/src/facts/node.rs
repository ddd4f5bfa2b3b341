//! Nodes, reduced to the fields that checks use. The kubelet updates a node's status every few
//! minutes, but these updates do not affect the reduced node.

use jiff::Timestamp;
use serde_json::{Value, json};

/// Reduces a node to its `zone` and `skew`. The skew is how far the node's clock is ahead of the
/// API server's clock, in whole minutes.
pub(super) fn reduce(node: &Value) -> Value {
    let zone = &node["metadata"]["labels"]["topology.kubernetes.io/zone"];
    json!({"zone": zone, "skew": skew(node)})
}

/// Returns the clock skew of a node, in minutes. The skew is the difference between the kubelet's
/// heartbeat timestamp and the time at which the API server recorded that heartbeat.
fn skew(node: &Value) -> Option<i64> {
    let time = |value: &Value| value.as_str()?.parse::<Timestamp>().ok();
    let mut conditions = node["status"]["conditions"].as_array()?.iter();
    let ready = conditions
        .find(|condition| condition["type"] == "Ready" && condition["status"] == "True")?;
    let mut writers = node["metadata"]["managedFields"].as_array()?.iter();
    let kubelet = writers
        .find(|writer| writer["manager"] == "kubelet" && writer["subresource"] == "status")?;
    let skew = time(&ready["lastHeartbeatTime"])?.duration_since(time(&kubelet["time"])?);
    Some(skew.as_mins())
}
