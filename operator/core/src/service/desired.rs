//! Builds the desired Service for a workload.

use k8s_openapi::api::core::v1::Service;
use trilby_model::service::build;

use super::workload::Workload;

/// Returns the desired Service for a workload whose pods run their own sidecars. `mtls` is true if
/// sidecar-to-sidecar traffic uses mTLS.
pub(super) fn service(workload: &Workload, mtls: bool) -> Option<Service> {
    let (key, spec) = (workload.service_key()?, workload.spec.as_ref()?);
    let mut service = build(key.name.into(), spec.app_id(), spec, mtls);
    service.metadata.namespace = Some(key.namespace.into());
    service.metadata.owner_references = Some(vec![workload.reference.clone()]);
    Some(service)
}
