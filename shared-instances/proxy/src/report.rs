//! The replica's only channel to the controller: problems, usage and restart requests.

mod load;
mod publish;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use k8s_openapi::jiff::Timestamp;
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};
use tokio_util::sync::CancellationToken;
use trilby_crds::shared_instance::Client;
use trilby_model::shared::{
    Problem,
    key::{MAX_KEYS, RestartRequest, UsageReport},
};
use trilby_proxy_core::app_config_drift::Drift;

/// How long a problem that fails calls is reported after its last occurrence.
const FAILURE_TIME: Duration = Duration::from_mins(1);

/// What this replica reports to the controller. Clones share the report.
#[derive(Clone, Debug, Default)]
pub struct Report {
    content: watch::Sender<UsageReport>,
    /// When each problem that fails calls expires.
    expiries: Arc<Mutex<BTreeMap<Problem, Instant>>>,
    /// The revision of the app's configuration with which this replica has started.
    revision: Arc<str>,
    draining: CancellationToken,
}

impl Report {
    /// Creates an empty report. The replica requests no restart once `draining` is canceled.
    pub fn new(revision: &str, draining: CancellationToken) -> Self {
        Self {
            content: watch::Sender::default(),
            expiries: Arc::default(),
            revision: revision.into(),
            draining,
        }
    }

    /// Subscribes to the content of the report.
    pub fn subscribe(&self) -> watch::Receiver<UsageReport> {
        self.content.subscribe()
    }

    /// Adds a problem to the status of the `SharedInstance`.
    pub(crate) fn add(&self, problem: Problem) {
        if problem.fails_calls() {
            self.expiries
                .lock()
                .insert(problem, Instant::now() + FAILURE_TIME);
        }
        if self.change(|report| report.problems.insert(problem)) {
            tracing::warn!("{problem}");
        }
    }

    /// Removes the problems that no longer fail calls. Never returns.
    pub(crate) async fn expire_problems(self) {
        let mut content = self.subscribe();
        loop {
            let next = self.expiries.lock().values().min().copied();
            let Some(next) = next else {
                // This cannot fail, because `self` owns a sender.
                let _ = content.changed().await;
                continue;
            };
            sleep_until(next).await;
            self.expiries.lock().retain(|problem, expiry| {
                if *expiry <= next {
                    self.remove(*problem);
                }
                *expiry > next
            });
        }
    }

    pub(crate) fn remove(&self, problem: Problem) {
        self.change(|report| report.problems.remove(&problem));
    }

    pub(crate) fn set_clients<'a>(&self, clients: impl Iterator<Item = &'a Client>) {
        let clients = clients.take(MAX_KEYS).cloned().collect();
        self.content.send_modify(|report| report.clients = clients);
    }

    /// Records the hour in which the API key with this UID was last used.
    pub(crate) fn set_last_used(&self, uid: &str, hour: Timestamp) {
        if self.content.borrow().last_used.get(uid) != Some(&hour) {
            self.change(|report| report.last_used.insert(uid.to_owned(), hour) != Some(hour));
        }
    }

    /// Forgets the use of deleted API keys. That alone is not worth a write.
    pub(crate) fn retain_keys(&self, exists: impl Fn(&str) -> bool) {
        self.change(|report| {
            report.last_used.retain(|uid, _| exists(uid));
            false
        });
    }

    /// Requests new replicas, whose daprd reads the app's new configuration.
    pub(crate) fn request_restart(&self, drift: Drift) {
        if self.draining.is_cancelled() {
            return;
        }
        let request = RestartRequest {
            from: self.revision.to_string(),
            to: drift.next_revision(&self.revision),
        };
        if self.change(|report| report.restart.replace(request.clone()).as_ref() != Some(&request))
        {
            tracing::info!(
                revision = request.to,
                "the app's configuration has changed since daprd read it; requesting new replicas"
            );
        }
    }

    fn change(&self, change: impl FnOnce(&mut UsageReport) -> bool) -> bool {
        self.content.send_if_modified(change)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn problem_expires_a_minute_after_its_last_failed_call() {
        let report = Report::default();
        let problems = || Vec::from_iter(report.content.borrow().problems.clone());
        let scenario = async {
            report.add(Problem::CustomMetadata);
            for _ in 0..3 {
                report.add(Problem::MissingToken);
                sleep(Duration::from_secs(59)).await;
                assert_eq!(problems(), [Problem::MissingToken, Problem::CustomMetadata]);
            }
            sleep(Duration::from_secs(2)).await;
            assert_eq!(problems(), [Problem::CustomMetadata]);
        };
        tokio::select! {
            () = report.clone().expire_problems() => {}
            () = scenario => {}
        }
    }
}
