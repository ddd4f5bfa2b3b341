use crate::flags::Flags;
use crate::sidecar::Sidecar;
use axum::http::Method;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Application state, shared by the HTTP and gRPC servers.
pub(crate) struct App {
    pub(crate) sidecar: Sidecar,
    pub(crate) name: String,
    pub(crate) state_store: String,
    pub(crate) pubsub: String,
    pub(crate) topics: Vec<String>,
    ledger: Option<String>,
    event_delay: Duration,
    host_actors: bool,
    pub(crate) actor_type: String,
    events: Mutex<Vec<Value>>,
    counters: Mutex<HashMap<String, u64>>,
}

impl App {
    pub(crate) fn new(flags: &Flags) -> Self {
        Self {
            sidecar: Sidecar::new(flags),
            name: flags.hostname.clone(),
            state_store: flags.state_store.clone(),
            pubsub: flags.pubsub.clone(),
            topics: flags.topics.clone(),
            ledger: flags.ledger.clone(),
            event_delay: Duration::from_millis(flags.event_delay_ms),
            host_actors: flags.host_actors,
            actor_type: flags.actor_type.clone(),
            events: Mutex::default(),
            counters: Mutex::default(),
        }
    }

    /// Returns the actor configuration that the sidecar requests.
    pub(crate) fn actor_config(&self) -> Value {
        let types = [self.actor_type.as_str()];
        let entities: &[&str] = if self.host_actors { &types } else { &[] };
        json!({"entities": entities})
    }

    /// Records an event in memory. If a ledger is configured, first sends the event to the ledger.
    /// A ledger is another test app that keeps a copy of each event.
    pub(crate) async fn record(&self, event: Value) -> Result<(), String> {
        if !self.event_delay.is_zero() {
            tokio::time::sleep(self.event_delay).await;
        }
        if let Some(ledger) = &self.ledger {
            let url = format!("{ledger}/events");
            let sent = self
                .sidecar
                .fetch(Method::POST, &url, event.to_string().into());
            let (status, _) = sent.await?;
            if !status.is_success() {
                return Err(format!("the ledger returned {status}"));
            }
        }
        lock(&self.events).push(event);
        Ok(())
    }

    pub(crate) fn received(&self) -> Vec<Value> {
        lock(&self.events).clone()
    }

    pub(crate) fn received_count(&self) -> usize {
        lock(&self.events).len()
    }

    /// Increments an actor's counter and returns the new value.
    pub(crate) fn increment(&self, id: &str) -> u64 {
        let mut counters = lock(&self.counters);
        let counter = counters.entry(id.to_owned()).or_default();
        *counter += 1;
        *counter
    }

    pub(crate) fn count(&self, id: &str) -> u64 {
        lock(&self.counters).get(id).copied().unwrap_or_default()
    }

    /// Drops an actor's state. The sidecar requests this deactivation when the actor is idle or
    /// moves to another host.
    pub(crate) fn deactivate(&self, id: &str) {
        lock(&self.counters).remove(id);
    }
}

/// Locks a mutex and ignores poisoning. This is safe, because a panic in another request cannot
/// leave the data inconsistent.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
