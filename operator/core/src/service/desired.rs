//! The Service that a workload should have.

use k8s_openapi::api::core::v1::Service;
use trilby_model::service::build;

use super::workload::Workload;

/// The Service that a workload should have if its pods have sidecars of their own. `mtls` says whether these
/// talk to each other over TLS.
pub(super) fn service(workload: &Workload, mtls: bool) -> Option<Service> {
    let (key, spec) = (workload.service_key()?, workload.spec.as_ref()?);
    let mut service = build(key.name.into(), spec.app_id(), spec, mtls);
    service.metadata.namespace = Some(key.namespace.into());
    service.metadata.owner_references = Some(vec![workload.reference.clone()]);
    Some(service)
}
