use anyhow::Result;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use trilby_test_tools::Checkout;

/// Directory for process records, sockets and other state that is invalid after a reboot.
///
/// The directory is outside the checkout for two reasons. Other checkouts must be able to find and
/// stop the cluster, and socket paths must be short.
pub(crate) const RUN: &str = "/run/trilby-cluster";

/// Maximum length of the state directory's path, in bytes. Socket paths are limited to 108 bytes,
/// and the kubelet appends about 50 bytes to this path for its sockets.
const MAX_STATE_PATH_LEN: usize = 55;

/// File locations of one checkout's cluster.
#[derive(Clone, Debug)]
pub(crate) struct Paths {
    pub(crate) checkout: Checkout,
}

impl Paths {
    /// Creates the paths for the checkout whose root is `workspace`.
    pub(crate) fn new(workspace: &Path) -> Result<Self> {
        let checkout = Checkout::new(workspace)?;
        Ok(Self { checkout })
    }

    /// Returns the directory for all cluster state that is not in [`RUN`].
    pub(crate) fn state(&self) -> PathBuf {
        state_directory(self.checkout.root())
    }

    pub(crate) fn logs(&self) -> PathBuf {
        self.state().join("logs")
    }

    pub(crate) fn pki(&self) -> PathBuf {
        self.state().join("pki")
    }

    pub(crate) fn kubeconfig(&self) -> PathBuf {
        self.state().join("kubeconfig")
    }

    /// Returns the state directory of the named node.
    pub(crate) fn node(&self, name: &str) -> PathBuf {
        self.state().join(name)
    }
}

/// Returns the state directory of a checkout. The directory is normally in the checkout's cache. If
/// socket paths there would be too long, the directory is under `/var/tmp` instead.
fn state_directory(workspace: &Path) -> PathBuf {
    let inside = workspace.join(".cache/cluster");
    if inside.as_os_str().len() <= MAX_STATE_PATH_LEN {
        return inside;
    }
    let mut hasher = DefaultHasher::new();
    workspace.hash(&mut hasher);
    Path::new("/var/tmp").join(format!("trilby-cluster-{:016x}", hasher.finish()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(workspace: &str) -> PathBuf {
        state_directory(Path::new(workspace))
    }

    #[test]
    fn state_is_in_checkout_unless_path_is_too_long() {
        assert_eq!(
            state("/src/trilby"),
            Path::new("/src/trilby/.cache/cluster")
        );
        let one = state(&"/long".repeat(20));
        let other = state(&"/longer".repeat(20));
        assert!(one.as_os_str().len() <= MAX_STATE_PATH_LEN && one != other);
        assert_eq!(one, state(&"/long".repeat(20)));
    }
}
