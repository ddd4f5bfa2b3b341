//! Selects the sidecars that are searched for stalled workflows, and stores the results.

use std::collections::BTreeMap;

use trilby_model::shared::{GRPC_PORT, PORT_FORWARD_PORT};

use super::ProbeResult;
use crate::{Facts, LoopbackPort, ObjectKey, PodFacts, Sharing};

impl Facts {
    /// Returns the port of the workflow API in a pod that runs daprd.
    pub fn workflow_port(&self, key: &ObjectKey, pod: &PodFacts) -> LoopbackPort {
        // The daprd of a shared instance requires a token, which its proxy adds.
        let port = if pod.sharing == Some(Sharing::Replica) {
            PORT_FORWARD_PORT
        } else {
            let settings = self.settings(&pod.owner);
            let chosen = settings.get("dapr.io/grpc-port");
            let chosen = chosen.and_then(|(value, _)| value.parse().ok());
            chosen.unwrap_or(GRPC_PORT)
        };
        let pod = Some((key.namespace.to_string(), key.name.to_string()));
        LoopbackPort { pod, port }
    }

    /// Enables the check for stalled workflows. Returns the workload and the workflow API of each app
    /// whose probe has shown a worker.
    pub fn begin_workflow_search(&mut self) -> Vec<(ObjectKey, LoopbackPort)> {
        self.stalled_workflows = Some(BTreeMap::new());
        let apps = self.app_probe_results().filter(
            |(_, _, result)| matches!(result, ProbeResult::Sidecar(daprd) if daprd.has_workflows),
        );
        apps.map(|(key, pod, _)| (pod.owner.clone(), self.workflow_port(key, pod)))
            .collect()
    }

    /// Records the IDs of an app's stalled instances. `error` is the reason why the search has not
    /// covered all instances, if any.
    pub fn record_stalled_workflows(
        &mut self,
        workload: ObjectKey,
        ids: Vec<String>,
        error: Option<&str>,
    ) {
        if let Some(error) = error {
            let cause = || format!("{}/{}: {error}", workload.namespace, workload.name);
            self.unread_workflows.get_or_insert_with(cause);
        }
        if !ids.is_empty() {
            let stalled = self.stalled_workflows.get_or_insert_default();
            stalled.insert(workload, ids);
        }
    }
}
