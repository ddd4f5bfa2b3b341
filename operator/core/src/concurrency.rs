//! Finds the workflow concurrency limits that the installed scheduler cannot enforce.
//!
//! With etcd, each scheduler replica enforces its share of a limit. A share is at least 1, because
//! the replica's jobs would otherwise never run.

use k8s_openapi::api::apps::v1::StatefulSet;
use serde_json::Value;
use trilby_diagnostics::lint::scheduler_limits;

/// Label that the Helm chart sets on the pods of a scheduler that does not use etcd.
const JOB_STORE: &str = "trilby.dev/job-store";

/// Returns the number of replicas that divide each limit. With PostgreSQL, only the leader fires
/// jobs.
pub fn dividing_replicas(scheduler: &StatefulSet) -> u32 {
    let replicas = scheduler.spec.as_ref().and_then(|spec| {
        let metadata = spec.template.metadata.as_ref();
        let labels = metadata.and_then(|metadata| metadata.labels.as_ref());
        if labels.is_some_and(|labels| labels.contains_key(JOB_STORE)) {
            return None;
        }
        u32::try_from(spec.replicas?).ok()
    });
    replicas.unwrap_or(1)
}

/// Returns a warning for the first limit in the `spec` of a Configuration that is below `replicas`.
pub(crate) fn exceeded_limit(spec: &Value, replicas: u32) -> Option<String> {
    let mut limits = scheduler_limits(&spec["workflow"]);
    let (field, limit) = limits.find(|(_, limit)| *limit < u64::from(replicas))?;
    Some(format!(
        "{field}: up to {replicas} invocations run concurrently instead of {limit}, because each \
         scheduler replica allows at least one; use a limit of {replicas} or more, or a single \
         scheduler replica"
    ))
}
