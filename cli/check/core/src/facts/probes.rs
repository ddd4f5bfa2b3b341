//! Schedules probes and stores their results. A probe is a request for the metadata of a sidecar or
//! the metrics of a control plane pod.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use smol_str::SmolStr;
use trilby_operator_core::resource::Resource;

use super::metadata::Metadata;
use super::metrics::Metrics;
use crate::{Facts, ObjectKey, PodFacts, PodRequest, PodResponse};

/// Time that sidecars are given to load a Component after it was written.
const LOAD_TIME: SignedDuration = SignedDuration::from_secs(15);
/// The probe interval of a healthy sidecar is this value multiplied by the number of apps in the
/// cluster. With 5,000 apps, each app is probed every ten minutes.
const INTERVAL_PER_APP: SignedDuration = SignedDuration::from_millis(120);
/// Minimum time before a failed probe is retried.
const RETRY_INTERVAL: SignedDuration = SignedDuration::from_mins(2);
/// Minimum time between two probes of a pod, unless a Component was written in between.
const MIN_INTERVAL: SignedDuration = SignedDuration::from_secs(20);

/// The most recent probe of a pod.
#[derive(Debug)]
pub(crate) struct Probe {
    at: Timestamp,
    pub(crate) result: ProbeResult,
}

/// The result of a probe.
#[derive(Debug)]
pub(crate) enum ProbeResult {
    Sidecar(Metadata),
    Service(Box<Metrics>),
    /// The probe failed with this error.
    Failed(Box<str>),
}

// === impl Facts ===

impl Facts {
    /// Returns the probes that are due: first the metrics of control plane pods, then the metadata
    /// of one sidecar per app, most overdue first.
    pub fn probes(&self, now: Timestamp) -> Vec<PodRequest> {
        let loaded = self.load_times(now);
        let mut sidecars = self.one_pod_per_app();
        let base_interval =
            INTERVAL_PER_APP.saturating_mul(sidecars.len().try_into().unwrap_or(i32::MAX));
        let is_due = |key: &ObjectKey| {
            let loaded = loaded.get(&*key.namespace).copied();
            self.probes
                .get(key)
                .is_none_or(|probe| probe.is_due(now, base_interval, loaded))
        };
        let services = self.services().filter(|service| service.has_metrics());
        let services = services.flat_map(|service| {
            let pods = self.pods_of(service);
            let pods = pods.filter(|(key, pod)| pod.is_ready() && is_due(key));
            pods.map(move |(key, pod)| PodRequest::metrics(service, key, pod))
        });
        sidecars.retain(|(key, _)| is_due(key));
        sidecars.sort_by_cached_key(|(key, _)| self.probes.get(key).map(|probe| probe.at));
        let sidecars = sidecars
            .iter()
            .map(|(key, pod)| PodRequest::metadata(key, pod));
        services.chain(sidecars).collect()
    }

    /// Records the response to a request from [`Self::probes`]. `at` is the time at which the
    /// response was received.
    ///
    /// Returns true if the sidecar's set of missing Components has changed. All other changes can
    /// wait for the next run of the checks.
    pub fn record(&mut self, response: &PodResponse, at: Timestamp) -> bool {
        let key = ObjectKey::new("Pod", &response.request.namespace, &response.request.pod);
        let Some(pod) = self.pods.get(&key).filter(|pod| pod.is_ready()) else {
            return false;
        };
        let before = self.probes.get(&key).map(|probe| &probe.result);
        let result = match (&response.text, before) {
            (Err(cause), _) => ProbeResult::Failed(cause.as_str().into()),
            (Ok(text), _) if pod.service.is_none() => self.read_metadata(&key, pod, text, at),
            (Ok(text), Some(ProbeResult::Service(metrics))) => {
                ProbeResult::Service(metrics.next(text, at).into())
            }
            (Ok(text), _) => ProbeResult::Service(Metrics::first(text, pod).into()),
        };
        let has_changed = before.map_or(&[][..], ProbeResult::not_loaded) != result.not_loaded();
        self.probes.insert(key, Probe { at, result });
        has_changed
    }

    /// Returns the first error if at least one pod was probed and all probes failed.
    pub(crate) fn pods_unreachable(&self) -> Option<&str> {
        let mut causes = self.probes.values().map(|probe| match &probe.result {
            ProbeResult::Failed(cause) => Some(&**cause),
            _ => None,
        });
        let first = causes.next()??;
        causes.all(|cause| cause.is_some()).then_some(first)
    }

    /// Returns the latest probe result for the probed pod of each app.
    pub(crate) fn app_probe_results(
        &self,
    ) -> impl Iterator<Item = (&ObjectKey, &PodFacts, &ProbeResult)> {
        let pods = self.one_pod_per_app().into_iter();
        pods.filter_map(|(key, pod)| Some((key, pod, &self.probes.get(key)?.result)))
    }

    /// Returns the latest metrics of a control plane pod.
    pub(crate) fn metrics(&self, pod: &ObjectKey) -> Option<&Metrics> {
        match &self.probes.get(pod)?.result {
            ProbeResult::Service(metrics) => Some(metrics),
            _ => None,
        }
    }

    fn read_metadata(
        &self,
        key: &ObjectKey,
        pod: &PodFacts,
        text: &str,
        at: Timestamp,
    ) -> ProbeResult {
        let app = pod.app_id.as_deref().unwrap_or_default();
        let expected = self.components_in(&key.namespace);
        let expected =
            expected.filter(|component| component.is_visible_to(app) && load_time(component) <= at);
        let metadata = Metadata::read(text, expected.map(Resource::name));
        metadata.map_or_else(
            || ProbeResult::Failed("the response is not daprd metadata".into()),
            ProbeResult::Sidecar,
        )
    }

    /// Returns, for each namespace, the latest time by which sidecars should have loaded a
    /// Component. Times after `now` are ignored.
    fn load_times(&self, now: Timestamp) -> BTreeMap<&str, Timestamp> {
        let namespaces = self.components().into_iter();
        let times = namespaces.filter_map(|(namespace, components)| {
            let times = components.into_iter().map(load_time);
            Some((namespace, times.filter(|time| *time <= now).max()?))
        });
        times.collect()
    }

    /// Returns one ready pod per app. Picks the pod with the longest-running sidecar, because that
    /// sidecar is the most likely to lack a Component.
    fn one_pod_per_app(&self) -> Vec<(&ObjectKey, &PodFacts)> {
        let mut apps = BTreeMap::new();
        for (key, pod) in self
            .pods()
            .filter(|(_, pod)| pod.service.is_none() && pod.is_ready())
        {
            if let Some((app, daprd)) = pod.app_id.as_ref().zip(pod.sidecar()) {
                let since = daprd.running_since;
                let first = apps.entry((&key.namespace, app));
                let first = first.or_insert((since, key, pod));
                if since < first.0 {
                    *first = (since, key, pod);
                }
            }
        }
        apps.into_values().map(|(_, key, pod)| (key, pod)).collect()
    }
}

fn load_time(component: &Resource) -> Timestamp {
    let written = component.written().unwrap_or_default();
    written.checked_add(LOAD_TIME).unwrap_or(Timestamp::MAX)
}

// === impl ProbeResult ===

impl ProbeResult {
    fn not_loaded(&self) -> &[SmolStr] {
        match self {
            Self::Sidecar(metadata) => &metadata.not_loaded,
            _ => &[],
        }
    }
}

// === impl Probe ===

impl Probe {
    fn is_due(
        &self,
        now: Timestamp,
        base_interval: SignedDuration,
        loaded: Option<Timestamp>,
    ) -> bool {
        let interval = match &self.result {
            ProbeResult::Sidecar(metadata) if metadata.not_loaded.is_empty() => {
                base_interval.max(MIN_INTERVAL)
            }
            ProbeResult::Failed(_) => base_interval.max(RETRY_INTERVAL),
            _ => MIN_INTERVAL,
        };
        now.duration_since(self.at) >= interval || Some(self.at) < loaded
    }
}
