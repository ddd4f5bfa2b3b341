//! A cache of the sidecar defaults from namespace annotations. A background watch keeps the cache
//! up to date.

use std::{collections::HashMap, pin::pin, sync::Arc};

use futures::{Stream, StreamExt};
use k8s_openapi::api::core::v1::Namespace;
use kube::{ResourceExt, api::PartialObjectMeta};
use parking_lot::RwLock;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trilby_k8s::Event;
use trilby_sidecar::Defaults;

/// The metadata of a namespace.
pub type Metadata = PartialObjectMeta<Namespace>;

/// The sidecar defaults of all namespaces. Namespaces without defaults are not stored.
#[derive(Clone, Debug)]
pub struct Namespaces {
    defaults: Arc<RwLock<HashMap<String, Arc<Defaults>>>>,
    none: Arc<Defaults>,
    synced: watch::Sender<bool>,
}

// === impl Namespaces ===

impl Namespaces {
    /// Returns the sidecar defaults of the namespace `name`. Returns empty defaults if the
    /// namespace is not in the cache.
    pub fn defaults(&self, name: &str) -> Arc<Defaults> {
        let defaults = self.defaults.read().get(name).cloned();
        defaults.unwrap_or_else(|| self.none.clone())
    }

    /// Waits until the initial list of namespaces has been loaded, or has been refused.
    pub async fn synced(&self) {
        // The sender lives as long as `self`.
        let _ = self.synced.subscribe().wait_for(|synced| *synced).await;
    }

    /// Updates the cache from the watch stream `events`. Runs until `stopping` is canceled. An item
    /// `None` means that the list was refused. The cache then keeps the defaults that it has.
    ///
    /// # Errors
    /// This function never returns an error.
    pub async fn follow(
        self,
        events: impl Stream<Item = Option<Event<Metadata>>>,
        stopping: CancellationToken,
    ) -> Result<(), !> {
        let mut events = pin!(events.take_until(stopping.cancelled_owned()));
        while let Some(event) = events.next().await {
            match event {
                Some(event) => self.apply(event),
                None => drop(self.synced.send_replace(true)),
            }
        }
        Ok(())
    }

    fn apply(&self, event: Event<Metadata>) {
        match event {
            Event::Reset(all) => {
                let all: HashMap<_, _> = all.into_iter().filter_map(read).collect();
                *self.defaults.write() = all;
                self.synced.send_replace(true);
            }
            Event::Apply(namespace) => {
                let name = namespace.name_any();
                let read = read(namespace);
                let mut defaults = self.defaults.write();
                match read {
                    Some((name, read)) => defaults.insert(name, read),
                    None => defaults.remove(&name),
                };
            }
            Event::Delete(namespace) => {
                self.defaults.write().remove(&namespace.name_any());
            }
        }
    }
}

impl Default for Namespaces {
    fn default() -> Self {
        Self {
            defaults: Arc::default(),
            none: Arc::default(),
            synced: watch::Sender::new(false),
        }
    }
}

/// Returns the name and defaults of a namespace, or `None` if it sets no defaults.
fn read(namespace: Metadata) -> Option<(String, Arc<Defaults>)> {
    let name = namespace.name_any();
    let annotations = namespace.metadata.annotations.unwrap_or_default();
    let (defaults, ignored) = Defaults::of_namespace(annotations);
    for annotation in ignored {
        tracing::warn!(
            namespace = name,
            annotation,
            "ignoring annotation that a namespace cannot set; set it on the pods"
        );
    }
    (!defaults.is_empty()).then(|| (name, Arc::new(defaults)))
}
