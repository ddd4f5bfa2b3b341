//! Which pods are asked what only they know, and what is kept of their answers.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use smol_str::SmolStr;
use trilby_operator_core::resource::Resource;

use super::metadata::Metadata;
use super::metrics::Metrics;
use crate::{Facts, ObjectKey, Pod, PodRequest, PodResponse};

/// So long after a Component was written, the sidecars of an app have loaded it.
const LOAD_TIME: SignedDuration = SignedDuration::from_secs(15);
/// A sidecar of which nothing is wrong is asked again after so long for each app, which is ten minutes with 5,000.
const INTERVAL_PER_APP: SignedDuration = SignedDuration::from_millis(120);
/// A pod that did not answer is.
const RETRY_INTERVAL: SignedDuration = SignedDuration::from_mins(2);
/// No pod is asked more often, unless a Component was written.
const SHORT_INTERVAL: SignedDuration = SignedDuration::from_secs(20);

/// The last time that a pod was asked.
#[derive(Debug)]
pub(crate) struct Probe {
    at: Timestamp,
    pub(crate) answer: Answer,
}

/// What it said.
#[derive(Debug)]
pub(crate) enum Answer {
    Sidecar(Metadata),
    Service(Box<Metrics>),
    /// Why there is none.
    Failed(Box<str>),
}

// === impl Facts ===

impl Facts {
    /// What is to be asked now, the most overdue first: the metrics of the control plane, and what one
    /// sidecar of each app has loaded.
    pub fn probes(&self, now: Timestamp) -> Vec<PodRequest> {
        let (loaded, mut sidecars) = (self.load_times(now), self.one_pod_per_app());
        let usual = INTERVAL_PER_APP.saturating_mul(sidecars.len().try_into().unwrap_or(i32::MAX));
        let is_due = |key: &ObjectKey| {
            let loaded = loaded.get(&*key.namespace).copied();
            self.probes
                .get(key)
                .is_none_or(|it| it.is_due(now, usual, loaded))
        };
        let services = self.services().filter(|it| it.has_metrics());
        let services = services.flat_map(|service| {
            let pods = self.pods_of(service);
            let pods = pods.filter(|(key, pod)| pod.is_ready() && is_due(key));
            pods.map(move |(key, pod)| PodRequest::metrics(service, key, pod))
        });
        sidecars.retain(|(key, _)| is_due(key));
        sidecars.sort_by_cached_key(|(key, _)| self.probes.get(key).map(|it| it.at));
        let sidecars = sidecars.iter().map(|it| PodRequest::metadata(it.0, it.1));
        services.chain(sidecars).collect()
    }

    /// Takes note of an answer to one of [`Self::probes`] at that time. Returns whether the sidecar lacks
    /// other Components than before: all else that an answer tells can wait for the next check.
    pub fn record(&mut self, response: &PodResponse, at: Timestamp) -> bool {
        let key = ObjectKey::new("Pod", &response.request.namespace, &response.request.pod);
        let Some(pod) = self.pods.get(&key).filter(|it| it.is_ready()) else {
            return false;
        };
        let before = self.probes.get(&key).map(|it| &it.answer);
        let answer = match (&response.text, before) {
            (Err(cause), _) => Answer::Failed(cause.as_str().into()),
            (Ok(text), _) if pod.service.is_none() => self.read_metadata(&key, pod, text, at),
            (Ok(text), Some(Answer::Service(it))) => Answer::Service(it.next(text, at).into()),
            (Ok(text), _) => Answer::Service(Metrics::first(text, pod).into()),
        };
        let is_news = before.map_or(&[][..], Answer::not_loaded) != answer.not_loaded();
        self.probes.insert(key, Probe { at, answer });
        is_news
    }

    /// Why no pod has answered, if some were asked.
    pub(crate) fn pods_unreachable(&self) -> Option<&str> {
        let mut causes = self.probes.values().map(|probe| match &probe.answer {
            Answer::Failed(cause) => Some(&**cause),
            _ => None,
        });
        let first = causes.next()??;
        causes.all(|it| it.is_some()).then_some(first)
    }

    /// The last answer of the pod of each app that is asked.
    pub(crate) fn answers_of_apps(&self) -> impl Iterator<Item = (&ObjectKey, &Pod, &Answer)> {
        let pods = self.one_pod_per_app().into_iter();
        pods.filter_map(|(key, pod)| Some((key, pod, &self.probes.get(key)?.answer)))
    }

    /// The last metrics of a pod of the control plane.
    pub(crate) fn metrics(&self, pod: &ObjectKey) -> Option<&Metrics> {
        match &self.probes.get(pod)?.answer {
            Answer::Service(metrics) => Some(metrics),
            _ => None,
        }
    }

    fn read_metadata(&self, key: &ObjectKey, pod: &Pod, text: &str, at: Timestamp) -> Answer {
        let app = pod.app_id.as_deref().unwrap_or_default();
        let expected = self.components_in(&key.namespace);
        let expected = expected.filter(|it| it.is_visible_to(app) && load_time(it) <= at);
        let metadata = Metadata::read(text, expected.map(Resource::name));
        metadata.map_or_else(|| Answer::Failed("it is no daprd".into()), Answer::Sidecar)
    }

    /// Of each namespace, when its sidecars had to have loaded a Component last.
    fn load_times(&self, now: Timestamp) -> BTreeMap<&str, Timestamp> {
        let namespaces = self.components().into_iter();
        let times = namespaces.filter_map(|(namespace, components)| {
            let times = components.into_iter().map(load_time);
            Some((namespace, times.filter(|it| *it <= now).max()?))
        });
        times.collect()
    }

    /// The ready one whose sidecar has run longest: it is the first to miss a Component.
    fn one_pod_per_app(&self) -> Vec<(&ObjectKey, &Pod)> {
        let mut apps = BTreeMap::new();
        for (key, pod) in self
            .pods()
            .filter(|it| it.1.service.is_none() && it.1.is_ready())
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

// === impl Answer ===

impl Answer {
    fn not_loaded(&self) -> &[SmolStr] {
        match self {
            Self::Sidecar(it) => &it.not_loaded,
            _ => &[],
        }
    }
}

// === impl Probe ===

impl Probe {
    fn is_due(&self, now: Timestamp, usual: SignedDuration, loaded: Option<Timestamp>) -> bool {
        let interval = match &self.answer {
            Answer::Sidecar(it) if it.not_loaded.is_empty() => usual.max(SHORT_INTERVAL),
            Answer::Failed(_) => usual.max(RETRY_INTERVAL),
            _ => SHORT_INTERVAL,
        };
        now.duration_since(self.at) >= interval || Some(self.at) < loaded
    }
}
