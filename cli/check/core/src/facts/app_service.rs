//! Services that are named like those of apps. There is one for each app, and few are looked at.

use k8s_openapi::api::core::v1::Service;
use serde_json::Value;
use trilby_operator_core::service::is_ours;

/// A Service `<app ID>-dapr`, reduced to whose it is.
#[derive(Debug)]
pub(crate) struct AppService {
    /// Whether an operator made it for a workload.
    pub(crate) is_ours: bool,
    /// JSON, which takes a tenth of the memory of its tree.
    manifest: Box<str>,
}

// === impl AppService ===

impl AppService {
    pub(super) fn read(mut object: Value) -> Option<Self> {
        let mut service = Service {
            metadata: serde_json::from_value(object.get_mut("metadata")?.take()).ok()?,
            ..Service::default()
        };
        service.metadata.managed_fields = None;
        if let Some(annotations) = &mut service.metadata.annotations {
            annotations.retain(|name, _| name == trilby_model::APP_ID);
        }
        Some(Self {
            is_ours: is_ours(&service),
            manifest: serde_json::to_string(&service).ok()?.as_str().into(),
        })
    }

    /// Its metadata, as the operator reads them.
    pub(crate) fn to_service(&self) -> Option<Service> {
        serde_json::from_str(&self.manifest).ok()
    }
}
