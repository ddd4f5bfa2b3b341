//! The error of a reconciliation.

/// Error returned if a reconciliation fails.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReconcileError {
    /// The API server rejected a request or could not be reached.
    #[error("failed to {operation}")]
    Api {
        operation: String,
        #[source]
        source: kube::Error,
    },
    /// An object could not be serialized to JSON.
    #[error("failed to serialize an object to JSON")]
    Json(#[from] serde_json::Error),
    /// The system's random number generator failed.
    #[error("failed to generate a token")]
    Random,
    /// The trust anchors, which the pod template needs, have not been loaded yet.
    #[error("the trust anchors have not been loaded yet")]
    Anchors,
}

impl ReconcileError {
    /// Returns true if a quota, an admission policy or RBAC refused the request.
    pub(crate) fn is_forbidden(&self) -> bool {
        matches!(self, Self::Api { source, .. } if trilby_k8s::is_forbidden(source))
    }
}

pub(crate) fn failed(operation: impl Into<String>, source: kube::Error) -> ReconcileError {
    ReconcileError::Api {
        operation: operation.into(),
        source,
    }
}
