//! Temporary errors that prevent a request from being served.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};

/// The reason why a request cannot be served now. The client can retry.
#[derive(Debug)]
pub(crate) enum Unavailable {
    /// The caller has too many requests in progress, or waited too long for a shared resource.
    Overloaded,
    /// A `TokenReview` or `SubjectAccessReview` for the caller failed or timed out.
    ReviewFailed,
}

impl Unavailable {
    /// Returns the HTTP status and the explanation that users see.
    pub(crate) const fn describe(&self) -> (StatusCode, &'static str) {
        match self {
            Self::Overloaded => (
                StatusCode::TOO_MANY_REQUESTS,
                "Too many requests are in progress. Try again later.",
            ),
            Self::ReviewFailed => (
                StatusCode::SERVICE_UNAVAILABLE,
                "Failed to verify your access with the Kubernetes API server. Try again later.",
            ),
        }
    }
}

impl IntoResponse for Unavailable {
    fn into_response(self) -> Response {
        let (status, text) = self.describe();
        (status, format!("{text}\n")).into_response()
    }
}
