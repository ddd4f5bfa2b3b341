//! The watchdog reports pods that should have a sidecar but run without one. Runs on the leader
//! only.
//!
//! If eviction is enabled, the watchdog also evicts these pods so that the injector adds a sidecar
//! to their replacements. Pods are evicted only while the injector is ready.

use std::collections::HashSet;
use std::time::Duration;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ObjectReference, Pod};
use k8s_openapi::api::policy::v1::Eviction as EvictionRequest;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{
    DeleteOptions, OwnerReference, Preconditions,
};
use kube::api::{ListParams, ObjectMeta, Patch, PatchParams, PostParams};
use kube::core::Status;
use kube::{Api, Client, Resource, ResourceExt};
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::Instrument;
use trilby_diagnostics::Reason;
use trilby_k8s::Events;
use trilby_model::NamespacedName;
use trilby_operator_core::watchdog::{Eviction, EvictionBackoff, PodPlan, Schedule, plan};
use trilby_runtime::{Backoff, chain, reconcile_span};

use crate::Flags;
use crate::object::reference;
use crate::pods::Pods;

/// Minimum and maximum delay before a failed pass is retried.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(5), Duration::from_mins(1)];

/// Interval between watchdog passes that report pods but do not evict them.
const REPORT_INTERVAL: Duration = Duration::from_mins(5);

const INJECTOR: &str = "app=dapr-sidecar-injector";

/// Event note for a pod that lacks a sidecar and is not evicted.
const NOTE: &str = "this pod is missing its Dapr sidecar; delete the pod, and recreate it if no workload owns \
     it; if the new pod has no sidecar either, check the Events of the workload";

/// Error that aborts one pass of the watchdog over the pods.
#[derive(Debug, thiserror::Error)]
enum PassError {
    #[error("no injector is ready in namespace {0}, so replacement pods would not get a sidecar")]
    NoInjector(String),
    #[error("failed to call the API server")]
    Api(#[from] kube::Error),
}

struct Watchdog {
    client: Client,
    /// The control plane namespace, where the injector runs.
    namespace: String,
    flags: Flags,
    events: Events,
    pods: Pods,
    /// UIDs of candidates that need no action. The containers of a pod never change, so these pods
    /// are not fetched again.
    settled: HashSet<Box<str>>,
    backoff: EvictionBackoff,
    next_eviction: Instant,
}

/// Runs watchdog passes on the configured schedule. Never returns.
pub(crate) async fn run(
    client: Client,
    namespace: String,
    flags: Flags,
    pods: Pods,
    events: Events,
) {
    Box::pin(Watchdog::new(client, namespace, flags, pods, events).run()).await;
}

// === impl Watchdog ===

impl Watchdog {
    fn new(client: Client, namespace: String, flags: Flags, pods: Pods, events: Events) -> Self {
        Self {
            client,
            namespace,
            flags,
            events,
            pods,
            settled: HashSet::new(),
            backoff: EvictionBackoff::default(),
            next_eviction: Instant::now(),
        }
    }

    async fn run(mut self) {
        let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
        loop {
            let wait = match self.pass().await {
                Ok(retry) => {
                    backoff.reset();
                    let interval = self.interval(retry);
                    retry.map_or(interval, |retry| retry.min(interval))
                }
                Err(error) => {
                    let error = chain(&error);
                    tracing::warn!(
                        error,
                        "failed to reconcile pods without a sidecar; retrying"
                    );
                    backoff.next_wait()
                }
            };
            sleep(wait).await;
        }
    }

    /// Returns the delay until the next pass over the pods. With `Schedule::Once`, eviction is
    /// disabled as soon as no eviction is left to retry. Later passes only report pods.
    fn interval(&mut self, retry: Option<Duration>) -> Duration {
        match self.flags.watch_interval {
            Schedule::Every(interval) => return interval,
            Schedule::Once if retry.is_none() => self.flags.watch_interval = Schedule::Disabled,
            Schedule::Once | Schedule::Disabled => {}
        }
        REPORT_INTERVAL
    }

    /// Runs one pass over the pods. If any eviction was rejected, returns the delay until it can be
    /// retried.
    async fn pass(&mut self) -> Result<Option<Duration>, PassError> {
        let should_evict = self.flags.watch_interval != Schedule::Disabled;
        let candidates = self.candidates().await;
        let may_evict = should_evict && self.is_injector_ready().await?;
        let begun = now();
        for pod in candidates {
            let span = reconcile_span("watchdog", &pod);
            self.visit(&pod, may_evict).instrument(span).await?;
        }
        if should_evict && !may_evict {
            return Err(PassError::NoInjector(self.namespace.clone()));
        }
        let retry = self.backoff.next_retry(begun);
        Ok(retry.map(|at| Duration::from_secs((at - now()).max(1).unsigned_abs())))
    }

    /// Fetches and reconciles one pod. Only a failure to fetch the pod aborts the pass.
    async fn visit(&mut self, pod: &NamespacedName, may_evict: bool) -> Result<(), kube::Error> {
        let api: Api<Pod> = Api::namespaced(self.client.clone(), &pod.namespace);
        if let Some(pod) = api.get_opt(&pod.name).await?
            && let Err(error) = self.reconcile(&api, &pod, may_evict).await
        {
            tracing::warn!(error = chain(&error), "failed to evict or label pod");
        }
        Ok(())
    }

    async fn is_injector_ready(&self) -> Result<bool, kube::Error> {
        let api: Api<Deployment> = Api::namespaced(self.client.clone(), &self.namespace);
        let injectors = api.list(&ListParams::default().labels(INJECTOR)).await?;
        let ready = |injector: &Deployment| injector.status.as_ref()?.ready_replicas;
        Ok(injectors
            .items
            .iter()
            .filter_map(ready)
            .any(|count| count >= 1))
    }

    /// Returns the name of each pod that should have a sidecar but is not labeled as having
    /// one. The watch has only their metadata, so the watchdog later fetches these pods.
    async fn candidates(&mut self) -> Vec<NamespacedName> {
        let mut pods = self.pods.unverified().await;
        let uids: HashSet<_> = pods.values().collect();
        self.settled.retain(|uid| uids.contains(uid));
        pods.retain(|_, uid| !self.settled.contains(uid));
        pods.into_keys().collect()
    }

    async fn reconcile(
        &mut self,
        api: &Api<Pod>,
        pod: &Pod,
        may_evict: bool,
    ) -> Result<(), kube::Error> {
        let owner = match plan(pod) {
            PodPlan::Label if self.flags.watchdog_can_patch_pod_labels => {
                let patch = json!({"metadata": {"labels": {"dapr.io/watchdog-patched": "true"}}});
                let params = PatchParams::default();
                let patch = Patch::Merge(patch);
                let patched = api.patch_metadata(&pod.name_any(), &params, &patch).await;
                return patched.map(drop);
            }
            PodPlan::Keep | PodPlan::Label => {
                self.settled.extend(pod.uid().map(Box::from));
                return Ok(());
            }
            PodPlan::Missing(owner) => owner,
        };
        let evicted = match owner {
            Some(owner) if may_evict => self.evict(api, pod, owner).await,
            _ => Ok(false),
        };
        if !matches!(evicted, Ok(true)) {
            self.warn(&pod.object_ref(&()), NOTE).await;
        }
        evicted.map(drop)
    }

    /// Evicts a pod unless backoff or a `PodDisruptionBudget` prevents it. Returns true if the pod
    /// was evicted.
    async fn evict(
        &mut self,
        api: &Api<Pod>,
        pod: &Pod,
        owner: OwnerReference,
    ) -> Result<bool, kube::Error> {
        let created = pod.metadata.creation_timestamp.as_ref();
        let created = created.map_or(0, |time| time.0.as_second());
        let Some(eviction) = self.backoff.next(&owner.uid, created, now()) else {
            return Ok(false);
        };
        sleep_until(self.next_eviction).await;
        let namespace = pod.namespace().unwrap_or_default();
        let name = pod.name_any();
        let now = now();
        match evict(api, &name, &pod.metadata).await {
            Ok(_) => {}
            // An eviction that a `PodDisruptionBudget` blocks is retried later and is not an error.
            Err(kube::Error::Api(status)) if status.code == 429 => {
                self.backoff.refused(&owner.uid, now);
                let reason = status.message;
                tracing::info!(
                    reason,
                    "eviction of pod without a sidecar was rejected; retrying later"
                );
                return Ok(false);
            }
            Err(error) => return Err(error),
        }
        self.next_eviction = Instant::now() + self.eviction_interval();
        self.backoff.evicted(&owner.uid, eviction, now);
        let note = note(&name, eviction);
        tracing::info!("{note}");
        self.warn(&reference(owner, &namespace), &note).await;
        Ok(true)
    }

    /// Returns the minimum time between evictions. Evictions are spaced evenly, without bursts.
    fn eviction_interval(&self) -> Duration {
        let per_minute = u32::try_from(self.flags.max_pod_restarts_per_minute).unwrap_or_default();
        let interval = Duration::from_mins(1).checked_div(per_minute);
        interval.unwrap_or_default()
    }

    async fn warn(&self, regarding: &ObjectReference, note: &str) {
        self.events
            .warn_once(regarding, "Check", Reason::SidecarMissing, note)
            .await;
    }
}

/// Evicts a pod, with a UID precondition so that a newer pod with the same name is not evicted.
///
/// kube's `Api::evict` is not used because it sends the delete options under a field name that the
/// API server does not know.
async fn evict(api: &Api<Pod>, name: &str, pod: &ObjectMeta) -> Result<Status, kube::Error> {
    let eviction = EvictionRequest {
        metadata: ObjectMeta {
            name: pod.name.clone(),
            namespace: pod.namespace.clone(),
            ..ObjectMeta::default()
        },
        delete_options: Some(DeleteOptions {
            preconditions: Some(Preconditions {
                uid: pod.uid.clone(),
                resource_version: None,
            }),
            ..DeleteOptions::default()
        }),
    };
    api.create_subresource("eviction", name, &PostParams::default(), &eviction)
        .await
}

fn note(name: &str, eviction: Eviction) -> String {
    let note =
        format!("evicted pod {name} because it had no sidecar, so that its replacement gets one");
    match eviction {
        Eviction::First => note,
        Eviction::Repeated => format!(
            "{note}; this pod had already replaced an evicted pod, so injection keeps failing: \
             check the Events and warnings of the pod's owner, its namespace and its service \
             account"
        ),
    }
}

fn now() -> i64 {
    trilby_runtime::now().as_second()
}

#[cfg(test)]
mod tests;
