//! Events, by which objects say what became of them (`kubectl describe`).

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
use trilby_runtime::chain;

/// An Event is worth no longer wait.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The API server refuses longer notes (bytes; `note` in the API reference of `events.k8s.io/v1`).
const LONGEST_NOTE: usize = 1024;

/// How long one Event about something that lasts is enough: the API server keeps each for an hour.
const REPEAT_INTERVAL: Duration = Duration::from_mins(50);

/// Publishes Events in the name of a service.
#[derive(Clone)]
pub struct Events {
    client: Client,
    reporter: Reporter,
    /// What [`Self::warn_once`] wrote last, by the UID of the object and the note.
    written: Arc<Mutex<HashMap<(String, String), Instant>>>,
}

// === impl Events ===

impl Events {
    /// `reporter` is the name that readers see, such as `dapr-operator`.
    pub fn new(client: Client, reporter: &str) -> Self {
        Self {
            client,
            reporter: reporter.into(),
            written: Arc::default(),
        }
    }

    /// Says that something is wrong with an object. `action` is what was being done, `reason` a
    /// word in `CamelCase`. Returns whether it was written; if not, it is in the log.
    pub async fn warn(
        &self,
        about: &ObjectReference,
        action: &str,
        reason: &str,
        note: &str,
    ) -> bool {
        let texts = [action, reason, note];
        self.publish(EventType::Warning, about, texts).await
    }

    /// The same of something that lasts, unless there is such an Event still.
    pub async fn warn_once(
        &self,
        about: &ObjectReference,
        action: &str,
        reason: &str,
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
        let is_written = self.warn(about, action, reason, note).await;
        if !is_written {
            self.written.lock().remove(&key);
        }
        is_written
    }

    /// Says of each Event of [`Self::warn_once`] about an object that its note does not hold any more, unless it
    /// is among those that last: nobody could tell from the Warning.
    pub async fn resolve(&self, about: &ObjectReference, action: &str, lasting: &[&str]) {
        let is_resolved = |(uid, note): &(String, String)| {
            about.uid.as_ref() == Some(uid) && !lasting.contains(&note.as_str())
        };
        let resolved: Vec<_> = {
            let mut written = self.written.lock();
            written.extract_if(|it, _| is_resolved(it)).collect()
        };
        for ((_, note), _) in resolved {
            let note = format!("this is resolved: {note}");
            self.inform(about, action, "Resolved", &note).await;
        }
    }

    /// The same, of something that is as it should be.
    pub async fn inform(
        &self,
        about: &ObjectReference,
        action: &str,
        reason: &str,
        note: &str,
    ) -> bool {
        let texts = [action, reason, note];
        self.publish(EventType::Normal, about, texts).await
    }

    async fn publish(
        &self,
        type_: EventType,
        about: &ObjectReference,
        [action, reason, note]: [&str; 3],
    ) -> bool {
        let event = Event {
            type_,
            reason: reason.to_owned(),
            note: Some(note[..note.floor_char_boundary(LONGEST_NOTE)].to_owned()),
            action: action.to_owned(),
            secondary: None,
        };
        // One that is used again repeats the note of its first Event with the same reason.
        let recorder = Recorder::new(self.client.clone(), self.reporter.clone());
        let error = match timeout(TIMEOUT, recorder.publish(&event, about)).await {
            Ok(Ok(())) => return true,
            Ok(Err(error)) => chain(&error),
            Err(error) => chain(&error),
        };
        let (kind, name) = (about.kind.as_deref(), about.name.as_deref());
        let namespace = about.namespace.as_deref();
        let text = "cannot write an Event";
        tracing::warn!(error, kind, namespace, name, note, "{text}");
        false
    }
}

#[cfg(all(test, feature = "testing"))]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::answers;

    #[tokio::test(start_paused = true)]
    async fn what_lasts_has_one_event_for_as_long_as_that_is_kept() {
        let script = answers(|_, _| (201, json!({"metadata": {"name": "event"}})));
        let events = Events::new(script.client(), "test");
        let about = |uid: &str| ObjectReference {
            uid: Some(uid.to_owned()),
            ..ObjectReference::default()
        };
        for (uid, note, count) in [("a", "x", 1), ("a", "x", 1), ("a", "y", 2), ("b", "x", 3)] {
            events.warn_once(&about(uid), "Check", "Wrong", note).await;
            assert_eq!(script.calls().len(), count);
        }
        for _ in 0..2 {
            events.resolve(&about("a"), "Check", &["x"]).await;
            let last = script.bodies().pop().unwrap();
            let (type_, note) = (&last["type"], &last["note"]);
            assert_eq!(
                (type_, note),
                (&json!("Normal"), &json!("this is resolved: y"))
            );
            assert_eq!(script.calls().len(), 4);
        }
        tokio::time::advance(REPEAT_INTERVAL).await;
        events.warn_once(&about("a"), "Check", "Wrong", "x").await;
        assert_eq!(script.calls().len(), 5);
    }
}
