//! The identity of a Dapr process, and its conversion to and from a SPIFFE ID.

use spiffe::{SpiffeId, SpiffeIdError, TrustDomain};

/// The identity of an app or a control plane service: `spiffe://<td>/ns/<namespace>/<app ID>`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Workload {
    /// The trust domain.
    pub trust_domain: TrustDomain,
    /// The Kubernetes namespace.
    pub namespace: String,
    /// The app ID, or the name of a control plane service such as `dapr-sentry`.
    pub app_id: String,
}

/// An error from converting between a [`Workload`] and a SPIFFE ID.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum WorkloadError {
    /// The path of the SPIFFE ID is not `/ns/<namespace>/<app ID>`.
    #[error("the SPIFFE ID {0} is not a Dapr workload: its path is not /ns/<namespace>/<app ID>")]
    Path(SpiffeId),
    /// The namespace or the app ID is not a valid path segment of a SPIFFE ID.
    #[error("namespace \"{namespace}\" and app ID \"{app_id}\" do not form a valid SPIFFE ID")]
    Segment {
        /// The workload's namespace.
        namespace: String,
        /// The workload's app ID.
        app_id: String,
        /// The underlying validation error.
        #[source]
        source: SpiffeIdError,
    },
}

// === impl Workload ===

impl Workload {
    /// Creates a workload. The namespace and app ID are not validated until [`Self::spiffe_id`] is
    /// called.
    pub fn new(
        trust_domain: TrustDomain,
        namespace: impl Into<String>,
        app_id: impl Into<String>,
    ) -> Self {
        Self {
            trust_domain,
            namespace: namespace.into(),
            app_id: app_id.into(),
        }
    }

    /// Returns the workload's SPIFFE ID.
    ///
    /// # Errors
    /// Fails if the namespace or the app ID is empty or contains a character that SPIFFE forbids.
    pub fn spiffe_id(&self) -> Result<SpiffeId, WorkloadError> {
        let path = ["ns", &self.namespace, &self.app_id];
        SpiffeId::from_segments(self.trust_domain.clone(), &path).map_err(|source| {
            let namespace = self.namespace.clone();
            let app_id = self.app_id.clone();
            WorkloadError::Segment {
                namespace,
                app_id,
                source,
            }
        })
    }
}

impl TryFrom<&SpiffeId> for Workload {
    type Error = WorkloadError;

    /// Parses a SPIFFE ID. Like Dapr's services, ignores path segments after the app ID.
    fn try_from(id: &SpiffeId) -> Result<Self, Self::Error> {
        let mut segments = id.path().split('/').skip(1);
        match (segments.next(), segments.next(), segments.next()) {
            (Some("ns"), Some(namespace), Some(app_id)) => {
                let name = id.trust_domain_name();
                let trust_domain =
                    TrustDomain::new(name).map_err(|_| WorkloadError::Path(id.clone()))?;
                Ok(Self::new(trust_domain, namespace, app_id))
            }
            _ => Err(WorkloadError::Path(id.clone())),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn workload(namespace: &str, app_id: &str) -> Workload {
        Workload::new(
            TrustDomain::new("cluster.local").unwrap(),
            namespace,
            app_id,
        )
    }

    #[test]
    fn spiffe_id_matches_dapr_format() {
        let id = workload("shop", "checkout").spiffe_id().unwrap();
        assert_eq!(id.to_string(), "spiffe://cluster.local/ns/shop/checkout");
    }

    #[test]
    fn ignores_extra_segments() {
        let id = SpiffeId::new("spiffe://td/ns/shop/checkout/more").unwrap();
        assert_eq!(Workload::try_from(&id).unwrap().app_id, "checkout");
    }

    #[test]
    fn rejects_other_paths() {
        for path in ["", "/ns", "/ns/shop", "/sa/shop/checkout"] {
            let id = SpiffeId::new(format!("spiffe://td{path}")).unwrap();
            assert!(Workload::try_from(&id).is_err(), "{id}");
        }
    }

    #[test]
    fn rejects_invalid_segments() {
        assert!(workload("shop", "").spiffe_id().is_err());
        assert!(workload("shop", "a:b").spiffe_id().is_err());
        assert!(workload("a/b", "app").spiffe_id().is_err());
    }

    proptest! {
        #[test]
        fn round_trips(namespace in "[a-z0-9][a-z0-9-]{0,30}", app_id in "[a-zA-Z0-9_-]{1,40}") {
            let workload = workload(&namespace, &app_id);
            let id = workload.spiffe_id().unwrap();
            prop_assert_eq!(Workload::try_from(&id).unwrap(), workload);
        }
    }
}
