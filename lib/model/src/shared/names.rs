//! Names of the Kubernetes objects that make up a shared instance.

use super::{GRPC_PORT, HTTP_PORT, KEY_GRPC_PORT, KEY_PORT};
use crate::{AppIdError, app_id};

/// Maximum length of an object name. Service names must be DNS labels.
const MAX_NAME_LEN: usize = 63;
const TOKEN_SECRET: &str = "-shared-token";

/// The names of a shared instance's Kubernetes objects. All these objects are in the app's
/// namespace. The names are distinct, and each fits into the 63 characters of a DNS label.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Names {
    app_id: String,
}

// === impl Names ===

impl Names {
    /// Maximum length of the app ID of a shared instance, in characters.
    pub const MAX_APP_ID_LEN: usize = MAX_NAME_LEN - TOKEN_SECRET.len();

    /// Validates `app_id` and returns the object names for its shared instance.
    ///
    /// # Errors
    /// Fails if the app ID is empty, is too long, or is not valid in a Service name or as a label
    /// value. The message names the annotation, the value and the remedy.
    pub fn of(app_id: &str) -> Result<Self, AppIdError> {
        if app_id.is_empty() {
            return Err(AppIdError::MissingForShared);
        }
        app_id::check(app_id, Self::MAX_APP_ID_LEN)?;
        if app_id.ends_with('-') {
            return Err(AppIdError::InvalidLabelValue(app_id.into()));
        }
        Ok(Self {
            app_id: app_id.into(),
        })
    }

    /// Returns the app ID of the shared instance.
    pub fn app_id(&self) -> &str {
        &self.app_id
    }

    /// Returns the name of the instance's Deployment or `DaemonSet`. The instance's
    /// `ServiceAccount`, `Role`, `RoleBinding`, `NetworkPolicy`, `PodDisruptionBudget` and
    /// `HorizontalPodAutoscaler` have the same name. The Service through which the app's pods reach
    /// the instance also has this name.
    pub fn instance(&self) -> String {
        format!("{}-shared", self.app_id)
    }

    /// Returns the name of the headless Service that selects the app's pods.
    pub fn app_service(&self) -> String {
        format!("{}-shared-app", self.app_id)
    }

    /// Returns the name of the headless Service that selects the app's pods that have a sidecar. It has
    /// endpoints only while the app changes its mode.
    pub fn sidecar_service(&self) -> String {
        format!("{}-sidecars", self.app_id)
    }

    /// Returns the name of the Secret that holds the instance's tokens.
    pub fn token_secret(&self) -> String {
        format!("{}{TOKEN_SECRET}", self.app_id)
    }

    /// Returns the name of the instance's Role and `RoleBinding`. The controller may bind any Role with
    /// such a name, so it is one that users do not choose for their own Roles.
    pub fn role(&self) -> String {
        format!("{}-shared.trilby.dev", self.app_id)
    }

    /// Returns the name of the `ConfigMap` in which the instance's pods report the use of API keys
    /// and their connected clients.
    pub fn usage(&self) -> String {
        format!("{}-shared-usage", self.app_id)
    }

    /// Returns the name of the instance's headless Service. The daprd processes of other apps use
    /// this Service to reach the instance. The name is the same as for an app with sidecars (Dapr:
    /// `pkg/operator/handlers/dapr_handler.go`).
    pub fn dapr_service(&self) -> String {
        format!("{}-dapr", self.app_id)
    }

    /// Returns the host name that the app's pods use to reach the instance. `domain` is the
    /// cluster's DNS domain.
    pub fn host(&self, namespace: &str, domain: &str) -> String {
        format!("{}.{namespace}.svc.{domain}", self.instance())
    }

    /// Returns the URLs of the instance's HTTP and gRPC APIs, in that order. `tls` is true if the
    /// instance serves these APIs over TLS.
    pub fn endpoints(&self, namespace: &str, domain: &str, tls: bool) -> [String; 2] {
        self.urls([HTTP_PORT, GRPC_PORT], namespace, domain, tls)
    }

    /// Returns the URLs like [`Self::endpoints`], but for clients in the cluster that use API keys.
    pub fn key_endpoints(&self, namespace: &str, domain: &str, tls: bool) -> [String; 2] {
        self.urls([KEY_PORT, KEY_GRPC_PORT], namespace, domain, tls)
    }

    fn urls(&self, ports: [u16; 2], namespace: &str, domain: &str, tls: bool) -> [String; 2] {
        let host = self.host(namespace, domain);
        let scheme = if tls { "https" } else { "http" };
        ports.map(|port| format!("{scheme}://{host}:{port}"))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rstest::rstest;

    use super::*;

    #[test]
    fn names_are_distinct_and_fit_a_dns_label() {
        let app_id = "a".repeat(Names::MAX_APP_ID_LEN);
        let names = Names::of(&app_id).unwrap();
        let all = [
            names.instance(),
            names.app_service(),
            names.sidecar_service(),
            names.token_secret(),
            names.usage(),
            names.dapr_service(),
        ];
        assert!(all.iter().all(|name| name.len() <= 63), "{all:?}");
        assert_eq!(all.iter().map(String::len).max(), Some(63));
        assert_eq!(all.iter().collect::<BTreeSet<_>>().len(), all.len());
    }

    #[test]
    fn names_match_the_documentation() {
        let names = Names::of("checkout").unwrap();
        assert_eq!(names.app_id(), "checkout");
        assert_eq!(names.instance(), "checkout-shared");
        assert_eq!(names.app_service(), "checkout-shared-app");
        assert_eq!(names.token_secret(), "checkout-shared-token");
        assert_eq!(names.dapr_service(), "checkout-dapr");
        let host = names.host("shop", "cluster.local");
        assert_eq!(host, "checkout-shared.shop.svc.cluster.local");
    }

    #[rstest]
    #[case::missing("", "is missing")]
    #[case::too_long(&"a".repeat(51), "it has 51 characters, but the maximum is 50")]
    #[case::upper("App", "lower case")]
    #[case::dot("a.b", "lower case")]
    #[case::trailing_dash("a-", "end with a letter or digit")]
    fn rejects_invalid_app_id_with_a_remedy(#[case] app_id: &str, #[case] expected: &str) {
        let text = Names::of(app_id).unwrap_err().to_string();
        assert!(text.contains(expected), "{text}");
        assert!(text.starts_with("dapr.io/app-id"), "{text}");
        assert!(text.ends_with("set dapr.io/app-id") || text.ends_with("change dapr.io/app-id"));
    }
}
