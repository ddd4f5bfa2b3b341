//! The observed state from which the status of a `SharedInstance` is computed.

use std::collections::BTreeSet;

use k8s_openapi::jiff::Timestamp;
use trilby_crds::shared_instance::{SharedInstance, SharedInstanceStatus};
use trilby_model::shared::{Names, Problem};

use super::usage::Usage;
use crate::app::App;
use crate::condition::Conflict;
use crate::kind::ObjectKind;
use crate::registry::binding::Binding;
use crate::registry::observed::{Counts, MissingPods};

/// Inputs for the status of a `SharedInstance`, as observed before the reconciliation.
#[derive(Clone, Debug)]
pub(crate) struct StatusInputs {
    pub(crate) conflict: Option<Conflict>,
    /// The workloads that use the instance, each as `Kind/name`.
    pub(crate) workloads: BTreeSet<String>,
    /// Service accounts of the workloads that use the instance.
    pub(crate) accounts: BTreeSet<Box<str>>,
    /// Number of pods that are bound to the shared instance.
    pub(crate) pods: usize,
    pub(crate) oldest_pod: Option<Timestamp>,
    pub(crate) idle_since: Option<Timestamp>,
    /// Number of the app's pods that are ready.
    pub(crate) endpoints: usize,
    /// Pod counts of the instance's Deployment or DaemonSet, or `None` if it does not exist yet.
    pub(crate) counts: Option<Counts>,
    pub(crate) missing_pods: Option<MissingPods>,
    /// The problems that the instance's pods report.
    pub(crate) problems: BTreeSet<Problem>,
    pub(crate) previous: SharedInstanceStatus,
}

// === impl StatusInputs ===

impl StatusInputs {
    pub(super) fn new(
        app: &App<'_>,
        instance: &SharedInstance,
        names: &Names,
        conflict: Option<Conflict>,
    ) -> Self {
        let strategy = instance.spec.as_ref().and_then(|spec| spec.strategy);
        let kind = ObjectKind::of_workload(strategy.unwrap_or_default());
        let workload = app.registry.object(app.name, kind, &names.instance());
        let pods = app.registry.pods(app.name);
        let endpoints = app.registry.endpoints(app.name, &names.app_service());
        let mut problems = Usage::new(app, names).problems();
        // This report only tells the controller that the app receives events.
        problems.remove(&Problem::MessageStream);
        Self {
            conflict,
            workloads: app.shared_workloads().map(Binding::label).collect(),
            accounts: app
                .shared_workloads()
                .map(|workload| workload.account.clone())
                .collect(),
            pods: pods.len(),
            oldest_pod: pods.iter().map(|pod| pod.created).min(),
            idle_since: app.idle_since(instance),
            endpoints: endpoints.unwrap_or_default().ready,
            counts: workload.map(|workload| workload.counts),
            missing_pods: workload.and_then(|workload| workload.missing_pods.clone()),
            problems,
            previous: instance.status.clone().unwrap_or_default(),
        }
    }
}
