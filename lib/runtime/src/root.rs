//! Prevents a service from running as root.

/// Environment variable that allows running as root if its value is exactly `true`.
const ALLOW: &str = "DAPR_UNSAFE_SKIP_CONTAINER_UID_GID_CHECK";

/// An error that stops the process from running as root. It is returned unless
/// `DAPR_UNSAFE_SKIP_CONTAINER_UID_GID_CHECK` is `true`.
#[derive(Debug, thiserror::Error)]
#[error(
    "refusing to run as root (UID 0): set runAsNonRoot in the pod, or {ALLOW}=true to accept it"
)]
pub struct RootRefused;

/// Checks that the effective UID is not 0, unless the environment allows running as root.
///
/// # Errors
/// Fails if the process runs as root and `DAPR_UNSAFE_SKIP_CONTAINER_UID_GID_CHECK` is not `true`.
pub fn refuse_root() -> Result<(), RootRefused> {
    let allowed = std::env::var(ALLOW).is_ok_and(|value| value == "true");
    check(crate::os::is_root(), allowed)
}

fn check(root: bool, allowed: bool) -> Result<(), RootRefused> {
    if root && !allowed {
        Err(RootRefused)
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn rejects_root_unless_allowed() {
        assert!(super::check(true, false).is_err());
        assert!(super::check(true, true).is_ok());
        assert!(super::check(false, false).is_ok());
    }
}
