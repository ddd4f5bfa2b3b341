//! Reports pods whose sidecars trust only root certificates that are about to expire.
//!
//! Each such pod gets a condition and an Event 60, 30 and 7 days before its last root certificate
//! expires. Several sentry replicas can safely report at the same time, because each write uses the
//! pod's `resourceVersion` as a precondition.

use std::{sync::Arc, time::Duration};

use jiff::{Timestamp, Unit};
use k8s_openapi::api::core::v1::{ObjectReference, Pod};
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::{Value, json};
use tokio::time::{MissedTickBehavior, interval};
use tracing::Instrument;
use trilby_diagnostics::Reason;
use trilby_k8s::{Events, is_forbidden};
use trilby_model::{NamespacedName, pod::ANCHORS_EXPIRING};
use trilby_runtime::reconcile_span;
use trilby_sentry_core::ca::ExpiryStage;

use crate::{
    authority::Authority,
    kubernetes::{Pods, Sidecar},
    metrics::Metrics,
};

/// Interval between checks of all pods.
const POLL_INTERVAL: Duration = Duration::from_mins(1);

/// Reports pods whose trust anchors are about to expire. The rollout controller restarts the
/// workloads of these pods.
pub struct TrustAnchorMonitor {
    client: Client,
    pods: Arc<Pods>,
    authority: Arc<Authority>,
    metrics: Metrics,
    events: Events,
}

// === impl TrustAnchorMonitor ===

impl TrustAnchorMonitor {
    /// Creates a monitor for the sidecars in `pods`.
    pub fn new(
        client: Client,
        pods: Arc<Pods>,
        authority: Arc<Authority>,
        metrics: Metrics,
    ) -> Self {
        Self {
            events: Events::new(client.clone(), "dapr-sentry"),
            client,
            pods,
            authority,
            metrics,
        }
    }

    /// Checks all pods periodically until the task is cancelled.
    pub async fn run(self) {
        self.pods.synced().await;
        let mut ticks = interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.poll(trilby_runtime::now()).await;
        }
    }

    /// Checks all pods once: updates metrics and sets conditions.
    pub async fn poll(&self, now: Timestamp) {
        let bundle = self.authority.current().roots();
        let stage = |sidecar: &Sidecar| sidecar.roots.within(&bundle).expiry(now);
        let sidecars = self.pods.sidecars(|sidecar| stage(sidecar).is_some());
        for level in ExpiryStage::ALL {
            let expiring = sidecars
                .iter()
                .filter(|sidecar| stage(sidecar) == Some(level));
            self.metrics.sidecars(level, expiring.count());
        }
        let mut may_patch = true;
        for sidecar in &sidecars {
            let end = sidecar.roots.within(&bundle).not_after();
            if let Some(stage) = stage(sidecar) {
                let span = reconcile_span("trust-anchors", name(&sidecar.pod));
                let notifying = self.notify(sidecar, end, stage, now, &mut may_patch);
                notifying.instrument(span).await;
            }
        }
    }

    /// Sets the condition and publishes the Event. `may_patch` is cleared when a patch is forbidden,
    /// which is the case in a cluster without admission policies. Pods then get only the Event.
    async fn notify(
        &self,
        sidecar: &Sidecar,
        end: Option<Timestamp>,
        stage: ExpiryStage,
        now: Timestamp,
        may_patch: &mut bool,
    ) {
        if sidecar.notified.as_deref() == Some(stage.reason().name()) {
            return;
        }
        let note = end.map_or_else(
            || "none of the root certificates that this sidecar trusts is still in the trust \
                 bundle; restart the pod".to_owned(),
            |end| format!("the root certificates that this sidecar trusts expire at {end}; restart the pod"),
        );
        let condition = json!({
            "type": ANCHORS_EXPIRING,
            "status": "True",
            "reason": stage.reason(),
            "message": note,
            "lastTransitionTime": now.round(Unit::Second).unwrap_or(now).to_string(),
        });
        if *may_patch {
            match self.set_condition(&sidecar.pod, &condition).await {
                Ok(()) => {}
                Err(error) if is_forbidden(&error) => *may_patch = false,
                Err(error) => {
                    let error = trilby_runtime::chain(&error);
                    return tracing::warn!(error, "failed to set pod condition");
                }
            }
        }
        let reason = Reason::TrustAnchorsExpiring;
        if *may_patch {
            self.events
                .publish(&sidecar.pod, "Poll", reason, &note)
                .await;
        } else {
            self.events
                .warn_once(&sidecar.pod, "Poll", reason, &note)
                .await;
        }
    }

    /// Sets `condition` on the pod, with the pod's `resourceVersion` as a precondition. The patch
    /// fails if another replica wrote first. Only one replica therefore publishes the Event.
    async fn set_condition(
        &self,
        pod: &ObjectReference,
        condition: &Value,
    ) -> Result<(), kube::Error> {
        let patch = Patch::Strategic(json!({
            "metadata": {"resourceVersion": pod.resource_version, "uid": pod.uid},
            "status": {"conditions": [condition]},
        }));
        let NamespacedName { namespace, name } = name(pod);
        let pods = Api::<Pod>::namespaced(self.client.clone(), &namespace);
        let params = PatchParams::default();
        pods.patch_status(&name, &params, &patch).await.map(drop)
    }
}

fn name(pod: &ObjectReference) -> NamespacedName {
    let namespace = pod.namespace.as_deref().unwrap_or_default();
    NamespacedName::new(namespace, pod.name.as_deref().unwrap_or_default())
}
