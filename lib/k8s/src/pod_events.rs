//! Events about the pod that runs this process.

use std::{collections::HashMap, convert::Infallible, env, time::Duration};

use futures::{FutureExt, future::BoxFuture};
use k8s_openapi::api::core::v1::ObjectReference;
use kube::Client;
use tokio::{
    sync::mpsc::{self, Receiver, Sender},
    time::{Instant, sleep},
};
use trilby_runtime::Process;

use super::Events;

/// The number of Events that can wait for the API server. Further Events are dropped.
const QUEUE_LENGTH: usize = 64;
/// The period to which [`MAX_PER_PERIOD`] applies. An identical Event is published once per period.
const PERIOD: Duration = Duration::from_mins(5);
/// The maximum number of Events with one reason per [`PERIOD`]. Tenants can cause some Events.
const MAX_PER_PERIOD: usize = 10;
/// How long [`PodEvents::start_until_dropped`] publishes during a shutdown, which may take 20 s.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(18);

/// Publishes Events about the pod of this process without blocking the caller.
///
/// Events are rate-limited per reason and are dropped if the API server is slow, so callers must
/// also log the condition. The default value discards all Events, for use outside Kubernetes.
#[derive(Clone, Debug, Default)]
pub struct PodEvents {
    queue: Option<Sender<PodEvent>>,
}

#[derive(Debug)]
struct PodEvent {
    is_warning: bool,
    action: &'static str,
    reason: &'static str,
    note: String,
}

/// The notes published during the last [`PERIOD`], by reason.
#[derive(Debug, Default)]
struct Recent(HashMap<&'static str, Vec<(Instant, String)>>);

// === impl PodEvents ===

impl PodEvents {
    /// Starts the task that publishes Events as `controller`, for example `dapr-scheduler`.
    ///
    /// The environment variables `NAMESPACE`, `POD_NAME` and `POD_UID` identify the pod. Events are
    /// discarded if one of them is not set or if there is no client.
    pub fn start(process: &Process, client: Option<Client>, controller: &str) -> Self {
        Self::start_with(client, controller, |task| {
            process.spawn_until_stopping("events", task);
        })
    }

    /// Starts the task as [`start`](Self::start) does, for Events that occur during the shutdown.
    /// The process waits up to 18 s for all clones to be dropped and their Events to be published.
    pub fn start_until_dropped(
        process: &Process,
        client: Option<Client>,
        controller: &str,
    ) -> Self {
        let (stopping, deadline) = (process.stopping(), process.stopping());
        Self::start_with(client, controller, |task| {
            process.spawn::<Infallible>("shutdown-events", async move {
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

    /// Queues a Warning Event. `action` and `reason` are in `CamelCase`.
    pub fn warning(&self, action: &'static str, reason: &'static str, note: impl Into<String>) {
        self.send(true, action, reason, note.into());
    }

    /// Queues a Normal Event. `action` and `reason` are in `CamelCase`.
    pub fn normal(&self, action: &'static str, reason: &'static str, note: impl Into<String>) {
        self.send(false, action, reason, note.into());
    }

    fn send(&self, is_warning: bool, action: &'static str, reason: &'static str, note: String) {
        if let Some(queue) = &self.queue {
            let _ = queue.try_send(PodEvent {
                is_warning,
                action,
                reason,
                note,
            });
        }
    }
}

// === impl Recent ===

impl Recent {
    /// Records an Event and returns true, unless it is a repetition or exceeds the rate limit.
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

/// `kubectl describe pod` selects Events by the UID, so the name alone is not enough.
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
        if !recent.admit(&event) {
            continue;
        }
        let (action, reason, note) = (event.action, event.reason, &event.note);
        if event.is_warning {
            events.warn(&pod, action, reason, note).await;
        } else {
            events.inform(&pod, action, reason, note).await;
        }
    }
}

#[cfg(all(test, feature = "testing"))]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::answers;

    #[tokio::test(start_paused = true)]
    async fn a_flood_with_one_reason_does_not_suppress_other_events() {
        let api = answers(|_, _| (201, json!({"metadata": {"name": "event"}})));
        let (queue, queued) = mpsc::channel(QUEUE_LENGTH);
        let reporter = PodEvents { queue: Some(queue) };
        for number in 0..3 * MAX_PER_PERIOD {
            reporter.warning("Load", "JobInvalid", number.to_string());
        }
        reporter.normal("Store", "StoreRecovered", "repeated");
        reporter.normal("Store", "StoreRecovered", "repeated");
        drop(reporter);

        let events = Events::new(api.client(), "test");
        publish(events, ObjectReference::default(), queued).await;

        let published = api.bodies();
        assert_eq!(published.len(), MAX_PER_PERIOD + 1);
        assert_eq!(published[0]["type"], "Warning");
        assert_eq!(published[MAX_PER_PERIOD]["reason"], "StoreRecovered");
    }
}
