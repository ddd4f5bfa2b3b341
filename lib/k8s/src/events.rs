//! Publishes Kubernetes Events, which `kubectl describe` shows for an object.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::ObjectReference;
use kube::{
    Client,
    runtime::events::{Event, EventType, Recorder, Reporter},
};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use trilby_diagnostics::{Reason, Severity};
use trilby_runtime::chain;

/// Timeout for publishing one Event.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum length of an Event's note, in bytes. The API server rejects longer notes (see `note` in
/// the API reference of `events.k8s.io/v1`).
const MAX_NOTE_BYTES: usize = 1024;

/// Interval after which the Event for an ongoing problem is published again. The API server keeps
/// Events for an hour.
const REPEAT_INTERVAL: Duration = Duration::from_mins(50);

/// Publishes Kubernetes Events on behalf of a service.
#[derive(Clone)]
pub struct Events {
    client: Client,
    reporter: Reporter,
    /// The last time that [`Self::warn_once`] published each warning. The key is the object's UID
    /// and the Event's note (message).
    written: Arc<Mutex<HashMap<(String, String), Instant>>>,
}

// === impl Events ===

impl Events {
    /// Creates a publisher. `reporter` is shown as the source of its Events, for example
    /// `dapr-operator`.
    pub fn new(client: Client, reporter: &str) -> Self {
        Self {
            client,
            reporter: reporter.into(),
            written: Arc::default(),
        }
    }

    /// Publishes an Event about an object. `action` is the operation that was attempted. The Event's
    /// type is Normal if the severity of `reason` is [`Severity::Info`], and Warning otherwise.
    ///
    /// Returns true if the Event was published. If publishing fails, the Event's message (`note`)
    /// is logged instead.
    pub async fn publish(
        &self,
        about: &ObjectReference,
        action: &str,
        reason: Reason,
        note: &str,
    ) -> bool {
        let type_ = match reason.severity() {
            Severity::Info => EventType::Normal,
            Severity::Advice | Severity::Warning | Severity::Critical => EventType::Warning,
        };
        let event = Event {
            type_,
            reason: reason.name().to_owned(),
            note: Some(note[..note.floor_char_boundary(MAX_NOTE_BYTES)].to_owned()),
            action: action.to_owned(),
            secondary: None,
        };
        // Create a new recorder each time. A reused one repeats the note of its first Event with
        // the same reason.
        let recorder = Recorder::new(self.client.clone(), self.reporter.clone());
        let error = match timeout(TIMEOUT, recorder.publish(&event, about)).await {
            Ok(Ok(())) => return true,
            Ok(Err(error)) => chain(&error),
            Err(error) => chain(&error),
        };
        let kind = about.kind.as_deref();
        let name = about.name.as_deref();
        let namespace = about.namespace.as_deref();
        let text = "failed to publish Event";
        tracing::warn!(error, kind, namespace, name, note, "{text}");
        false
    }

    /// Publishes an Event about an ongoing problem. Does nothing if the same message
    /// (`note`) was published for the object in the last 50 minutes. Returns true if an Event was
    /// published.
    pub async fn warn_once(
        &self,
        about: &ObjectReference,
        action: &str,
        reason: Reason,
        note: &str,
    ) -> bool {
        let key = (about.uid.clone().unwrap_or_default(), note.to_owned());
        {
            let mut written = self.written.lock();
            written.retain(|_, at| at.elapsed() < REPEAT_INTERVAL);
            if written.contains_key(&key) {
                return false;
            }
            written.insert(key.clone(), Instant::now());
        }
        let is_written = self.publish(about, action, reason, note).await;
        if !is_written {
            self.written.lock().remove(&key);
        }
        is_written
    }

    /// Tells users which problems of an object are gone. Publishes a `Resolved` Event for each
    /// earlier warning from [`Self::warn_once`], unless the warning's note (message) is in
    /// `ongoing`.
    pub async fn resolve(&self, about: &ObjectReference, action: &str, ongoing: &[&str]) {
        let is_resolved = |(uid, note): &(String, String)| {
            about.uid.as_ref() == Some(uid) && !ongoing.contains(&note.as_str())
        };
        let resolved: Vec<_> = {
            let mut written = self.written.lock();
            written.extract_if(|key, _| is_resolved(key)).collect()
        };
        for ((_, note), _) in resolved {
            let note = format!("this is resolved: {note}");
            self.publish(about, action, Reason::Resolved, &note).await;
        }
    }
}

#[cfg(all(test, feature = "testing"))]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::scripted_api;

    #[tokio::test(start_paused = true)]
    async fn ongoing_warning_is_published_once_per_interval() {
        let script = scripted_api(|_, _| (201, json!({"metadata": {"name": "event"}})));
        let events = Events::new(script.client(), "test");
        let about = |uid: &str| ObjectReference {
            uid: Some(uid.to_owned()),
            ..ObjectReference::default()
        };
        for (uid, note, count) in [("a", "x", 1), ("a", "x", 1), ("a", "y", 2), ("b", "x", 3)] {
            events
                .warn_once(&about(uid), "Check", Reason::SecretNotFound, note)
                .await;
            assert_eq!(script.calls().len(), count);
        }
        for _ in 0..2 {
            events.resolve(&about("a"), "Check", &["x"]).await;
            let last = script.bodies().pop().unwrap();
            let type_ = &last["type"];
            let note = &last["note"];
            assert_eq!(
                (type_, note),
                (&json!("Normal"), &json!("this is resolved: y"))
            );
            assert_eq!(script.calls().len(), 4);
        }
        tokio::time::advance(REPEAT_INTERVAL).await;
        events
            .warn_once(&about("a"), "Check", Reason::SecretNotFound, "x")
            .await;
        assert_eq!(script.calls().len(), 5);
    }
}
