//! Classifies API server errors by their HTTP status code.

use kube::Error;

/// Returns true if the error is 404 Not Found. Uses the status code, because the `reason` field may
/// be missing for a path that the API server does not serve.
pub fn is_missing(error: &Error) -> bool {
    has_code(error, 404)
}

/// Returns true if the error is 403 Forbidden: this process lacks the required permission.
pub fn is_forbidden(error: &Error) -> bool {
    has_code(error, 403)
}

/// Returns true if the error is 409 Conflict: another client wrote the object first.
pub fn is_conflict(error: &Error) -> bool {
    has_code(error, 409)
}

fn has_code(error: &Error, code: u16) -> bool {
    matches!(error, Error::Api(status) if status.code == code)
}
