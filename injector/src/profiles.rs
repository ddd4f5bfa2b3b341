//! A cache of the objects that affect bound pods: Components that keep apps from using a shared
//! instance, and `LimitRange`s. A background watch keeps the cache up to date.

use std::{collections::BTreeMap, sync::Arc};

use futures::{Stream, StreamExt};
use parking_lot::RwLock;
use trilby_k8s::Event;
use trilby_model::NamespacedName;

/// The name of an object, and its profile if the object can affect a pod.
pub type Watched<T> = (NamespacedName, Option<T>);

/// The profiles of one kind of object in all namespaces. Clones share the cache.
#[derive(Clone, Debug)]
pub struct Profiles<T>(Arc<RwLock<BTreeMap<NamespacedName, T>>>);

// === impl Profiles ===

impl<T> Default for Profiles<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T: Clone> Profiles<T> {
    /// Returns the profiles of the objects in `namespace`.
    pub fn of(&self, namespace: &str) -> Vec<T> {
        let all = self.0.read();
        let from_first = all.range(NamespacedName::new(namespace, "")..);
        let own = from_first.take_while(|(name, _)| *name.namespace == *namespace);
        own.map(|(_, profile)| profile.clone()).collect()
    }

    /// Applies each event of a watch. An item `None` means that the list was refused. The cache then
    /// keeps the profiles that it has.
    pub async fn follow(self, events: impl Stream<Item = Option<Event<Watched<T>>>>) {
        let events = events.filter_map(std::future::ready);
        events.for_each(async |event| self.apply(event)).await;
    }

    fn apply(&self, event: Event<Watched<T>>) {
        let mut profiles = self.0.write();
        match event {
            Event::Reset(all) => {
                let all = all.into_iter();
                *profiles = all
                    .filter_map(|(name, profile)| Some((name, profile?)))
                    .collect();
            }
            Event::Apply((name, Some(profile))) => _ = profiles.insert(name, profile),
            Event::Apply((name, None)) | Event::Delete((name, _)) => _ = profiles.remove(&name),
        }
    }
}
