//! Finds the cause of a sidecar's crash in its log, which the pod status does not quote.
//!
//! The log can contain passwords. Record it only if every reader of these facts may read it.

use std::collections::BTreeMap;

use trilby_model::DAPRD;

use crate::{Facts, LogRequest, ObjectKey, PodEndpoint, PodRequest, PodResponse};

impl Facts {
    /// Returns a request for the log of each crashed sidecar whose error is unknown. One pod of each
    /// workload comes first, in case the time does not suffice for all.
    pub fn crash_logs(&self) -> Vec<PodRequest> {
        let mut counts = BTreeMap::<_, usize>::new();
        let requests = self.pods().filter_map(|(key, pod)| {
            let daprd = pod.sidecar()?;
            daprd.failure_cause()?;
            daprd
                .last_failure
                .as_ref()
                .filter(|failure| failure.needs_log)?;
            let mut log = LogRequest::new(DAPRD, "");
            // The kubelet returns the last run of a container that is not running.
            log.is_previous = daprd.running_since.is_some();
            let count = counts.entry(&pod.owner).or_default();
            *count += 1;
            Some((*count, PodRequest::new(key, pod, PodEndpoint::Log(log))))
        });
        let mut requests: Vec<_> = requests.collect();
        requests.sort_by_key(|(count, _)| *count);
        requests.into_iter().map(|(_, request)| request).collect()
    }

    /// Records the response to a request from [`Self::crash_logs`].
    pub fn record_crash_log(&mut self, response: &PodResponse) {
        let key = ObjectKey::new("Pod", &response.request.namespace, &response.request.pod);
        let pod = self.pods.get_mut(&key).into_iter();
        let mut containers = pod.flat_map(|pod| pod.containers.iter_mut());
        let daprd = containers.find(|container| container.name == DAPRD);
        let Some(failure) = daprd.and_then(|daprd| daprd.last_failure.as_mut()) else {
            return;
        };
        match &response.text {
            Ok(log) => {
                let lines = log.lines().filter_map(|line| line.split_once(' '));
                let lines: Vec<_> = lines.map(|(_timestamp, text)| text).collect();
                failure.explain(&lines.join("\n"));
            }
            Err(error) => {
                failure.needs_log = false;
                failure.cause = format!("{}; failed to read the log: {error}", failure.cause);
            }
        }
    }
}
