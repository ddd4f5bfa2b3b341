//! Builds the desired Service for the workloads that share an app ID.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use trilby_model::{
    APP_ID,
    service::{WorkloadSpec, build},
    shared::SIDECAR_INJECTED,
};

use super::workload::ServiceWorkload;

/// Maximum number of owner references on a Service. Knative keeps a Deployment for each revision,
/// so an app can have hundreds of workloads. Another workload replaces a deleted owner.
pub(super) const MAX_OWNERS: usize = 16;

/// The workloads in sidecar mode that have the same namespace and app ID.
pub(super) struct App<'a> {
    /// The workload that controls the Service and determines its ports and annotations.
    pub(super) primary: &'a ServiceWorkload,
    /// The other workloads, newest first.
    pub(super) others: Vec<&'a ServiceWorkload>,
}

impl App<'_> {
    /// Returns the desired Service. `mtls` is true if sidecar-to-sidecar traffic uses mTLS.
    pub(super) fn service(&self, mtls: bool) -> Option<Service> {
        let key = self.primary.service_key()?;
        let primary = self.primary.spec.as_ref()?;
        let spec = WorkloadSpec {
            selector: self.selector(primary),
            annotations: primary.annotations.clone(),
        };
        let mut service = build(key.name.into(), spec.app_id(), &spec, mtls);
        service.metadata.namespace = Some(key.namespace.into());
        service.metadata.owner_references = Some(self.owners());
        Some(service)
    }

    /// Returns the narrowest selector that covers the pods of all compatible workloads. A narrow
    /// selector keeps calls away from other pods with the app ID, such as those of a Job.
    ///
    /// A single workload gets its `matchLabels`, as from Dapr's operator. Otherwise the selector
    /// has the `matchLabels` that the workloads have in common, and the injector's labels.
    fn selector(&self, primary: &WorkloadSpec) -> BTreeMap<String, String> {
        let others = self
            .others
            .iter()
            .filter(|other| !self.is_worker(other) && self.incompatibility(other).is_none());
        let others: Vec<_> = others.filter_map(|other| other.spec.as_ref()).collect();
        let mut selector = primary.selector.clone();
        let is_exact = others.is_empty() && !self.primary.has_expressions;
        if is_exact || !self.primary.has_sidecar_labels {
            return selector;
        }
        selector.retain(|key, value| {
            others
                .iter()
                .all(|other| other.selector.get(key) == Some(value))
        });
        selector.insert(APP_ID.to_owned(), primary.app_id().to_owned());
        selector.insert(SIDECAR_INJECTED.to_owned(), "true".to_owned());
        selector
    }

    /// Returns each workload that calls to the app may miss or fail on, with the reason and the
    /// remedy.
    pub(super) fn problems(&self) -> impl Iterator<Item = (&ServiceWorkload, &'static str)> {
        let selector = self.primary.spec.as_ref().map(|spec| self.selector(spec));
        self.others.iter().filter_map(move |&other| {
            let problem = if self.is_worker(other) {
                worker_problem(selector.as_ref()?, other.spec.as_ref()?)
            } else {
                self.incompatibility(other)
            };
            Some((other, problem?))
        })
    }

    /// Returns true if `other` uses the app ID but cannot receive calls, while the primary can.
    fn is_worker(&self, other: &ServiceWorkload) -> bool {
        self.primary.has_app_port() && !other.has_app_port()
    }

    /// Returns the reason and the remedy if one Service cannot serve both `other` and the primary
    /// workload.
    fn incompatibility(&self, other: &ServiceWorkload) -> Option<&'static str> {
        let port =
            |workload: &ServiceWorkload| workload.spec.as_ref().map(WorkloadSpec::internal_port);
        if !self.primary.has_sidecar_labels || !other.has_sidecar_labels {
            return Some(
                "a pod template with its own daprd container lacks the injector's labels; add the \
                 labels dapr.io/app-id and dapr.io/sidecar-injected: \"true\" to that template",
            );
        }
        // A sidecar dials one port for all addresses of the Service.
        (port(self.primary) != port(other)).then_some(
            "their sidecars listen on different ports; set the same dapr.io/internal-grpc-port on \
             both workloads",
        )
    }

    /// Returns the owner references. The garbage collector deletes the Service with its last owner.
    fn owners(&self) -> Vec<OwnerReference> {
        let others = self.others.iter().map(|other| OwnerReference {
            controller: None,
            block_owner_deletion: None,
            ..other.reference.clone()
        });
        let owners = std::iter::once(self.primary.reference.clone()).chain(others);
        owners.take(MAX_OWNERS).collect()
    }
}

/// Returns the reason and the remedy if `selector` covers the pods of a workload that cannot receive
/// calls.
fn worker_problem(
    selector: &BTreeMap<String, String>,
    worker: &WorkloadSpec,
) -> Option<&'static str> {
    let is_selected = selector.iter().all(|(key, value)| {
        [APP_ID, SIDECAR_INJECTED].contains(&key.as_str())
            || worker.selector.get(key) == Some(value)
    });
    is_selected.then_some(
        "it has no dapr.io/app-port; give it its own app ID, or give the other workloads a common \
         selector label that it lacks",
    )
}
