//! Tells of pods that will outlive the last root they know.
//!
//! Their pods get a condition, and an Event, when that root has 60, 30 and 7 days left. Several
//! replicas may do this at once: the condition is written for the version of the pod that was read.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use jiff::{Timestamp, Unit};
use k8s_openapi::api::core::v1::{ObjectReference, Pod};
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::{Value, json};
use tokio::time::{MissedTickBehavior, interval};
use trilby_diagnostics::Reason;
use trilby_k8s::Events;
use trilby_sentry_core::rotation::ExpiryStage;

use super::pods::{CONDITION, Pods, Sidecar};
use super::restart;
use crate::{authority::Authority, metrics::Metrics};

/// How often pods are looked over.
const POLL_INTERVAL: Duration = Duration::from_mins(1);

/// Tells of pods that will outlive the last root they know.
pub struct TrustAnchorMonitor {
    client: Client,
    pods: Arc<Pods>,
    authority: Arc<Authority>,
    metrics: Metrics,
    events: Events,
}

// === impl TrustAnchorMonitor ===

impl TrustAnchorMonitor {
    /// Watches over these pods.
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

    /// Polls, for ever.
    pub async fn run(self) {
        self.pods.synced().await;
        let mut ticks = interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.poll(trilby_runtime::now()).await;
        }
    }

    /// Looks at all pods once.
    pub async fn poll(&self, now: Timestamp) {
        let bundle = self.authority.current().roots();
        let stage = |sidecar: &Sidecar| sidecar.roots.within(&bundle).expiry(now);
        let sidecars = self.pods.sidecars(|sidecar| stage(sidecar).is_some());
        for one in ExpiryStage::ALL {
            let near = sidecars.iter().filter(|it| stage(it) == Some(one));
            self.metrics.sidecars(one, near.count());
        }
        let mut owners = BTreeSet::new();
        for sidecar in &sidecars {
            let end = sidecar.roots.within(&bundle).end();
            if let Some(stage) = stage(sidecar) {
                self.notify(sidecar, end, stage, now).await;
            }
            // Only where a new pod would last longer than this one.
            owners.extend(sidecar.owner.clone().filter(|_| end < bundle.end()));
        }
        if let Some(root) = bundle.last_fingerprint() {
            let (client, root) = (&self.client, root.to_string());
            restart::restart(client, &self.events, owners, &root, now).await;
        }
    }

    async fn notify(
        &self,
        sidecar: &Sidecar,
        end: Option<Timestamp>,
        stage: ExpiryStage,
        now: Timestamp,
    ) {
        if sidecar.notified.as_deref() == Some(stage.name()) {
            return;
        }
        let note = end.map_or_else(
            || "this sidecar trusts only removed CA certificates; restart the pod".to_owned(),
            |end| format!("the CA certificates of this sidecar expire at {end}; restart the pod"),
        );
        let condition = json!({
            "type": CONDITION,
            "status": "True",
            "reason": stage.name(),
            "message": note,
            "lastTransitionTime": now.round(Unit::Second).unwrap_or(now).to_string(),
        });
        if let Err(error) = self.set_condition(&sidecar.pod, &condition).await {
            let error = trilby_runtime::chain(&error);
            tracing::warn!(error, pod = ?sidecar.pod.name, "a condition could not be written");
        } else {
            let (events, reason) = (&self.events, Reason::TrustAnchorsExpiring.name());
            events.warn(&sidecar.pod, "Poll", reason, &note).await;
        }
    }

    /// The version of the pod goes along: another replica that was first makes this one fail,
    /// and so there is one Event.
    async fn set_condition(
        &self,
        pod: &ObjectReference,
        condition: &Value,
    ) -> Result<(), kube::Error> {
        let patch = Patch::Strategic(json!({
            "metadata": {"resourceVersion": pod.resource_version, "uid": pod.uid},
            "status": {"conditions": [condition]},
        }));
        let [namespace, name] =
            [&pod.namespace, &pod.name].map(|text| text.as_deref().unwrap_or_default());
        let pods = Api::<Pod>::namespaced(self.client.clone(), namespace);
        let params = PatchParams::default();
        pods.patch_status(name, &params, &patch).await.map(drop)
    }
}
