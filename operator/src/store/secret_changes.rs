//! Notifies sidecars of the resources whose Secrets have appeared or changed.

use trilby_model::NamespacedName;
use trilby_operator_core::rotation::SecretRead;
use trilby_runtime::now;

use super::Stores;
use crate::resource_log::log_resource;

impl Stores {
    /// Queues the resources that reference a Secret for all subscriptions of their namespace. Skips
    /// the kinds whose changes restart sidecars.
    pub(crate) fn resend_users_of(&self, secret: &NamespacedName) {
        for resource in self.users_of(secret) {
            if !resource.kind().restarts_sidecars() {
                self.of(resource.kind())
                    .resend_to_all(resource.namespace(), resource.name());
            }
        }
    }

    /// Publishes a change of each resource whose sidecars must restart to get a Secret's values.
    pub(crate) fn rotate_users_of(&self, secret: &NamespacedName, read: SecretRead<'_>) {
        for resource in self.users_of(secret) {
            if let Some(time) = read.rotation(&resource, now()) {
                log_resource!(debug, resource, %secret, "observed rotation of Secret");
                let mut state = self.of(resource.kind()).state.lock();
                if let Some(change) = state.index.rotate(&resource, time) {
                    state.publish(&change);
                }
            }
        }
    }
}
