//! Events about the pod that runs this process.

use std::{collections::HashMap, env, time::Duration};

use futures::{FutureExt, future::BoxFuture};
use k8s_openapi::api::core::v1::ObjectReference;
use kube::Client;
use tokio::{
    sync::mpsc::{self, Receiver, Sender},
    time::{Instant, sleep},
};
use trilby_diagnostics::Reason;
use trilby_runtime::Process;

use super::Events;

/// Maximum number of Events that can be queued for the API server. Further Events are dropped.
const QUEUE_LENGTH: usize = 64;
/// The time window for the Event rate limit ([`MAX_PER_PERIOD`]). Identical Events are published
/// only once in this window.
const PERIOD: Duration = Duration::from_mins(5);
/// Maximum number of Events per reason in each [`PERIOD`]. The limit is needed because tenants can
/// trigger some Events.
const MAX_PER_PERIOD: usize = 10;
/// How long [`PodEvents::start_until_dropped`] keeps publishing Events during a shutdown. This is
/// shorter than the 20 s limit for the whole shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(18);

/// Publishes Events about the pod of this process without blocking the caller.
///
/// Events are rate-limited per reason and are dropped if the API server is slow. Callers must
/// therefore also log what they report. `PodEvents::default()` discards all Events, for use outside
/// Kubernetes.
#[derive(Clone, Debug, Default)]
pub struct PodEvents {
    queue: Option<Sender<PodEvent>>,
}

#[derive(Debug)]
struct PodEvent {
    action: &'static str,
    reason: Reason,
    note: String,
}

/// The notes (messages) of the Events that were published during the last [`PERIOD`], grouped by
/// Event reason.
#[derive(Debug, Default)]
struct Recent(HashMap<Reason, Vec<(Instant, String)>>);

// === impl PodEvents ===

impl PodEvents {
    /// Starts the task that publishes Events. `controller` is shown as the source of the Events,
    /// for example `dapr-scheduler`.
    ///
    /// The environment variables `NAMESPACE`, `POD_NAME` and `POD_UID` identify the pod. Events are
    /// discarded if any of these variables is not set, or if `client` is `None`.
    pub fn start(process: &Process, client: Option<Client>, controller: &str) -> Self {
        Self::start_with(client, controller, |task| {
            process.spawn_until_stopping("events", task);
        })
    }

    /// Like [`start`](Self::start), but keeps publishing Events during shutdown. Before exiting,
    /// the process waits until all clones of the returned value are dropped and all their Events
    /// are published. This wait lasts at most 18 s.
    pub fn start_until_dropped(
        process: &Process,
        client: Option<Client>,
        controller: &str,
    ) -> Self {
        let stopping = process.stopping();
        let deadline = process.stopping();
        Self::start_with(client, controller, |task| {
            process.spawn::<!>("shutdown-events", async move {
                tokio::select! {
                    () = task => stopping.cancelled().await,
                    () = deadline.cancelled().then(|()| sleep(SHUTDOWN_TIMEOUT)) => {}
                }
                Ok(())
            });
        })
    }

    fn start_with(
        client: Option<Client>,
        controller: &str,
        spawn: impl FnOnce(BoxFuture<'static, ()>),
    ) -> Self {
        let (Some(client), Some(pod)) = (client, own_pod()) else {
            return Self::default();
        };
        let (queue, queued) = mpsc::channel(QUEUE_LENGTH);
        spawn(publish(Events::new(client, controller), pod, queued).boxed());
        Self { queue: Some(queue) }
    }

    /// Queues an Event. See [`Events::publish`] for its type.
    pub fn publish(&self, action: &'static str, reason: Reason, note: impl Into<String>) {
        let Some(queue) = &self.queue else { return };
        let event = PodEvent {
            action,
            reason,
            note: note.into(),
        };
        if let Err(error) = queue.try_send(event) {
            tracing::debug!(?reason, %error, "failed to queue an Event");
        }
    }
}

// === impl Recent ===

impl Recent {
    /// Returns true and records the Event if it may be published. Returns false if the Event
    /// repeats a recent one or exceeds the rate limit.
    fn admit(&mut self, event: &PodEvent) -> bool {
        let notes = self.0.entry(event.reason).or_default();
        notes.retain(|(published, _)| published.elapsed() < PERIOD);
        let is_repeated = notes.iter().any(|(_, note)| *note == event.note);
        if is_repeated || notes.len() >= MAX_PER_PERIOD {
            return false;
        }
        notes.push((Instant::now(), event.note.clone()));
        true
    }
}

/// Returns a reference to this process's pod. The reference includes the pod's UID, because
/// `kubectl describe pod` selects Events by UID.
fn own_pod() -> Option<ObjectReference> {
    Some(ObjectReference {
        api_version: Some("v1".into()),
        kind: Some("Pod".into()),
        namespace: Some(env::var("NAMESPACE").ok()?),
        name: Some(env::var("POD_NAME").ok()?),
        uid: Some(env::var("POD_UID").ok()?),
        ..ObjectReference::default()
    })
}

async fn publish(events: Events, pod: ObjectReference, mut queued: Receiver<PodEvent>) {
    let mut recent = Recent::default();
    while let Some(event) = queued.recv().await {
        if recent.admit(&event) {
            events
                .publish(&pod, event.action, event.reason, &event.note)
                .await;
        }
    }
}

#[cfg(all(test, feature = "testing"))]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::scripted_api;

    #[tokio::test(start_paused = true)]
    async fn a_flood_with_one_reason_does_not_suppress_other_events() {
        let api = scripted_api(|_, _| (201, json!({"metadata": {"name": "event"}})));
        let (queue, queued) = mpsc::channel(QUEUE_LENGTH);
        let reporter = PodEvents { queue: Some(queue) };
        for number in 0..3 * MAX_PER_PERIOD {
            reporter.publish("Load", Reason::JobInvalid, number.to_string());
        }
        reporter.publish("Store", Reason::StoreRecovered, "repeated");
        reporter.publish("Store", Reason::StoreRecovered, "repeated");
        drop(reporter);

        let events = Events::new(api.client(), "test");
        publish(events, ObjectReference::default(), queued).await;

        let published = api.bodies();
        assert_eq!(published.len(), MAX_PER_PERIOD + 1);
        assert_eq!(published[0]["type"], "Warning");
        assert_eq!(published[MAX_PER_PERIOD]["type"], "Normal");
        assert_eq!(published[MAX_PER_PERIOD]["reason"], "StoreRecovered");
    }
}
