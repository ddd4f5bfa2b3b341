//! Delivers a changed guard by a [restart of the runtime](trilby_operator_core::loaded_guards).

use std::net::SocketAddr;

use jiff::Timestamp;
use trilby_identity_core::Workload;
use trilby_model::Kind;
use trilby_operator_core::{
    loaded_guards::GuardVersion, protection::Protection, resource::Resource,
};
use trilby_runtime::now;

use super::Api;
use super::caller::Stage;

/// The reason why a running sidecar does not get a guard.
pub(super) const NEEDS_RESTART: &str = "the sidecar must restart to load the changed middleware";

impl Api {
    /// Returns true if the sidecar at `address` may get `json`, the rendered `resource`. Otherwise,
    /// queues the app's Configuration, whose event restarts the sidecar when it is its turn.
    pub(super) async fn may_get_version(
        &self,
        app: &Workload,
        address: SocketAddr,
        stage: Stage,
        resource: &Resource,
        json: &[u8],
    ) -> bool {
        if *resource.protection() != Protection::Guard {
            return true;
        }
        let guard = GuardVersion {
            name: resource.name(),
            json,
            changed: self.last_change(resource).await,
        };
        if stage == Stage::Starting || !self.pipeline_needs(app, resource).await {
            self.guards.lock().load(address, guard, now());
            return true;
        }
        let is_current = self.guards.lock().has(address, guard, now());
        if !is_current {
            let configurations = self.stores.of(Kind::Configuration);
            configurations.resend(&app.namespace, address);
        }
        is_current
    }

    /// Returns the time of the last write of a resource or one of its Secrets.
    async fn last_change(&self, resource: &Resource) -> Option<Timestamp> {
        let mut changed = resource.written();
        for name in resource.secrets() {
            // The resource has just been rendered, so its Secrets are cached.
            if let Ok(Some(secret)) = self.secrets.read(resource, name).await {
                changed = changed.max(secret.written());
            }
        }
        changed
    }
}
