//! The fields of a `SharedInstance` that relate it to the pods of its app.

use serde_json::Value;
use trilby_diagnostics::Reason::AppPortClosed;
use trilby_model::shared::Mode;

use crate::ObjectKey;

/// A `SharedInstance`.
#[derive(Clone, Copy, Debug)]
pub struct Instance<'a> {
    key: &'a ObjectKey,
    object: &'a Value,
}

impl<'a> Instance<'a> {
    /// Wraps an item of [`crate::Facts::shared_instances`].
    pub fn new(key: &'a ObjectKey, object: &'a Value) -> Self {
        Self { key, object }
    }

    /// Returns the namespace and the ID of the app that the instance serves.
    pub fn app(self) -> (&'a str, &'a str) {
        let id = self.object["spec"]["appId"].as_str();
        (&self.key.namespace, id.unwrap_or(&self.key.name))
    }

    /// Returns the mode that corresponds to the instance's strategy.
    pub fn mode(self) -> Mode {
        if self.object["spec"]["strategy"] == "DaemonSet" {
            Mode::SharedDaemonSet
        } else {
            Mode::SharedDeployment
        }
    }

    /// Returns the workloads whose new pods use the instance, as `Kind/name`.
    pub fn workloads(self) -> impl Iterator<Item = &'a str> {
        let workloads = self.object["status"]["boundWorkloads"].as_array();
        workloads.into_iter().flatten().filter_map(Value::as_str)
    }

    /// Returns true if ready pods refuse the instance's connections to the app port.
    pub fn is_app_port_closed(self) -> bool {
        let conditions = self.object["status"]["conditions"].as_array();
        let mut conditions = conditions.into_iter().flatten();
        conditions.any(|condition| condition["reason"] == AppPortClosed.name())
    }
}
