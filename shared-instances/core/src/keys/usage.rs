//! Merges the usage reports of a shared instance's pods.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::jiff::Timestamp;
use trilby_crds::api_key::ApiKey;
use trilby_crds::shared_instance::Client;
use trilby_model::shared::{Names, key::UsageReport};

use crate::decision::{Action, App};
use crate::kind::ObjectKind;

/// Maximum number of clients listed in `status.clients`.
const MAX_CLIENTS: usize = 100;

/// The reports in the usage `ConfigMap`, and the pods that still exist.
pub(super) struct Usage<'a> {
    reports: Option<&'a BTreeMap<String, UsageReport>>,
    pods: BTreeSet<&'a str>,
}

impl App<'_> {
    pub(super) fn usage(&self, names: &Names) -> Usage<'_> {
        let object = self
            .registry
            .object(self.key, ObjectKind::ConfigMap, &names.usage());
        Usage {
            reports: object.map(|object| &object.reports),
            pods: self.registry.instance_pods(self.key),
        }
    }
}

impl Usage<'_> {
    /// Returns the clients of the pods that still exist. A client with several tunnels is listed
    /// once.
    pub(super) fn clients(&self) -> Vec<Client> {
        let current = self
            .reports()
            .filter(|(pod, _)| self.pods.contains(pod.as_str()));
        let clients: BTreeSet<&Client> = current.flat_map(|(_, report)| &report.clients).collect();
        clients.into_iter().take(MAX_CLIENTS).cloned().collect()
    }

    pub(super) fn last_used(&self, key: &ApiKey) -> Option<Timestamp> {
        let uid = key.metadata.uid.as_ref()?;
        let times = self
            .reports()
            .filter_map(|(_, report)| report.last_used.get(uid));
        times.max().copied()
    }

    /// Returns the action that removes the reports of deleted pods, if there are any.
    pub(super) fn cleanup(&self, names: &Names) -> Option<Action> {
        let pods = self.reports().map(|(pod, _)| pod);
        let pods: Vec<_> = pods
            .filter(|pod| !self.pods.contains(pod.as_str()))
            .cloned()
            .collect();
        (!pods.is_empty()).then(|| Action::RemoveReports {
            name: names.usage(),
            pods,
        })
    }

    fn reports(&self) -> impl Iterator<Item = (&String, &UsageReport)> {
        self.reports.into_iter().flatten()
    }
}
