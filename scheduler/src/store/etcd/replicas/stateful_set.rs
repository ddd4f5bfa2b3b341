//! Reads the desired replica count from the scheduler's own StatefulSet.

use std::time::Duration;

use k8s_openapi::api::apps::v1;
use kube::{Api, Client};
use tokio::time::{error::Elapsed, timeout};
use trilby_runtime::chain;

const TIMEOUT: Duration = Duration::from_secs(3);

/// The StatefulSet that runs the replicas.
#[derive(Clone, Debug)]
pub(super) struct StatefulSet {
    api: Api<v1::StatefulSet>,
    name: String,
}

/// The pods that a StatefulSet should have according to its replica count.
#[derive(Debug)]
pub(super) struct DesiredPods {
    prefix: String,
    count: u32,
}

/// The reason why the StatefulSet could not be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReadError {
    #[error("failed to get the scheduler's StatefulSet")]
    Request(#[from] kube::Error),
    #[error("failed to get the scheduler's StatefulSet in time")]
    Timeout(#[from] Elapsed),
}

// === impl ReadError ===

impl ReadError {
    /// Returns true if the API server responded with status 401 or 403.
    pub(super) fn is_denied(&self) -> bool {
        matches!(self, Self::Request(kube::Error::Api(status)) if [401, 403].contains(&status.code))
    }
}

// === impl StatefulSet ===

impl StatefulSet {
    /// Creates a handle for the StatefulSet with this name in `namespace`.
    pub(super) fn new(client: &Client, namespace: &str, name: &str) -> Self {
        Self {
            api: Api::namespaced(client.clone(), namespace),
            name: name.to_owned(),
        }
    }

    /// Returns the desired pods, or `None` if the StatefulSet is deleted or scaled to zero. In
    /// those two cases, the caller leaves the etcd members unchanged, so that the volumes can be
    /// reused.
    ///
    /// # Errors
    /// Returns an error if the API server rejects the request or does not respond within 3 s.
    pub(super) async fn desired_pods(&self) -> Result<Option<DesiredPods>, ReadError> {
        let read = async { Ok(timeout(TIMEOUT, self.api.get_opt(&self.name)).await??) };
        let found = read.await.inspect_err(|error: &ReadError| {
            tracing::debug!(
                name = self.name,
                error = chain(error),
                "failed to read the StatefulSet"
            );
        })?;
        Ok(found.and_then(DesiredPods::of))
    }
}

// === impl DesiredPods ===

impl DesiredPods {
    fn of(stateful_set: v1::StatefulSet) -> Option<Self> {
        let count = u32::try_from(stateful_set.spec?.replicas?).ok()?;
        let prefix = format!("{}-", stateful_set.metadata.name?);
        let is_deleted = stateful_set.metadata.deletion_timestamp.is_some();
        (count > 0 && !is_deleted).then_some(Self { prefix, count })
    }

    /// Returns true if the pod with this name should be running.
    pub(super) fn contains(&self, name: &str) -> bool {
        self.ordinal(name).is_some_and(|index| index < self.count)
    }

    /// Returns true if the pod with this name belongs to the StatefulSet but is beyond its replica
    /// count.
    pub(super) fn is_surplus(&self, name: &str) -> bool {
        self.ordinal(name).is_some_and(|index| index >= self.count)
    }

    fn ordinal(&self, name: &str) -> Option<u32> {
        name.strip_prefix(&self.prefix)?.parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn desired(replicas: i32, deleted: &Value) -> Option<DesiredPods> {
        let object = json!({
            "metadata": {"name": "set", "deletionTimestamp": deleted},
            "spec": {"replicas": replicas, "selector": {}, "template": {}},
        });
        DesiredPods::of(serde_json::from_value(object).unwrap())
    }

    #[test]
    fn only_pods_beyond_the_count_are_surplus() {
        let pods = desired(3, &Value::Null).unwrap();
        let names = ["set-2", "set-3", "other-3", ""];
        let surplus = names.map(|name| pods.is_surplus(name));
        assert_eq!(surplus, [false, true, false, false]);
        let contained = names.map(|name| pods.contains(name));
        assert_eq!(contained, [true, false, false, false]);
    }

    #[test]
    fn stopping_all_pods_removes_no_member() {
        assert!(desired(0, &Value::Null).is_none());
        assert!(desired(1, &json!("2026-01-01T00:00:00Z")).is_none());
    }
}
