//! Lists the Components of a namespace for a pod that belongs to it, and remembers the result in case
//! the next list fails.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;
use trilby_injector_core::claimed_controller;
use trilby_runtime::chain;
use trilby_sidecar::{Candidate, Component, Denial, OwnerError};

use crate::{Kubernetes, kubernetes::CallError};

/// How long a list stays usable. The limit also removes the lists of deleted namespaces.
const RETENTION: Duration = Duration::from_hours(1);

/// The source of Components for pods that request pluggable components.
pub struct Components {
    kubernetes: Kubernetes,
    /// The last list of each namespace, and its time. Empty lists are not stored.
    known: Mutex<HashMap<String, (Instant, Vec<Component>)>>,
}

// === impl Components ===

impl Components {
    /// Creates a source that has not listed any namespace yet.
    pub fn new(kubernetes: Kubernetes) -> Self {
        Self {
            kubernetes,
            known: Mutex::default(),
        }
    }

    /// Returns the Components from which the pod gets containers. Their annotations can contain
    /// credentials, so the pod must prove that it belongs to their namespace.
    pub(crate) async fn for_pod(&self, pod: &Candidate) -> Result<Vec<Component>, Denial> {
        if !pod.wants_components() {
            return Ok(Vec::new());
        }
        self.verify_controller(pod).await?;
        self.list(pod.namespace()).await.map_err(|error| {
            tracing::error!(error = chain(&error), "failed to list Components");
            Denial::Components(error.to_string())
        })
    }

    async fn verify_controller(&self, pod: &Candidate) -> Result<(), OwnerError> {
        let (workload, claimed) = claimed_controller(pod.namespace(), pod.controller())?;
        let error = match self.kubernetes.workload(&workload).await {
            Ok(object) if object["metadata"]["uid"] == claimed => return Ok(()),
            Ok(_) => "the object has another UID".to_owned(),
            Err(error) => chain(&error),
        };
        tracing::warn!(%workload, error, "failed to verify the pod's controller");
        Err(OwnerError::Unverified)
    }

    /// Returns the Components in `namespace`, or the last known Components if the list fails.
    async fn list(&self, namespace: &str) -> Result<Vec<Component>, CallError> {
        let listed = self.kubernetes.components(namespace).await;
        let mut known = self.known.lock();
        known.retain(|_, (listed_at, _)| listed_at.elapsed() < RETENTION);
        match &listed {
            Ok(components) if components.is_empty() => _ = known.remove(namespace),
            Ok(components) => {
                known.insert(namespace.to_owned(), (Instant::now(), components.clone()));
            }
            Err(error) => {
                if let Some((_, components)) = known.get(namespace) {
                    let error = chain(error);
                    tracing::warn!(error, "failed to list Components; using the previous list");
                    return Ok(components.clone());
                }
            }
        }
        listed
    }
}
