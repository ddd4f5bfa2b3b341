//! Tells of pods that should have a sidecar and run without one. If it is asked to, it evicts them, so that
//! the injector gives one to their replacements. Only the leader does, and evicts only while the injector is
//! there.

use std::time::Duration;

use futures::TryStreamExt;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ObjectReference, Pod};
use k8s_openapi::api::policy::v1::Eviction as EvictionRequest;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{
    DeleteOptions, OwnerReference, Preconditions,
};
use kube::api::{ListParams, ObjectMeta, PartialObjectMeta, Patch, PatchParams, PostParams};
use kube::core::Status;
use kube::{Api, Client, Resource, ResourceExt};
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};
use trilby_diagnostics::Reason;
use trilby_k8s::{Events, list, scoped_api};
use trilby_operator_core::watchdog::{
    Eviction, EvictionBackoff, PodPlan, SELECTOR, Schedule, plan, wants_sidecar,
};
use trilby_runtime::{Backoff, chain};

use crate::Flags;
use crate::object::reference;

/// The first and the longest wait after a pass that failed.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(5), Duration::from_mins(1)];

/// Between two passes that evict nothing. Each lists the metadata of all pods without the injector's label.
const REPORT_INTERVAL: Duration = Duration::from_mins(5);

const INJECTOR: &str = "app=dapr-sidecar-injector";

/// What is said of a pod that stays.
const NOTE: &str = "this pod should have a sidecar and has none: delete it, and create it again where no \
    workload does; if that does not help, the Events of the workload say why";

/// Why a pass failed.
#[derive(Debug, thiserror::Error)]
enum PassError {
    #[error("no injector is ready in namespace {0}, so replacements would have no sidecar either")]
    NoInjector(String),
    #[error("call the API server")]
    Api(#[from] kube::Error),
}

struct Watchdog {
    client: Client,
    /// That of the control plane, where the injector is.
    namespace: String,
    flags: Flags,
    events: Events,
    backoff: EvictionBackoff,
    next_eviction: Instant,
}

/// Makes passes as the schedule says.
pub(crate) async fn run(client: Client, namespace: String, flags: Flags) {
    Box::pin(Watchdog::new(client, namespace, flags).run()).await;
}

// === impl Watchdog ===

impl Watchdog {
    fn new(client: Client, namespace: String, flags: Flags) -> Self {
        Self {
            events: Events::new(client.clone(), "dapr-operator"),
            client,
            namespace,
            flags,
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
                    tracing::warn!(error, "cannot reconcile pods without a sidecar; retrying");
                    backoff.next_wait()
                }
            };
            sleep(wait).await;
        }
    }

    /// Until the next pass. If one was to evict pods, and all went, later ones only tell of them.
    fn interval(&mut self, retry: Option<Duration>) -> Duration {
        match self.flags.watch_interval {
            Schedule::Every(interval) => return interval,
            Schedule::Once if retry.is_none() => self.flags.watch_interval = Schedule::Disabled,
            Schedule::Once | Schedule::Disabled => {}
        }
        REPORT_INTERVAL
    }

    /// Returns how long refused evictions have to wait, if there were any.
    async fn pass(&mut self) -> Result<Option<Duration>, PassError> {
        let should_evict = self.flags.watch_interval != Schedule::Disabled;
        let may_evict = should_evict && self.is_injector_ready().await?;
        let begun = now();
        for (namespace, name) in self.candidates().await? {
            let api: Api<Pod> = Api::namespaced(self.client.clone(), &namespace);
            if let Some(pod) = api.get_opt(&name).await?
                && let Err(error) = self.reconcile(&api, &pod, may_evict).await
            {
                let error = chain(&error);
                tracing::warn!(error, "cannot evict or label pod {namespace}/{name}");
            }
        }
        if should_evict && !may_evict {
            return Err(PassError::NoInjector(self.namespace.clone()));
        }
        let retry = self.backoff.next_retry(begun);
        Ok(retry.map(|at| Duration::from_secs((at - now()).max(1).unsigned_abs())))
    }

    async fn is_injector_ready(&self) -> Result<bool, kube::Error> {
        let api: Api<Deployment> = Api::namespaced(self.client.clone(), &self.namespace);
        let injectors = api.list(&ListParams::default().labels(INJECTOR)).await?;
        let ready = |it: &Deployment| it.status.as_ref().and_then(|it| it.ready_replicas);
        Ok(injectors.items.iter().filter_map(ready).any(|it| it >= 1))
    }

    /// Namespace and name of the pods that should have a sidecar and are not known to have one.
    /// Their metadata tells so much; only of them is more read.
    async fn candidates(&self) -> Result<Vec<(String, String)>, kube::Error> {
        let api = scoped_api(self.client.clone(), self.flags.watched());
        let pods = list::<PartialObjectMeta<Pod>>(api, ListParams::default().labels(SELECTOR));
        let candidates = pods.try_filter_map(async |pod| {
            let metadata = Some(pod.metadata).filter(wants_sidecar);
            Ok(metadata.and_then(|it| Some((it.namespace?, it.name?))))
        });
        candidates.try_collect().await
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
                let (params, patch) = (PatchParams::default(), Patch::Merge(patch));
                let patched = api.patch_metadata(&pod.name_any(), &params, &patch).await;
                return patched.map(drop);
            }
            PodPlan::Keep | PodPlan::Label => return Ok(()),
            PodPlan::Missing(owner) => owner.filter(|_| may_evict),
        };
        let evicted = match owner {
            Some(owner) => self.evict(api, pod, owner).await,
            None => Ok(false),
        };
        if !matches!(evicted, Ok(true)) {
            self.warn(&pod.object_ref(&()), NOTE).await;
        }
        evicted.map(drop)
    }

    /// Returns whether the pod goes now.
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
        let (namespace, name) = (pod.namespace().unwrap_or_default(), pod.name_any());
        let now = now();
        match evict(api, &name, &pod.metadata).await {
            Ok(_) => {}
            // A `PodDisruptionBudget` that keeps a pod for now is no failure.
            Err(kube::Error::Api(status)) if status.code == 429 => {
                self.backoff.refused(&owner.uid, now);
                let reason = status.message;
                tracing::info!(
                    reason,
                    "pod {namespace}/{name} without a sidecar stays for now"
                );
                return Ok(false);
            }
            Err(error) => return Err(error),
        }
        self.next_eviction = Instant::now() + self.eviction_interval();
        self.backoff.evicted(&owner.uid, eviction, now);
        let note = note(&name, eviction);
        tracing::info!(namespace, "{note}");
        self.warn(&reference(owner, &namespace), &note).await;
        Ok(true)
    }

    /// Evenly spaced, never in a burst.
    fn eviction_interval(&self) -> Duration {
        let per_minute = u32::try_from(self.flags.max_pod_restarts_per_minute).unwrap_or_default();
        let interval = Duration::from_mins(1).checked_div(per_minute);
        interval.unwrap_or_default()
    }

    async fn warn(&self, regarding: &ObjectReference, note: &str) {
        self.events
            .warn_once(regarding, "Check", Reason::SidecarMissing.name(), note)
            .await;
    }
}

/// Evicts this pod and no later one of the same name. (`Api::evict` of kube sends its options under
/// a name that the API server does not know.)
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
        format!("evicted pod {name}, which had no sidecar, so that its replacement gets one");
    match eviction {
        Eviction::First => note,
        Eviction::Repeated => format!(
            "{note}; it was a replacement itself, so find out why the injector does not inject: see \
             Events and warnings of the pods' owner, its namespace and its service account"
        ),
    }
}

fn now() -> i64 {
    trilby_runtime::now().as_second()
}

#[cfg(test)]
mod tests;
