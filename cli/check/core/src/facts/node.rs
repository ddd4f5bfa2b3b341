//! Nodes, reduced to what checks look at: the kubelet writes them every few minutes.

use jiff::Timestamp;
use serde_json::{Value, json};

/// `zone`, and `skew`: by how many whole minutes its clock is ahead of the API server's.
pub(super) fn reduce(node: &Value) -> Value {
    let zone = &node["metadata"]["labels"]["topology.kubernetes.io/zone"];
    json!({"zone": zone, "skew": skew(node)})
}

/// The kubelet writes its own time into a heartbeat, and the API server notes when that was.
fn skew(node: &Value) -> Option<i64> {
    let time = |it: &Value| it.as_str()?.parse::<Timestamp>().ok();
    let mut conditions = node["status"]["conditions"].as_array()?.iter();
    let ready = conditions.find(|it| it["type"] == "Ready" && it["status"] == "True")?;
    let mut writers = node["metadata"]["managedFields"].as_array()?.iter();
    let kubelet = writers.find(|it| it["manager"] == "kubelet" && it["subresource"] == "status")?;
    let skew = time(&ready["lastHeartbeatTime"])?.duration_since(time(&kubelet["time"])?);
    Some(skew.as_mins())
}
