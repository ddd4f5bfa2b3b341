//! What is known of the cluster: followed by watches, checked when it changes.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use jiff::Timestamp;
use kube::api::DynamicObject;
use kube::runtime::watcher::{Config, Error, Event};
use kube::{Api, Client};
use parking_lot::RwLock;
use serde_json::Value;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};
use trilby_check::Pods;
use trilby_check_core::{Facts, ObjectKey, Report, Source, check};
use trilby_console_core::{AppIndex, ClusterReport, ClusterReports, Rights, View};
use trilby_k8s::{events, is_missing};
use trilby_runtime::{Health, LoopMonitor, Target, chain, now};

/// Pages change no more often.
const PAUSE: Duration = Duration::from_secs(1);
/// Checking takes at most one part in so many of a processor, unless that would take longer than this.
const SHARE: u32 = 10;
const LATEST: Duration = Duration::from_secs(10);
/// Time alone changes what is found.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// How often the API server is asked whether it is there, and how long that may take.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// How often pods are asked, and how many at most: 5,000 apps take four minutes.
const POD_INTERVAL: Duration = Duration::from_secs(5);
const PODS_PER_INTERVAL: usize = 100;
/// Long enough for each of them to have its time.
const PODS_TIMEOUT: Duration = Duration::from_secs(30);

/// A cluster as it is known.
pub(crate) struct Cluster {
    known: RwLock<ClusterState>,
    /// Something is to be checked.
    changed: Notify,
    /// Something was.
    checked: watch::Sender<()>,
    /// All lists were read, or can't be.
    complete: Target,
    /// Monitors the readers of `known`. Pages are built outside of the supervised tasks, and one
    /// that does not finish blocks all updates.
    readers: LoopMonitor,
}

/// Facts, and what follows from them.
pub(crate) struct ClusterState {
    pub(crate) facts: Facts,
    pub(crate) report: Report,
    apps: AppIndex,
    others: ClusterReports,
    /// What was not read yet.
    reading: BTreeSet<Source>,
    /// Whether the report was made after all was read.
    is_checked: bool,
    /// When the API server answered last, if it does not now.
    silent_since: Option<Timestamp>,
}

// === impl Cluster ===

impl Cluster {
    /// Nothing is known yet; these sources will be followed.
    pub(crate) fn new(name: &str, sources: &[Source], health: &Health) -> Self {
        let known = ClusterState {
            facts: Facts::new(now()),
            report: Report {
                name: name.to_owned(),
                ..Report::default()
            },
            apps: AppIndex::default(),
            others: ClusterReports::new(),
            reading: sources.iter().copied().collect(),
            is_checked: false,
            silent_since: None,
        };
        Self {
            known: RwLock::new(known),
            changed: Notify::new(),
            checked: watch::Sender::new(()),
            complete: health.target("lists"),
            readers: health.monitor("cluster-state"),
        }
    }

    /// What is known now. Nothing may wait while it is held.
    pub(crate) fn with<T>(&self, read: impl FnOnce(&ClusterState) -> T) -> T {
        let _iteration = self.readers.iteration();
        read(&self.known.read())
    }

    /// Says when pages may have changed.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.checked.subscribe()
    }

    fn change(&self, change: impl FnOnce(&mut ClusterState)) {
        change(&mut self.known.write());
        self.changed.notify_one();
    }

    /// What other consoles are told; nothing unless it says how the cluster is now.
    pub(crate) fn current_report(&self) -> Option<ClusterReport> {
        let known = self.known.read();
        let is_current = known.is_checked && known.caveat().is_none();
        is_current.then(|| ClusterReport::of(&known.report))
    }

    /// Shows these other clusters from now on, each with its last report.
    pub(crate) fn expect_reports(&self, clusters: impl Iterator<Item = String>) {
        let others = &mut self.known.write().others;
        let mut before = mem::take(others);
        others.extend(clusters.map(|name| before.remove_entry(&name).unwrap_or((name, None))));
    }

    pub(crate) fn accept_report(&self, cluster: String, report: ClusterReport) {
        self.change(|known| drop(known.others.insert(cluster, Some((now(), report)))));
    }

    /// Keeps up with a source, for ever.
    pub(crate) async fn follow(self: Arc<Self>, source: Source, objects: Api<DynamicObject>) {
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
                    listed.insert(self.apply(source, &object));
                }
                Ok(Event::InitDone) => self.complete(source, &mem::take(&mut listed)),
                Ok(Event::Apply(object)) => drop(self.apply(source, &object)),
                Ok(Event::Delete(object)) => {
                    let (key, _) = read(source, &object);
                    self.change(|known| known.facts.delete(&key));
                }
                // The kind does not exist, so there is none of it.
                Err(Error::InitialListFailed(error)) if is_missing(&error) => {
                    self.complete(source, &BTreeSet::new());
                }
                Err(error) => self.fail(source, &error),
            }
        }
    }

    fn apply(&self, source: Source, object: &DynamicObject) -> ObjectKey {
        let (key, object) = read(source, object);
        if self.known.write().facts.apply(source, object) {
            self.changed.notify_one();
        }
        key
    }

    fn complete(&self, source: Source, listed: &BTreeSet<ObjectKey>) {
        self.change(|known| {
            known.facts.prune(source, listed);
            known.facts.complete(source);
            known.reading.remove(&source);
            // Pages no longer say that something is to come.
            known.apps = AppIndex::default();
        });
    }

    /// What was read before stays: the watch goes on from there.
    fn fail(&self, source: Source, error: &Error) {
        let cause = match error {
            Error::InitialListFailed(kube::Error::Api(status)) => status.message.clone(),
            error => chain(error),
        };
        self.change(|known| {
            if known.reading.remove(&source) || !known.facts.is_complete(source) {
                known.facts.fail(source, cause);
            }
        });
    }

    /// Asks the API server for its version again and again: watches don't say that it is away.
    pub(crate) async fn probe_api_server(self: Arc<Self>, client: Client) {
        let mut last = None;
        loop {
            let version = timeout(PROBE_INTERVAL, client.apiserver_version()).await;
            let version = version.ok().and_then(Result::ok);
            match &version {
                // A change renders all open pages.
                Some(_) if version == last => {}
                Some(version) => self.change(|known| {
                    known.facts.set_kubernetes(&version.major, &version.minor);
                    known.silent_since = None;
                }),
                None => self.change(|known| {
                    known.silent_since.get_or_insert(now());
                }),
            }
            last = version;
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Asks pods what checks need to know of them, for ever.
    pub(crate) async fn probe_pods(self: Arc<Self>, pods: Pods) {
        loop {
            sleep(POD_INTERVAL).await;
            let at = now();
            let mut due = self.with(|it| it.facts.probes(at));
            due.truncate(PODS_PER_INTERVAL);
            let mut answers = pin!(pods.ask(due, PODS_TIMEOUT));
            while let Some(answer) = answers.next().await {
                if self.known.write().facts.record(&answer, at) {
                    self.changed.notify_one();
                }
            }
        }
    }

    /// How many findings there are, in Prometheus' text format: what alerts are made of.
    pub(crate) fn metrics(&self) -> String {
        let mut counts = BTreeMap::<_, usize>::new();
        let known = self.known.read();
        for finding in &known.report.findings {
            let labels = (
                finding.reason.name(),
                finding.severity.name(),
                &finding.object.namespace,
            );
            *counts.entry(labels).or_default() += 1;
        }
        let head = "# HELP trilby_findings What is wrong, as trilby check finds it\n# TYPE trilby_findings gauge\n";
        let lines = counts.into_iter().map(|((reason, severity, namespace), count)| {
            format!("trilby_findings{{reason=\"{reason}\",severity=\"{severity}\",namespace=\"{namespace}\"}} {count}\n")
        });
        [head.to_owned()].into_iter().chain(lines).collect()
    }

    fn publish(&self, report: Report, is_checked: bool) {
        let mut known = self.known.write();
        (known.report, known.is_checked) = (report, is_checked);
        known.apps = AppIndex::default();
        self.complete.set(is_checked);
        drop(known);
        self.checked.send_replace(());
    }

    /// Looks for what is wrong whenever something changed, for ever.
    pub(crate) async fn run_checks(self: Arc<Self>) {
        loop {
            let _ = timeout(LONGEST_PAUSE, self.changed.notified()).await;
            let begun = Instant::now();
            self.known.write().facts.set_time(now());
            let is_read = self.with(|known| known.reading.is_empty());
            // Pages go on while this takes its time.
            let report = self.with(|known| check(&known.report.name, &known.facts, &[]));
            self.publish(report, is_read);
            sleep((begun.elapsed() * SHARE).clamp(PAUSE, LATEST)).await;
        }
    }
}

fn read(source: Source, object: &DynamicObject) -> (ObjectKey, Value) {
    let object = serde_json::to_value(object).unwrap_or_default();
    (ObjectKey::of(source.resource_type().kind, &object), object)
}

// === impl ClusterState ===

impl ClusterState {
    pub(crate) fn view<'a>(&'a self, rights: &'a Rights) -> View<'a> {
        View::new(&self.facts, &self.report, &self.apps, rights).with_clusters(&self.others)
    }

    /// Why pages don't say how the cluster is now, if they don't.
    pub(crate) fn caveat(&self) -> Option<String> {
        if let Some(since) = self.silent_since {
            return Some(format!(
                "The API server has not answered since {since:.0}. This data may be stale."
            ));
        }
        let left = self.reading.iter().map(|it| it.resource_type().plural);
        let left = left.collect::<Vec<_>>().join(", ");
        (!left.is_empty()).then(|| format!("The cluster is being read. Still to come: {left}."))
    }
}
