//! The cached state of the cluster. Watches keep the state up to date, and every change triggers a
//! new run of the checks.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use jiff::Timestamp;
use kube::runtime::watcher::{Config, Error, Event};
use kube::{Api, Client};
use parking_lot::RwLock;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};
use trilby_check::Pods;
use trilby_check_core::{FactSource, Facts, ObjectKey, Report, check};
use trilby_console_core::{AppIndex, Rights, View};
use trilby_k8s::{Object, events, is_missing};
use trilby_runtime::{Health, LoopMonitor, Target, chain, now};
use trilby_traffic::{History, Round};

/// Minimum pause between two runs of the checks. This pause also limits how often pages update.
const MIN_CHECK_PAUSE: Duration = Duration::from_secs(1);
/// Factor for the pause between two runs of the checks. The pause is the duration of the previous
/// run multiplied by this factor. This limits the CPU usage of the checks.
const CHECK_PAUSE_FACTOR: u32 = 10;
/// Maximum pause between two runs of the checks while changes are pending.
const MAX_CHECK_PAUSE: Duration = Duration::from_secs(10);
/// Maximum time to wait for a change before the checks run anyway. Some findings depend only on the
/// current time.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);
/// Interval and timeout of the probe that checks whether the API server is reachable.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// Interval between two batches of pod probes.
const POD_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of pod probes per batch. At this rate, probing 5,000 apps takes four minutes.
const PODS_PER_INTERVAL: usize = 100;
/// Timeout for a batch of pod probes. This timeout is long enough for each probe to reach its own
/// timeout first.
const PODS_TIMEOUT: Duration = Duration::from_secs(30);

/// The cached state of a cluster, shared by the watches, the checks and the pages.
pub(crate) struct Cluster {
    state: RwLock<ClusterState>,
    /// Notified when the state has changed and the checks must run again.
    changed: Notify,
    /// Notified when the last initial list request has succeeded or failed.
    loaded: Notify,
    /// Signaled after each run of the checks.
    checked: watch::Sender<()>,
    /// The health check for startup. It passes once every initial list request has succeeded or
    /// failed, and the checks have run.
    complete: Target,
    /// Detects when code that reads `state` is stuck. A page build that never finishes blocks all
    /// updates. Task supervision would not notice this, because pages are built outside the
    /// supervised tasks.
    readers: LoopMonitor,
}

/// The facts about a cluster, and the report and app index that are derived from them.
pub(crate) struct ClusterState {
    pub(crate) facts: Facts,
    pub(crate) report: Report,
    apps: AppIndex,
    history: History,
    /// The sources for which the initial list request is still pending.
    loading: BTreeSet<FactSource>,
    /// True if the report was computed after all initial lists had finished.
    is_checked: bool,
    /// Time of the first failed probe, if the API server is currently unreachable.
    unreachable_since: Option<Timestamp>,
}

// === impl Cluster ===

impl Cluster {
    /// Creates an empty state that waits for the initial lists of `sources`.
    pub(crate) fn new(name: &str, sources: &[FactSource], health: &Health) -> Self {
        let state = ClusterState {
            facts: Facts::new(now()),
            report: Report {
                name: name.to_owned(),
                ..Report::default()
            },
            apps: AppIndex::default(),
            history: History::default(),
            loading: sources.iter().copied().collect(),
            is_checked: false,
            unreachable_since: None,
        };
        Self {
            state: RwLock::new(state),
            changed: Notify::new(),
            loaded: Notify::new(),
            checked: watch::Sender::new(()),
            complete: health.target("lists"),
            readers: health.monitor("cluster-state"),
        }
    }

    /// Calls `read` with the current state. `read` holds the read lock and must not block.
    pub(crate) fn with<T>(&self, read: impl FnOnce(&ClusterState) -> T) -> T {
        let _iteration = self.readers.iteration();
        read(&self.state.read())
    }

    /// Returns a receiver that is notified whenever the content of pages may have changed.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.checked.subscribe()
    }

    /// Waits until every initial list request has succeeded or failed.
    pub(crate) async fn wait_until_loaded(&self) {
        let mut changes = self.changes();
        while !self.with(|state| state.is_checked) && changes.changed().await.is_ok() {}
    }

    /// Adds a round of traffic, and updates the open pages without running the checks.
    pub(crate) fn add_round(&self, round: Round) {
        let mut state = self.state.write();
        state.history.push(now(), round);
        state.apps = AppIndex::default();
        drop(state);
        self.checked.send_replace(());
    }

    fn change(&self, change: impl FnOnce(&mut ClusterState)) {
        let mut state = self.state.write();
        let was_loading = !state.loading.is_empty();
        change(&mut state);
        if was_loading && state.loading.is_empty() {
            self.loaded.notify_one();
        }
        drop(state);
        self.changed.notify_one();
    }

    /// Watches `source` and applies its events to the state. Runs until it is canceled.
    pub(crate) async fn follow(self: Arc<Self>, source: FactSource, objects: Api<Object>) {
        let (fields, labels) = source.selectors();
        let config = Config {
            field_selector: fields.map(str::to_owned),
            label_selector: labels.map(str::to_owned),
            ..Config::default()
        };
        let mut events = pin!(events(objects, config));
        let mut listed = BTreeSet::new();
        while let Some(event) = events.next().await {
            match event {
                Ok(Event::Init) => listed.clear(),
                Ok(Event::InitApply(object)) => {
                    listed.insert(self.apply(source, object));
                }
                Ok(Event::InitDone) => self.complete(source, &mem::take(&mut listed)),
                Ok(Event::Apply(object)) => drop(self.apply(source, object)),
                Ok(Event::Delete(object)) => {
                    let key = key_of(source, &object);
                    self.change(|state| state.facts.delete(&key));
                }
                // The API server does not serve this kind, so treat the list as empty.
                Err(Error::InitialListFailed(error)) if is_missing(&error) => {
                    self.complete(source, &BTreeSet::new());
                }
                Err(error) => self.fail(source, &error),
            }
        }
    }

    fn apply(&self, source: FactSource, object: Object) -> ObjectKey {
        let key = key_of(source, &object);
        if self.state.write().facts.apply(source, object.content) {
            self.changed.notify_one();
        }
        key
    }

    fn complete(&self, source: FactSource, listed: &BTreeSet<ObjectKey>) {
        self.change(|state| {
            state.facts.prune(source, listed);
            state.facts.complete(source);
            state.loading.remove(&source);
            // Pages stop showing this source as loading, so the app index must include its objects.
            state.apps = AppIndex::default();
        });
    }

    /// Records a watch error for `source`, unless the source has already been listed completely.
    /// After a complete list, the objects stay in the cache and the watch resumes.
    fn fail(&self, source: FactSource, error: &Error) {
        let cause = match error {
            Error::InitialListFailed(kube::Error::Api(status)) => status.message.clone(),
            error => chain(error),
        };
        self.change(|state| {
            if state.loading.remove(&source) || !state.facts.is_complete(source) {
                state.facts.fail(source, cause);
            }
        });
    }

    /// Periodically requests the API server's version to detect outages. Watches alone do not
    /// reveal an outage.
    pub(crate) async fn probe_api_server(self: Arc<Self>, client: Client) {
        let mut last = None;
        loop {
            let version = timeout(PROBE_INTERVAL, client.apiserver_version()).await;
            let version = match version {
                Ok(version) => version.map_err(|error| chain(&error)),
                Err(elapsed) => Err(elapsed.to_string()),
            };
            let version = version
                .inspect_err(|error| tracing::debug!(error, "failed to reach the API server"))
                .ok();
            match &version {
                // Skip an unchanged version, because every change renders all open pages again.
                Some(_) if version == last => {}
                Some(version) => self.change(|state| {
                    state.facts.set_kubernetes(&version.major, &version.minor);
                    state.unreachable_since = None;
                }),
                None => self.change(|state| {
                    state.unreachable_since.get_or_insert(now());
                }),
            }
            last = version;
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Periodically fetches the pod data that the checks need. Runs until it is canceled.
    pub(crate) async fn probe_pods(self: Arc<Self>, pods: Pods) {
        loop {
            sleep(POD_INTERVAL).await;
            let at = now();
            let mut due = self.with(|state| state.facts.probes(at));
            due.truncate(PODS_PER_INTERVAL);
            let mut responses = pin!(pods.stream(due, PODS_TIMEOUT));
            while let Some(response) = responses.next().await {
                if self.state.write().facts.record(&response, at) {
                    self.changed.notify_one();
                }
            }
        }
    }

    /// Periodically reads why sidecars have crashed. Runs until it is canceled.
    pub(crate) async fn read_crash_logs(self: Arc<Self>, pods: Pods) {
        loop {
            sleep(POD_INTERVAL).await;
            let mut due = self.with(|state| state.facts.crash_logs());
            due.truncate(PODS_PER_INTERVAL);
            let mut responses = pin!(pods.stream(due, PODS_TIMEOUT));
            while let Some(response) = responses.next().await {
                self.state.write().facts.record_crash_log(&response);
                self.changed.notify_one();
            }
        }
    }

    /// Returns Prometheus metrics in the text format, for use in alerts. The metrics count the
    /// findings by reason, severity and namespace.
    pub(crate) fn metrics(&self) -> String {
        let mut counts = BTreeMap::<_, usize>::new();
        let state = self.state.read();
        for finding in &state.report.findings {
            let labels = (
                finding.reason.name(),
                finding.severity.name(),
                &finding.object.namespace,
            );
            *counts.entry(labels).or_default() += 1;
        }
        let head = "# HELP trilby_findings Number of findings that trilby check reports, by reason, severity and namespace\n# TYPE trilby_findings gauge\n";
        let lines = counts.into_iter().map(|((reason, severity, namespace), count)| {
            format!("trilby_findings{{reason=\"{reason}\",severity=\"{severity}\",namespace=\"{namespace}\"}} {count}\n")
        });
        [head.to_owned()].into_iter().chain(lines).collect()
    }

    fn publish(&self, report: Report, is_checked: bool) {
        let mut state = self.state.write();
        state.report = report;
        state.is_checked = is_checked;
        state.apps = AppIndex::default();
        self.complete.set(is_checked);
        drop(state);
        self.checked.send_replace(());
    }

    /// Runs the checks after every change to the state. Runs until it is canceled.
    pub(crate) async fn run_checks(self: Arc<Self>) {
        loop {
            let _ = timeout(RECHECK_INTERVAL, self.changed.notified()).await;
            let started = Instant::now();
            self.state.write().facts.set_time(now());
            let is_loaded = self.with(|state| state.loading.is_empty());
            // The checks hold only the read lock, so pages can still be served while they run.
            let report = self.with(|state| check(&state.report.name, &state.facts, &[]));
            self.publish(report, is_loaded);
            let pause = started.elapsed() * CHECK_PAUSE_FACTOR;
            let pause = pause.clamp(MIN_CHECK_PAUSE, MAX_CHECK_PAUSE);
            if is_loaded {
                sleep(pause).await;
            } else {
                // The report is incomplete, and pages warn of that only while lists are pending.
                let _ = timeout(pause, self.loaded.notified()).await;
            }
        }
    }
}

fn key_of(source: FactSource, object: &Object) -> ObjectKey {
    ObjectKey::of(source.resource_type().kind, &object.content)
}

// === impl ClusterState ===

impl ClusterState {
    pub(crate) fn view<'a>(&'a self, rights: &'a Rights) -> View<'a> {
        View::new(&self.facts, &self.report, &self.apps, rights).with_history(&self.history)
    }

    /// Returns a warning to show on every page if the state is stale or still loading.
    pub(crate) fn caveat(&self) -> Option<String> {
        if let Some(since) = self.unreachable_since {
            return Some(format!(
                "The Kubernetes API server has been unreachable since {since:.0}. This data may \
                 be stale."
            ));
        }
        let pending = self
            .loading
            .iter()
            .map(|source| source.resource_type().plural);
        let pending = pending.collect::<Vec<_>>().join(", ");
        (!pending.is_empty()).then(|| format!("Loading cluster data. Waiting for: {pending}."))
    }
}

#[cfg(test)]
mod tests {
    use futures::poll;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn checks_run_without_a_pause_after_the_last_list() {
        let health = Health::default();
        let cluster = Arc::new(Cluster::new("prod", &[FactSource::Pods], &health));
        let mut checks = pin!(cluster.clone().run_checks());
        cluster.change(|_| {});
        assert!(poll!(&mut checks).is_pending());
        assert!(!cluster.with(|state| state.is_checked));
        cluster.complete(FactSource::Pods, &BTreeSet::new());
        assert!(poll!(&mut checks).is_pending());
        assert!(cluster.with(|state| state.is_checked));
    }
}
