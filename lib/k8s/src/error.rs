//! What the API server says by refusing.

use kube::Error;

/// Whether something is not there. A path that the API server does not serve at all may be answered without
/// a reason, so the code decides.
pub fn is_missing(error: &Error) -> bool {
    has_code(error, 404)
}

/// Whether this process may not do that.
pub fn is_forbidden(error: &Error) -> bool {
    has_code(error, 403)
}

/// Whether somebody else wrote first.
pub fn is_conflict(error: &Error) -> bool {
    has_code(error, 409)
}

fn has_code(error: &Error, code: u16) -> bool {
    matches!(error, Error::Api(status) if status.code == code)
}
