//! In-memory stores of Dapr resources, one per kind. Callers can subscribe to the changes in a
//! store.

mod secret_changes;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{Notify, watch};
use trilby_model::{Kind, NamespacedName, ObjectKey};
use trilby_operator_core::{
    change::Change, change_queue::ChangeQueue, index::Index, resource::Resource,
    rolling_restart::MAX_ROLLING_RESTART,
};
use trilby_runtime::now;

use crate::resource_log::{self, log_resource};

/// Maximum number of deleted resources that are kept, so that missed deletions can be replayed to
/// sidecars.
const MAX_DELETED: usize = 100;
/// Maximum size of a deleted resource that is kept for replay to sidecars, in bytes.
const MAX_DELETED_BYTES: usize = 64 * 1024;

/// Whether a store has been filled from the API server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Availability {
    /// The API server has not responded yet.
    Unknown,
    /// The API server does not serve the kind, because its CRD is not installed.
    Missing,
    /// The initial list is complete.
    Listed,
}

/// An in-memory store of all resources of one kind. Callers can subscribe to changes of these
/// resources.
#[derive(Debug)]
pub struct Store {
    kind: Kind,
    state: Mutex<State>,
    availability: watch::Sender<Availability>,
}

#[derive(Debug, Default)]
struct State {
    index: Index,
    /// The namespace and queue of each subscription.
    streams: Vec<(Box<str>, Weak<Queue>)>,
    /// Recently deleted resources with their deletion times, oldest first.
    deleted: VecDeque<(Timestamp, Arc<Resource>)>,
    observers: Vec<UnboundedSender<ObjectKey<Kind>>>,
}

/// The set of stores, one for each resource kind.
#[derive(Clone, Debug)]
pub struct Stores([Arc<Store>; Kind::ALL.len()]);

/// The pending changes of one update stream.
#[derive(Debug)]
struct Queue {
    /// The remote address of the stream's connection.
    address: SocketAddr,
    changes: Mutex<ChangeQueue>,
    filled: Notify,
}

/// A subscription to the changes in one namespace, used by one update stream.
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
    /// Returns the stores of all kinds.
    pub fn all(&self) -> &[Arc<Store>] {
        &self.0
    }

    /// Returns a channel that receives the notifications of all stores. See [`Store::notify`].
    pub(crate) fn notifications(&self) -> UnboundedReceiver<ObjectKey<Kind>> {
        let (observer, names) = unbounded_channel();
        for store in self.all() {
            store.notify(observer.clone());
        }
        names
    }

    /// Returns the resources of all kinds and namespaces.
    pub(crate) fn resources(&self) -> impl Iterator<Item = Arc<Resource>> {
        self.all().iter().flat_map(|store| store.resources())
    }

    /// Returns the resources of all kinds in a namespace.
    pub(crate) fn list(&self, namespace: &str) -> impl Iterator<Item = Arc<Resource>> {
        self.all()
            .iter()
            .flat_map(move |store| store.list(namespace))
    }

    /// Returns the resources of all kinds that reference a Secret.
    pub(crate) fn users_of(&self, secret: &NamespacedName) -> impl Iterator<Item = Arc<Resource>> {
        let resources = self.list(&secret.namespace);
        resources.filter(|resource| resource.references_secret(&secret.name))
    }

    /// Returns the store of a kind.
    pub fn of(&self, kind: Kind) -> &Arc<Store> {
        &self.0[kind as usize]
    }
}

// === impl Store ===

impl Store {
    /// Creates an empty store for a kind.
    pub fn new(kind: Kind) -> Arc<Self> {
        Arc::new(Self {
            kind,
            state: Mutex::default(),
            availability: watch::Sender::new(Availability::Unknown),
        })
    }

    /// Returns the kind of resource that this store holds.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// Replaces all resources with the result of a list.
    pub fn reset(&self, resources: Vec<Resource>) {
        resources.iter().for_each(resource_log::observed);
        let mut state = self.state.lock();
        let resources = resources.into_iter();
        let resources = resources.map(|resource| state.receive(resource)).collect();
        for change in state.index.reset(resources) {
            state.publish(&change);
            if let Some(resource) = change.resource() {
                state.notify(resource);
            }
        }
        state
            .index
            .all()
            .for_each(|resource| state.notify(resource));
        self.availability.send_replace(Availability::Listed);
    }

    /// Adds or replaces a resource.
    pub fn apply(&self, resource: Resource) {
        resource_log::observed(&resource);
        let mut state = self.state.lock();
        state.notify(&resource);
        let resource = state.receive(resource);
        if let Some(change) = state.index.apply(resource) {
            state.publish(&change);
        }
    }

    /// Removes a resource.
    pub fn delete(&self, resource: &Resource) {
        log_resource!(debug, resource, "observed deletion of resource");
        let mut state = self.state.lock();
        state.notify(resource);
        if let Some(change) = state.index.delete(resource) {
            state.publish(&change);
        }
    }

    /// Registers an observer. The observer first receives the names of all current resources. It
    /// then receives the resource name of each watch event, even if the event is not sent to
    /// sidecars.
    pub fn notify(&self, observer: UnboundedSender<ObjectKey<Kind>>) {
        let mut state = self.state.lock();
        for resource in state.index.all() {
            let _ = observer.send(resource.key());
        }
        state.observers.retain(|observer| !observer.is_closed());
        state.observers.push(observer);
    }

    /// Records that the API server does not serve this kind.
    pub fn set_missing(&self) {
        self.availability.send_replace(Availability::Missing);
    }

    /// Waits for the first response from the API server and returns the resulting availability.
    pub async fn available(&self) -> Availability {
        let mut changes = self.availability.subscribe();
        let known = changes
            .wait_for(|state| *state != Availability::Unknown)
            .await;
        // The sender lives in self, so the wait cannot fail.
        known.map_or(Availability::Unknown, |availability| *availability)
    }

    /// Returns the resources of a namespace, sorted by name.
    pub fn list(&self, namespace: &str) -> Vec<Arc<Resource>> {
        self.state.lock().index.list(namespace).cloned().collect()
    }

    /// Returns the resources of all namespaces that were written at or after `time`.
    pub fn written_since(&self, time: Timestamp) -> Vec<Arc<Resource>> {
        let state = self.state.lock();
        let all = state.index.all();
        let written = all.filter(|resource| resource.written() >= Some(time));
        written.cloned().collect()
    }

    /// Returns the resources of all namespaces.
    pub fn resources(&self) -> Vec<Arc<Resource>> {
        self.state.lock().index.all().cloned().collect()
    }

    /// Returns the resource with the given namespace and name.
    pub fn get(&self, namespace: &str, name: &str) -> Option<Arc<Resource>> {
        self.state.lock().index.get(namespace, name).cloned()
    }

    /// Subscribes to all future changes in a namespace, for the connection from `address`. If
    /// `since` is set, also replays the changes that a sidecar may have missed since that time.
    pub fn subscribe(
        &self,
        namespace: &str,
        address: SocketAddr,
        since: Option<Timestamp>,
    ) -> Subscription {
        let mut state = self.state.lock();
        let queue = Arc::new(Queue {
            address,
            changes: Mutex::default(),
            filled: Notify::new(),
        });
        if let Some(since) = since {
            state
                .missed(namespace, since)
                .for_each(|change| queue.push(change));
        }
        state.streams.retain(|(_, queue)| queue.strong_count() > 0);
        let stream = (namespace.into(), Arc::downgrade(&queue));
        state.streams.push(stream);
        Subscription { queue }
    }

    /// Queues all resources of a namespace for the subscriptions of the connection from `address`.
    pub fn resend(&self, namespace: &str, address: SocketAddr) {
        let state = self.state.lock();
        for queue in state
            .queues(namespace)
            .filter(|queue| queue.address == address)
        {
            state
                .index
                .list(namespace)
                .for_each(|resource| queue.resend(resource));
        }
    }

    /// Queues the current version of a resource for all subscriptions of its namespace.
    fn resend_to_all(&self, namespace: &str, name: &str) {
        let state = self.state.lock();
        if let Some(resource) = state.index.get(namespace, name) {
            state
                .queues(namespace)
                .for_each(|queue| queue.resend(resource));
        }
    }
}

// === impl State ===

impl State {
    fn receive(&self, resource: Resource) -> Resource {
        let known = self.index.get(resource.namespace(), resource.name());
        resource.received_at(now(), known.map(Arc::as_ref))
    }

    fn queues(&self, namespace: &str) -> impl Iterator<Item = Arc<Queue>> {
        let streams = self
            .streams
            .iter()
            .filter(move |(own, _)| **own == *namespace);
        streams.filter_map(|(_, queue)| queue.upgrade())
    }

    fn notify(&self, resource: &Resource) {
        for observer in &self.observers {
            // Sending fails only if the observer was dropped, which is harmless.
            let _ = observer.send(resource.key());
        }
    }

    /// Returns the deletions and writes in a namespace since the given time. A sidecar ignores
    /// changes that it already has.
    fn missed(&self, namespace: &str, since: Timestamp) -> impl Iterator<Item = Change> {
        let is_gone = move |resource: &Resource| {
            resource.namespace() == namespace
                && self.index.get(namespace, resource.name()).is_none()
        };
        let deleted = self.deleted.iter();
        let deleted = deleted.filter(move |(at, old)| *at >= since && is_gone(old));
        let written = self.index.list(namespace);
        let written = written
            .filter(move |resource| resource.written() >= Some(since) && resource.is_recognized());
        let deleted = deleted.map(|(_, old)| Change::missed_deletion(Arc::clone(old)));
        deleted.chain(written.cloned().map(Change::missed))
    }

    fn remember_deleted(&mut self, resource: &Arc<Resource>) {
        let is_expired = |(at, _): &(Timestamp, _)| *at < now() - MAX_ROLLING_RESTART;
        while self.deleted.len() >= MAX_DELETED || self.deleted.front().is_some_and(is_expired) {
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
        // Other kinds need no replay, because sidecars list them every minute.
        if let (Some(old), None) = (&change.old, &change.new)
            && change.restarts_sidecars()
        {
            self.remember_deleted(old);
        }
        for queue in self.queues(resource.namespace()) {
            queue.push(change.clone());
            let pending = || queue.changes.lock().pending();
            let peer = &queue.address;
            log_resource!(debug, resource, %peer, pending = pending(), "queued resource");
        }
    }
}

// === impl Queue ===

impl Queue {
    fn push(&self, change: Change) {
        self.changes.lock().push(change);
        self.filled.notify_one();
    }

    fn resend(&self, resource: &Arc<Resource>) {
        self.changes.lock().resend(Arc::clone(resource));
        self.filled.notify_one();
    }
}

// === impl Subscription ===

impl Subscription {
    /// Waits for the next change. This method is cancel safe.
    pub async fn next(&mut self) -> Change {
        loop {
            let change = self.queue.changes.lock().pop();
            match change {
                Some(change) => return change,
                None => self.queue.filled.notified().await,
            }
        }
    }

    /// Queues a resource that the sidecar may already have, unless a change of it is pending.
    pub(crate) fn replay(&self, resource: &Arc<Resource>) {
        self.queue.resend(resource);
    }

    /// Puts the last returned change back into the queue. The change is merged with later changes
    /// of the same resource and returned again.
    pub fn put_back(&mut self, change: Change) {
        self.queue.changes.lock().put_back(change);
    }
}

#[cfg(test)]
mod tests;
