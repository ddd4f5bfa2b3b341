//! The error of a reconciliation.

use trilby_k8s::{is_conflict, is_forbidden, is_missing};
use trilby_runtime::chain;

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
        matches!(self, Self::Api { source, .. } if is_forbidden(source))
    }

    /// Returns true if a request failed for another reason than an invalid object.
    pub(crate) fn may_be_transient(&self) -> bool {
        match self {
            Self::Api {
                source: kube::Error::Api(status),
                ..
            } => !matches!(status.code, 400 | 422),
            Self::Api { .. } => true,
            Self::Json(_) | Self::Random | Self::Anchors => false,
        }
    }
}

/// Treats a write as done if its object was deleted or replaced in the meantime.
pub(crate) fn ignore_if_gone<T>(written: kube::Result<T>) -> kube::Result<()> {
    match written {
        Err(error) if is_missing(&error) || is_conflict(&error) => {
            tracing::debug!(
                error = chain(&error),
                "skipped a write to a deleted or changed object"
            );
            Ok(())
        }
        written => written.map(drop),
    }
}

pub(crate) fn failed(operation: impl Into<String>, source: kube::Error) -> ReconcileError {
    ReconcileError::Api {
        operation: operation.into(),
        source,
    }
}
