//! A background task that ends the back-off of workloads whose pods were refused during an outage.
//!
//! A running injector does not notice that the API server cannot reach it, for example because of a
//! `NetworkPolicy`. The task therefore calls the injector's Service through the API server's proxy.
//! It updates workloads only while that call succeeds, because each failed retry would occupy a
//! worker of kube-controller-manager until the webhook times out.

use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use futures::{StreamExt, TryStreamExt, future::ready, stream};
use tokio::time::sleep;
use trilby_injector_core::{Evidence, RetrySchedule, Suspect, Suspects};
use trilby_runtime::chain;

use crate::{Kubernetes, kubernetes::CallError};

/// Number of workloads that are inspected and updated concurrently.
const CONCURRENCY: usize = 8;

/// Makes controllers retry pod creation when the webhook is reachable again.
#[derive(Clone)]
pub(crate) struct Retries {
    kubernetes: Kubernetes,
    /// Namespace of the injector's Service.
    namespace: String,
    /// The only namespace whose Events are read, or `None` for all namespaces.
    scope: Option<String>,
    is_requested: Arc<AtomicBool>,
}

// === impl Retries ===

impl Retries {
    pub(crate) fn new(kubernetes: Kubernetes, namespace: &str, scope: &str) -> Self {
        Self {
            kubernetes,
            namespace: namespace.to_owned(),
            scope: (!scope.is_empty()).then(|| scope.to_owned()),
            is_requested: Arc::default(),
        }
    }

    /// Requests retries after the CA bundle was written. The probe does not notice a wrong bundle,
    /// because the API server's proxy does not verify certificates.
    pub(crate) fn request(&self) {
        self.is_requested.store(true, Ordering::Relaxed);
    }

    /// Probes the webhook and retries workloads. Without the permissions for this, every probe is
    /// forbidden, and nothing else happens.
    pub(crate) async fn run(self) {
        let mut schedule = RetrySchedule::default();
        loop {
            if self.is_requested.swap(false, Ordering::Relaxed) {
                schedule.request();
            }
            let probe = self.kubernetes.probe_webhook(&self.namespace).await;
            let interval = schedule.next_probe(probe.as_ref().is_err_and(CallError::is_forbidden));
            if let Err(error) = probe {
                tracing::debug!(error = chain(&error), "failed to probe the webhook");
                schedule.unreachable();
            } else if let Some(reasons) = schedule.due() {
                match self.suspects(reasons).await {
                    Ok(suspects) => schedule.finish_round(self.retry_all(suspects).await == 0),
                    Err(error) => {
                        tracing::warn!(error = chain(&error), "failed to list Events; retrying");
                    }
                }
            }
            sleep(interval).await;
        }
    }

    async fn suspects(&self, reasons: &[&str]) -> Result<Suspects, kube::Error> {
        let mut suspects = Suspects::default();
        for reason in reasons {
            let mut events = pin!(self.kubernetes.events(self.scope.as_deref(), reason));
            while let Some(event) = events.try_next().await? {
                suspects.add(&event);
            }
        }
        Ok(suspects)
    }

    /// Returns the number of workloads that may still lack pods.
    async fn retry_all(&self, suspects: Suspects) -> usize {
        stream::iter(suspects.into_workloads())
            .map(|(workload, evidence)| self.retry(workload, evidence))
            .buffer_unordered(CONCURRENCY)
            .filter(|may_lack_pods| ready(*may_lack_pods))
            .count()
            .await
    }

    /// Returns true if the workload may still lack pods.
    async fn retry(&self, suspect: Suspect, evidence: Evidence) -> bool {
        match self.try_retry(&suspect, evidence).await {
            Ok(lacks_pods) => lacks_pods,
            Err(error) if error.is_not_found() => false,
            Err(error) => {
                let error = chain(&error);
                let workload = suspect.workload();
                tracing::warn!(error, %workload, "failed to end the back-off of a workload");
                true
            }
        }
    }

    async fn try_retry(&self, suspect: &Suspect, evidence: Evidence) -> Result<bool, CallError> {
        let workload = suspect.workload();
        let object = self.kubernetes.workload_status(workload).await?;
        let needs_retry = suspect.needs_retry(evidence, &object);
        if needs_retry {
            self.kubernetes.mark_retried(workload).await?;
            tracing::info!(%workload, "asked a controller to retry pod creation");
        }
        Ok(needs_retry)
    }
}
