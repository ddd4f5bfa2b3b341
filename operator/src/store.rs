//! What is known of one kind, and the streams of its changes.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::{Notify, watch};
use trilby_model::Kind;
use trilby_operator_core::{
    change::Change, change_queue::ChangeQueue, index::Index, resource::Resource,
    rolling_restart::LONGEST_ROLLOUT,
};
use trilby_runtime::now;

/// How many deletions are remembered, and of up to how many bytes each.
const MAX_DELETED: usize = 100;
const MAX_DELETED_BYTES: usize = 64 * 1024;

/// Whether there is something to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Availability {
    /// The API server has not answered yet.
    Unknown,
    /// The API server does not know the kind.
    Missing,
    /// Everything was listed.
    Listed,
}

/// What is known of one kind, and the streams of its changes.
#[derive(Debug)]
pub struct Store {
    kind: Kind,
    state: Mutex<State>,
    availability: watch::Sender<Availability>,
}

#[derive(Debug, Default)]
struct State {
    index: Index,
    /// By namespace.
    streams: Vec<(Box<str>, Weak<Queue>)>,
    /// Oldest first.
    deleted: VecDeque<(Timestamp, Arc<Resource>)>,
    observers: Vec<UnboundedSender<ResourceName>>,
}

/// A store for each kind.
#[derive(Clone, Debug)]
pub struct Stores([Arc<Store>; Kind::ALL.len()]);

/// Which resource.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ResourceName {
    /// Its kind.
    pub kind: Kind,
    /// Its namespace.
    pub namespace: Box<str>,
    /// Its name.
    pub name: Box<str>,
}

/// The changes that wait for one stream.
#[derive(Debug, Default)]
struct Queue {
    changes: Mutex<ChangeQueue>,
    filled: Notify,
}

/// The changes of a namespace, for one stream.
#[derive(Debug)]
pub struct Subscription {
    queue: Arc<Queue>,
}

// === impl Stores ===

impl Default for Stores {
    fn default() -> Self {
        Self(Kind::ALL.map(Store::new))
    }
}

impl Stores {
    /// Those of all kinds.
    pub fn all(&self) -> &[Arc<Store>] {
        &self.0
    }

    /// That of a kind.
    pub fn of(&self, kind: Kind) -> &Arc<Store> {
        &self.0[kind as usize]
    }
}

// === impl Store ===

impl Store {
    /// Nothing is known of the kind yet.
    pub fn new(kind: Kind) -> Arc<Self> {
        Arc::new(Self {
            kind,
            state: Mutex::default(),
            availability: watch::Sender::new(Availability::Unknown),
        })
    }

    /// The kind it is for.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// Replaces everything.
    pub fn reset(&self, resources: Vec<Resource>) {
        let mut state = self.state.lock();
        let resources = resources.into_iter();
        let resources = resources.map(|resource| state.receive(resource)).collect();
        for change in state.index.reset(resources) {
            state.publish(&change);
            if let Some(resource) = change.resource() {
                state.notify(resource);
            }
        }
        state.index.all().for_each(|it| state.notify(it));
        self.availability.send_replace(Availability::Listed);
    }

    /// Adds or replaces a resource.
    pub fn apply(&self, resource: Resource) {
        let mut state = self.state.lock();
        state.notify(&resource);
        let resource = state.receive(resource);
        if let Some(change) = state.index.apply(resource) {
            state.publish(&change);
        }
    }

    /// Removes a resource.
    pub fn delete(&self, resource: &Resource) {
        let mut state = self.state.lock();
        state.notify(resource);
        if let Some(change) = state.index.delete(resource) {
            state.publish(&change);
        }
    }

    /// Sends the name of everything that is there, and from now on of each resource that an event of the
    /// watch is about, even if sidecars don't hear of it.
    pub fn notify(&self, observer: UnboundedSender<ResourceName>) {
        let mut state = self.state.lock();
        state.observers.push(observer);
        state.index.all().for_each(|it| state.notify(it));
    }

    /// Sends the name of a resource to observers once more.
    pub fn notify_of(&self, resource: &Resource) {
        self.state.lock().notify(resource);
    }

    /// Remembers that the API server does not know the kind.
    pub fn set_missing(&self) {
        self.availability.send_replace(Availability::Missing);
    }

    /// Waits for the first answer of the API server.
    pub async fn available(&self) -> Availability {
        let mut changes = self.availability.subscribe();
        let known = changes.wait_for(|it| *it != Availability::Unknown).await;
        // The sender lives in self, so the wait cannot fail.
        known.map_or(Availability::Unknown, |availability| *availability)
    }

    /// The resources of a namespace, by name.
    pub fn list(&self, namespace: &str) -> Vec<Arc<Resource>> {
        self.state.lock().index.list(namespace).cloned().collect()
    }

    /// The names of all resources.
    pub fn names(&self) -> Vec<ResourceName> {
        let state = self.state.lock();
        state.index.all().map(|it| ResourceName::of(it)).collect()
    }

    /// One resource.
    pub fn get(&self, namespace: &str, name: &str) -> Option<Arc<Resource>> {
        self.state.lock().index.get(namespace, name).cloned()
    }

    /// All further changes in a namespace, and those that a sidecar may have missed since a time.
    pub fn subscribe(&self, namespace: &str, since: Option<Timestamp>) -> Subscription {
        let mut state = self.state.lock();
        let queue = Arc::<Queue>::default();
        if let Some(since) = since {
            state.missed(namespace, since).for_each(|it| queue.push(it));
        }
        state.streams.retain(|(_, queue)| queue.strong_count() > 0);
        let stream = (namespace.into(), Arc::downgrade(&queue));
        state.streams.push(stream);
        Subscription { queue }
    }
}

// === impl State ===

impl State {
    fn receive(&self, resource: Resource) -> Resource {
        let known = self.index.get(resource.namespace(), resource.name());
        resource.received_at(now(), known.map(Arc::as_ref))
    }

    fn notify(&self, resource: &Resource) {
        for observer in &self.observers {
            // One that is gone needs no names.
            let _ = observer.send(ResourceName::of(resource));
        }
    }

    /// What was deleted and written in a namespace since then. A sidecar ignores what it knows.
    fn missed(&self, namespace: &str, since: Timestamp) -> impl Iterator<Item = Change> {
        let is_gone = move |it: &Resource| {
            it.namespace() == namespace && self.index.get(namespace, it.name()).is_none()
        };
        let deleted = self.deleted.iter();
        let deleted = deleted.filter(move |(at, old)| *at >= since && is_gone(old));
        let written = self.index.list(namespace);
        let written = written.filter(move |it| it.written() >= Some(since) && it.is_recognised());
        let deleted = deleted.map(|(_, old)| Change::missed_deletion(Arc::clone(old)));
        deleted.chain(written.cloned().map(Change::missed))
    }

    fn remember_deleted(&mut self, resource: &Arc<Resource>) {
        let is_over = |(at, _): &(Timestamp, _)| *at < now() - LONGEST_ROLLOUT;
        while self.deleted.len() >= MAX_DELETED || self.deleted.front().is_some_and(is_over) {
            self.deleted.pop_front();
        }
        if resource.json().len() <= MAX_DELETED_BYTES {
            self.deleted.push_back((now(), Arc::clone(resource)));
        }
    }

    fn publish(&mut self, change: &Change) {
        let Some(resource) = change.resource() else {
            return;
        };
        // Sidecars list the other kinds each minute.
        if let (Some(old), None) = (&change.old, &change.new)
            && change.restarts_sidecars()
        {
            self.remember_deleted(old);
        }
        tracing::debug!("{resource:?} changed");
        for (namespace, queue) in &self.streams {
            if **namespace == *resource.namespace()
                && let Some(queue) = queue.upgrade()
            {
                queue.push(change.clone());
            }
        }
    }
}

// === impl ResourceName ===

impl ResourceName {
    /// The name of a resource.
    pub fn of(resource: &Resource) -> Self {
        Self {
            kind: resource.kind(),
            namespace: resource.namespace().into(),
            name: resource.name().into(),
        }
    }
}

// === impl Queue ===

impl Queue {
    fn push(&self, change: Change) {
        self.changes.lock().push(change);
        self.filled.notify_one();
    }
}

// === impl Subscription ===

impl Subscription {
    /// Waits for the next change. None is lost if the wait is given up.
    pub async fn next(&mut self) -> Change {
        loop {
            let change = self.queue.changes.lock().pop();
            match change {
                Some(change) => return change,
                None => self.queue.filled.notified().await,
            }
        }
    }

    /// Takes back the last change, to be returned again later, joined with what comes meanwhile.
    pub fn put_back(&mut self, change: Change) {
        self.queue.changes.lock().put_back(change);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;
    use tokio::sync::mpsc::unbounded_channel;
    use tokio::time::advance;

    use super::*;

    fn component(namespace: &str, name: &str) -> Resource {
        let object = json!({"metadata": {"namespace": namespace, "name": name}});
        Resource::new(Kind::Component, object).unwrap()
    }

    #[test]
    fn each_kind_has_its_store() {
        let stores = Stores::default();
        assert_eq!(Kind::ALL.map(|kind| stores.of(kind).kind()), Kind::ALL);
    }

    #[tokio::test]
    async fn streams_have_the_changes_of_their_namespace_and_end_when_dropped() {
        let store = Store::new(Kind::Component);
        store.reset(vec![component("shop", "old")]);
        drop(store.subscribe("shop", None));
        let mut stream = store.subscribe("shop", None);
        assert_eq!(store.state.lock().streams.len(), 1);
        store.apply(component("bank", "other"));
        store.apply(component("shop", "new"));
        assert_eq!(stream.next().await.new.unwrap().name(), "new");
    }

    #[tokio::test]
    async fn a_stream_has_what_was_written_since_a_time_after_the_news() {
        let written = |name: &str, time: &str| {
            let metadata = json!({"namespace": "shop", "name": name, "creationTimestamp": time});
            Resource::new(Kind::Resiliency, json!({"metadata": metadata})).unwrap()
        };
        let store = Store::new(Kind::Resiliency);
        store.reset(vec![
            written("old", "2026-01-01T00:00:59Z"),
            written("new", "2026-01-01T00:01:00Z"),
        ]);
        let mut stream = store.subscribe("shop", "2026-01-01T00:01:00Z".parse().ok());
        store.apply(written("newer", "2026-01-01T00:02:00Z"));
        for (name, known) in [("newer", false), ("new", true)] {
            let change = stream.next().await;
            assert_eq!(change.may_be_known, known);
            assert_eq!(change.new.unwrap().name(), name);
        }
    }

    /// As for a sidecar that listed a resource just before, or whose operator ended before it told of this.
    #[tokio::test(start_paused = true)]
    async fn a_stream_has_what_was_deleted_since_a_time_and_is_still_gone() {
        let store = Store::new(Kind::Resiliency);
        store.reset(Vec::new());
        let named = |name| {
            let metadata = json!({"namespace": "shop", "name": name});
            Resource::new(Kind::Resiliency, json!({"metadata": metadata})).unwrap()
        };
        let delete = |name| {
            store.apply(named(name));
            store.delete(&named(name));
        };
        delete("before");
        advance(Duration::from_secs(2)).await;
        let since = now() - Duration::from_secs(1);
        ["back", "after"].into_iter().for_each(delete);
        store.apply(named("back"));
        let mut stream = store.subscribe("shop", Some(since));
        assert_eq!(stream.next().await.old.unwrap().name(), "after");
        assert_eq!(stream.queue.changes.lock().pop(), None);
        (0..2 * MAX_DELETED).for_each(|_| delete("many"));
        assert_eq!(store.state.lock().deleted.len(), MAX_DELETED);
        advance(2 * LONGEST_ROLLOUT).await;
        delete("last");
        assert_eq!(store.state.lock().deleted.len(), 1);
    }

    #[tokio::test]
    async fn observers_are_notified_of_all_events() {
        let (store, (observer, mut names)) = (Store::new(Kind::Component), unbounded_channel());
        let mut notified = || {
            let names = std::iter::from_fn(|| names.try_recv().ok());
            names
                .map(|it: ResourceName| it.name.into_string())
                .collect::<Vec<_>>()
        };
        store.reset(vec![component("shop", "a"), component("shop", "b")]);
        store.notify(observer);
        assert_eq!(notified(), ["a", "b"]);
        store.apply(component("shop", "a"));
        assert_eq!(notified(), ["a"]);
        store.delete(&component("shop", "a"));
        assert_eq!(notified(), ["a"]);
        store.reset(Vec::new());
        assert_eq!(notified(), ["b"]);
    }

    #[tokio::test]
    async fn waits_for_the_answer_of_the_api_server() {
        let store = Store::new(Kind::McpServer);
        let (availability, ()) = tokio::join!(store.available(), async { store.set_missing() });
        assert_eq!(availability, Availability::Missing);
        store.reset(Vec::new());
        assert_eq!(store.available().await, Availability::Listed);
    }
}
