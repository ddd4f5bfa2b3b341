//! Services named `<app ID>-dapr`. Every app has such a Service, but the checks examine only a few
//! of these Services. A compact representation therefore saves memory.

use k8s_openapi::api::core::v1::Service;
use serde::Deserialize;
use serde_json::Value;
use trilby_model::shared::INSTANCE;
use trilby_operator_core::service::is_operator_managed;

use super::labels::Labels;

/// A Service named `<app ID>-dapr`, reduced to its selector and the metadata that identifies its
/// owner.
#[derive(Debug)]
pub(crate) struct AppService {
    /// True if an operator created the Service for a workload.
    pub(crate) is_operator_managed: bool,
    /// True if the Service selects a shared instance instead of sidecars.
    pub(crate) is_shared: bool,
    /// The labels by which the Service selects pods.
    pub(crate) selector: Labels,
    /// The Service as JSON text, which takes a tenth of the memory of the parsed form.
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
        let selector = Deserialize::deserialize(&object["spec"]["selector"]).ok();
        Some(Self {
            selector: Labels::new(selector.as_ref()),
            is_shared: service
                .metadata
                .labels
                .iter()
                .any(|labels| labels.contains_key(INSTANCE)),
            is_operator_managed: is_operator_managed(&service),
            manifest: serde_json::to_string(&service).ok()?.as_str().into(),
        })
    }

    /// Returns a Service that contains only the metadata, for the operator's Service index.
    pub(crate) fn to_service(&self) -> Option<Service> {
        serde_json::from_str(&self.manifest).ok()
    }
}
