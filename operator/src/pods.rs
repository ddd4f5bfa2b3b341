//! Watches the metadata of pods, and keeps those that use Dapr and have not terminated.
//!
//! The pods that the injector has labeled have their own watch, whose first list is short. The other
//! watch finds pods that lack their sidecar or have a hand-written one.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, Client, Resource};
use parking_lot::RwLock;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};
use trilby_k8s::{Event, Metadata, is_missing, list, scoped_api, watch_optional};
use trilby_model::{APP_ID, NamespacedName};
use trilby_operator_core::{
    pods::{PodIndex, PodSummary},
    status::AppPod,
    tokens::TokenSecret,
};

/// Field selector for the pods that can have a running sidecar. A pod that has terminated must not
/// keep its app's access to a Configuration.
const NOT_TERMINATED: &str = "status.phase!=Succeeded,status.phase!=Failed";

/// How long a listed pod is kept if no watch reports it. This exceeds the longest backoff of a watch.
const MAX_WATCH_LAG: Duration = Duration::from_mins(1);

/// The cached pods. Clones share the cache. It is filled only while [`Self::follow`] runs.
#[derive(Clone)]
pub(crate) struct Pods(Arc<Shared>);

struct Shared {
    client: Client,
    namespace: Option<String>,
    state: RwLock<State>,
    /// Notifies its receivers each time that a watch has listed its pods.
    listed: watch::Sender<()>,
    /// Ends the delay of the watch for unlabeled pods.
    unlabeled_needed: Notify,
}

#[derive(Default)]
struct State {
    /// The pods of each watch that has completed its first list.
    indexes: BTreeMap<Selection, PodIndex>,
    /// The pods that [`Pods::list`] has found for each app and no watch has reported since, with the
    /// time of the list.
    ahead_of_watch: HashMap<NamespacedName, (Instant, PodIndex)>,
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
            listed: watch::Sender::new(()),
            unlabeled_needed: Notify::new(),
        }))
    }

    /// Keeps the cache up to date. Pods without the app ID label are listed only after
    /// `unlabeled_delay`, or when [`Self::all_listed`] is called. Never returns.
    pub(crate) async fn follow(&self, unlabeled_delay: Duration) {
        let unlabeled = async {
            let _ = timeout(unlabeled_delay, self.0.unlabeled_needed.notified()).await;
            self.watch(Selection::Unlabeled).await;
        };
        tokio::join!(self.watch(Selection::Labeled), unlabeled);
    }

    /// Waits until the pods with the app ID label have been listed.
    pub(crate) async fn labeled_listed(&self) {
        self.listed(Selection::Labeled).await;
    }

    /// Lists the pods without the app ID label now, and waits until all pods have been listed.
    pub(crate) async fn all_listed(&self) {
        self.0.unlabeled_needed.notify_one();
        self.listed(Selection::Labeled).await;
        self.listed(Selection::Unlabeled).await;
    }

    /// Lists the labeled pods of one app on the API server. [`Self::refer_to`] considers these pods
    /// until the watch has caught up with them.
    pub(crate) async fn list(&self, app: &NamespacedName) -> Result<PodIndex, kube::Error> {
        let api = Api::<Metadata<Pod>>::namespaced(self.0.client.clone(), &app.namespace);
        let pods = list(api, selecting(&format!("{APP_ID}={}", app.name)));
        let pods = pods.try_filter_map(async |pod| Ok(PodSummary::read(pod.meta())));
        let pods: PodIndex = match pods.try_collect::<Vec<_>>().await {
            Err(error) if is_missing(&error) => PodIndex::default(),
            listed => listed?.into_iter().collect(),
        };
        let ahead = &mut self.0.state.write().ahead_of_watch;
        ahead.insert(app.clone(), (Instant::now(), pods.clone()));
        Ok(pods)
    }

    /// Returns true if a pod of the app references the Configuration.
    pub(crate) fn refer_to(&self, app: &NamespacedName, configuration: &str) -> bool {
        self.any(app, |index| index.refers_to(app, configuration))
    }

    /// Returns true if `test` holds for one of the indexes that can contain pods of the app.
    pub(crate) fn any(&self, app: &NamespacedName, test: impl Fn(&PodIndex) -> bool) -> bool {
        self.0.state.read().indexes_of(app).any(test)
    }

    /// Returns the token Secrets of the app's sidecars, without duplicates.
    pub(crate) fn token_secrets(&self, app: &NamespacedName) -> Vec<TokenSecret> {
        let state = self.0.state.read();
        let named = state
            .indexes_of(app)
            .flat_map(|pods| pods.token_secrets(app));
        let named: BTreeSet<_> = named.collect();
        named.into_iter().cloned().collect()
    }

    /// Returns the IDs of the apps in `namespace` that use a shared instance.
    pub(crate) fn bound_apps(&self, namespace: &str) -> BTreeSet<Box<str>> {
        let state = self.0.state.read();
        let indexes = state.indexes.values();
        indexes
            .flat_map(|index| index.bound_apps(namespace))
            .collect()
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
        self.listed(Selection::Labeled).await;
        self.listed(Selection::Unlabeled).await;
        let state = self.0.state.read();
        let pods = state.indexes.values().flat_map(PodIndex::unverified);
        pods.map(|(name, uid)| (name.clone(), uid.into())).collect()
    }

    async fn listed(&self, selection: Selection) {
        let mut lists = self.0.listed.subscribe();
        while !self.0.state.read().indexes.contains_key(&selection) {
            // `self` owns the sender, so waiting cannot fail.
            let _ = lists.changed().await;
        }
    }

    async fn watch(&self, selection: Selection) {
        let selector = match selection {
            Selection::Labeled => APP_ID.to_owned(),
            Selection::Unlabeled => format!("!{APP_ID}"),
        };
        let api = scoped_api(self.0.client.clone(), self.0.namespace.as_deref());
        let params = selecting(&selector);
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
        if selection == Selection::Labeled {
            state.catch_up(&event);
        }
        let index = state.indexes.entry(selection).or_default();
        match event {
            Event::Reset(pods) => *index = pods.into_iter().collect(),
            Event::Apply(pod) => return index.apply(pod),
            Event::Delete(pod) => return index.delete(&pod),
        }
        self.0.listed.send_replace(());
    }
}

// === impl State ===

impl State {
    /// Returns the indexes that can contain pods of the app.
    fn indexes_of(&self, app: &NamespacedName) -> impl Iterator<Item = &PodIndex> {
        let ahead = self.ahead_of_watch.get(app);
        let ahead = ahead.filter(|(listed_at, _)| listed_at.elapsed() < MAX_WATCH_LAG);
        self.indexes.values().chain(ahead.map(|(_, pods)| pods))
    }

    /// Forgets the listed pods whose state the watch now knows.
    fn catch_up(&mut self, event: &Event<PodSummary>) {
        let (Event::Apply(pod) | Event::Delete(pod)) = event else {
            return self.ahead_of_watch.clear();
        };
        self.ahead_of_watch.retain(|_, (listed_at, pods)| {
            pods.delete(pod);
            listed_at.elapsed() < MAX_WATCH_LAG
        });
    }
}

fn selecting(labels: &str) -> ListParams {
    ListParams::default().labels(labels).fields(NOT_TERMINATED)
}
