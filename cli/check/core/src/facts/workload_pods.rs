//! The pods that a workload creates.

use serde_json::Value;
use trilby_operator_core::template::is_finished_job;
use trilby_sidecar::{shared::PodProfile, workload::pod_of};

use crate::ObjectKey;

/// The pods of a workload that uses Dapr.
#[derive(Debug)]
pub(crate) struct Pods {
    pub(crate) profile: PodProfile,
    /// The number of pods that run permanently. `None` for a DaemonSet in a manifest file.
    pub(crate) count: Option<u32>,
}

impl Pods {
    /// Reads a workload that has a `kind`. Returns `None` if the workload creates no more pods.
    pub(super) fn read(key: &ObjectKey, workload: &Value) -> Option<Self> {
        let pod = pod_of(workload, &key.namespace).filter(|_| !is_finished_job(workload))?;
        let count = match &*key.kind {
            "Job" | "CronJob" => Some(0),
            "DaemonSet" => workload["status"]["desiredNumberScheduled"].as_u64(),
            _ => Some(workload["spec"]["replicas"].as_u64().unwrap_or(1)),
        };
        Some(Self {
            profile: PodProfile::read(&pod, &key.namespace),
            count: count.and_then(|count| count.try_into().ok()),
        })
    }
}
