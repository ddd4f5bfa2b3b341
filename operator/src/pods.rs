//! Watches the metadata of pods, and keeps those that use Dapr.
//!
//! The pods that the injector has labeled have their own watch, whose first list is short. The other
//! watch finds pods that lack their sidecar or have a hand-written one.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Client, Resource};
use parking_lot::RwLock;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;
use tokio::time::sleep;
use trilby_k8s::{Event, Metadata, is_missing, scoped_api, watch_optional};
use trilby_model::{APP_ID, NamespacedName};
use trilby_operator_core::{
    pods::{PodIndex, PodSummary},
    status::AppPod,
};

/// The cached pods. Clones share the cache. It is filled only while [`Self::follow`] runs.
#[derive(Clone)]
pub(crate) struct Pods(Arc<Shared>);

struct Shared {
    client: Client,
    namespace: Option<String>,
    state: RwLock<State>,
    /// True once both watches have listed their pods.
    is_complete: watch::Sender<bool>,
}

#[derive(Default)]
struct State {
    /// The pods of each watch that has completed its first list.
    indexes: BTreeMap<Selection, PodIndex>,
    observer: Option<UnboundedSender<Event<AppPod>>>,
}

/// Selects pods by whether they have the app ID label.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Selection {
    Labeled,
    Unlabeled,
}

// === impl Pods ===

impl Pods {
    /// Creates an empty cache for the pods of `namespace`, or of all namespaces if it is `None`.
    pub(crate) fn new(client: Client, namespace: Option<String>) -> Self {
        Self(Arc::new(Shared {
            client,
            namespace,
            state: RwLock::default(),
            is_complete: watch::Sender::new(false),
        }))
    }

    /// Keeps the cache up to date. Pods without the app ID label are listed only after
    /// `unlabeled_delay`. Never returns.
    pub(crate) async fn follow(&self, unlabeled_delay: Duration) {
        let unlabeled = async {
            sleep(unlabeled_delay).await;
            self.watch(Selection::Unlabeled).await;
        };
        tokio::join!(self.watch(Selection::Labeled), unlabeled);
    }

    /// Returns the only namespace that is watched, or `None` if all namespaces are.
    pub(crate) fn namespace(&self) -> Option<&str> {
        self.0.namespace.as_deref()
    }

    /// Returns true if a pod of the app references the Configuration.
    pub(crate) fn refer_to(&self, app: &NamespacedName, configuration: &str) -> bool {
        let state = self.0.state.read();
        let mut indexes = state.indexes.values();
        indexes.any(|index| index.refers_to(app, configuration))
    }

    /// Returns the number of pods of an app.
    pub(crate) fn count(&self, app: &NamespacedName) -> usize {
        let state = self.0.state.read();
        state.indexes.values().map(|index| index.count(app)).sum()
    }

    /// Returns a channel that receives all pods with the app ID label, and then their changes. The
    /// channel replaces the one from the previous call.
    pub(crate) fn labeled_apps(&self) -> UnboundedReceiver<Event<AppPod>> {
        let (observer, events) = unbounded_channel();
        let mut state = self.0.state.write();
        if let Some(index) = state.indexes.get(&Selection::Labeled) {
            let _ = observer.send(Event::Reset(index.labeled().collect()));
        }
        state.observer = Some(observer);
        events
    }

    /// Waits until all pods have been listed. Returns the UID of each pod that requests a sidecar
    /// and has no label that shows one.
    pub(crate) async fn unverified(&self) -> BTreeMap<NamespacedName, Box<str>> {
        // `self` owns the sender, so waiting cannot fail.
        let _ = self.0.is_complete.subscribe().wait_for(|is| *is).await;
        let state = self.0.state.read();
        let pods = state.indexes.values().flat_map(PodIndex::unverified);
        pods.map(|(name, uid)| (name.clone(), uid.into())).collect()
    }

    async fn watch(&self, selection: Selection) {
        let selector = match selection {
            Selection::Labeled => APP_ID.to_owned(),
            Selection::Unlabeled => format!("!{APP_ID}"),
        };
        let api = scoped_api(self.0.client.clone(), self.namespace());
        let params = ListParams::default().labels(&selector);
        let read = |pod: Metadata<Pod>| PodSummary::read(pod.meta());
        let mut events = pin!(watch_optional(api, "Pod", params, is_missing, read));
        while let Some(event) = events.next().await {
            self.handle_event(selection, event.unwrap_or(Event::Reset(Vec::new())));
        }
    }

    fn handle_event(&self, selection: Selection, event: Event<PodSummary>) {
        let mut state = self.0.state.write();
        if selection == Selection::Labeled
            && let Some(observer) = &state.observer
            && let Some(event) = event.filter_map(PodSummary::labeled_app)
        {
            // Sending fails only if this replica is no longer the leader.
            let _ = observer.send(event);
        }
        let index = state.indexes.entry(selection).or_default();
        match event {
            Event::Reset(pods) => *index = pods.into_iter().collect(),
            Event::Apply(pod) => return index.apply(pod),
            Event::Delete(pod) => return index.delete(&pod),
        }
        self.0.is_complete.send_replace(state.indexes.len() == 2);
    }
}
