//! Merges the reports of a shared instance's replicas.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::jiff::Timestamp;
use trilby_crds::api_key::ApiKey;
use trilby_crds::shared_instance::Client;
use trilby_model::shared::{Names, Problem, key::Load, key::UsageReport};

use crate::app::App;
use crate::kind::ObjectKind;

/// Maximum number of clients listed in `status.clients`.
const MAX_CLIENTS: usize = 100;

/// The reports in the usage `ConfigMap`, and the pods that still exist.
pub(crate) struct Usage<'a> {
    reports: Option<&'a BTreeMap<String, UsageReport>>,
    pods: BTreeSet<&'a str>,
}

// === impl Usage ===

impl<'a> Usage<'a> {
    pub(crate) fn new(app: &App<'a>, names: &Names) -> Self {
        let object = app
            .registry
            .object(app.name, ObjectKind::ConfigMap, &names.usage());
        Self {
            reports: object.map(|object| &object.reports),
            pods: app.registry.instance_pods(app.name),
        }
    }

    /// Returns the clients of the pods that still exist. A client with several tunnels is listed
    /// once.
    pub(crate) fn clients(&self) -> Vec<Client> {
        let clients: BTreeSet<&Client> =
            self.current().flat_map(|report| &report.clients).collect();
        clients.into_iter().take(MAX_CLIENTS).cloned().collect()
    }

    /// Returns the problems that the existing pods report.
    pub(crate) fn problems(&self) -> BTreeSet<Problem> {
        let problems = self.current().flat_map(|report| &report.problems);
        problems.copied().collect()
    }

    /// Returns the total load of the existing pods.
    pub(crate) fn load(&self) -> Load {
        let sum = |of_load: fn(Load) -> u32| {
            let loads = self.current().map(|report| of_load(report.load));
            loads.fold(0, u32::saturating_add)
        };
        Load {
            calls_per_second: sum(|load| load.calls_per_second),
            in_flight: sum(|load| load.in_flight),
        }
    }

    /// Returns the revision of the app's configuration that follows `current`. Only a replica that
    /// has the current revision can request another one, so each request causes at most one
    /// restart.
    pub(crate) fn next_revision(&self, current: Option<&'a str>) -> Option<&str> {
        let mut requests = self.current().filter_map(|report| report.restart.as_ref());
        let request = requests.find(|request| request.from == current.unwrap_or_default());
        request.map(|request| request.to.as_str()).or(current)
    }

    pub(crate) fn last_used(&self, key: &ApiKey) -> Option<Timestamp> {
        let uid = key.metadata.uid.as_ref()?;
        let times = self
            .reports()
            .filter_map(|(_, report)| report.last_used.get(uid));
        times.max().copied()
    }

    /// Returns the names of the pods that have a report but no longer exist.
    pub(crate) fn deleted_pods(&self) -> Vec<String> {
        let pods = self.reports().map(|(pod, _)| pod);
        pods.filter(|pod| !self.pods.contains(pod.as_str()))
            .cloned()
            .collect()
    }

    fn current(&self) -> impl Iterator<Item = &UsageReport> {
        let existing = self
            .reports()
            .filter(|(pod, _)| self.pods.contains(pod.as_str()));
        existing.map(|(_, report)| report)
    }

    fn reports(&self) -> impl Iterator<Item = (&String, &UsageReport)> {
        self.reports.into_iter().flatten()
    }
}

#[cfg(test)]
mod tests;
