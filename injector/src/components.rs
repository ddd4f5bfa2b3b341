//! Lists the Components of a namespace, and remembers the result in case the next list fails.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;
use trilby_runtime::chain;
use trilby_sidecar::Component;

use crate::{Kubernetes, kubernetes::CallError};

/// How long a list stays usable. The limit also removes the lists of deleted namespaces.
const RETENTION: Duration = Duration::from_hours(1);

/// The source of Components for pods that request pluggable components.
pub struct Components {
    kubernetes: Kubernetes,
    /// The last list of each namespace, and its time. Empty lists are not stored, because a forged
    /// review can name any namespace.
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

    /// Returns the Components in `namespace`, or the last known Components if the list fails.
    pub(crate) async fn list(&self, namespace: &str) -> Result<Vec<Component>, CallError> {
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
