//! Host-wide locks for the local cluster. All checkouts on a host share one cluster.

use crate::needs;
use crate::paths::RUN;
use anyhow::{Context, Result, bail};
use std::fs::{self, File, TryLockError};
use std::io::Write;

/// A file lock that is released on drop or when the process exits for any reason.
#[derive(Debug)]
#[must_use = "the lock is released when dropped"]
pub struct Lock {
    _file: File,
}

// === impl Lock ===

impl Lock {
    /// Locks the cluster for the duration of a command. Without this lock, a second command could
    /// stop the cluster or delete the pods of the first command.
    ///
    /// # Errors
    /// Fails without root privileges. Also fails if another command holds the lock. The error then
    /// names that command.
    pub fn command() -> Result<Self> {
        needs::root()?;
        Self::at(&format!("{RUN}.command.lock"))
    }

    /// Locks the cluster while it starts or stops. This lock is separate from [`Lock::command`],
    /// because tests start and stop the cluster while their parent command holds that other lock.
    pub(crate) fn start_or_stop() -> Result<Self> {
        needs::root()?;
        Self::at(&format!("{RUN}.lock"))
    }

    fn at(path: &str) -> Result<Self> {
        let opened = File::options().create(true).append(true).open(path);
        let mut file = opened.with_context(|| format!("failed to open {path}"))?;
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => bail!(
                "the local cluster is in use by {}; nothing was changed. Wait for that command to \
                 finish, or stop it",
                fs::read_to_string(path)?
            ),
            locked => locked.with_context(|| format!("failed to lock {path}"))?,
        }
        let command = std::env::args().collect::<Vec<_>>().join(" ");
        file.set_len(0)?;
        write!(file, "`{command}` (pid {})", std::process::id())?;
        Ok(Self { _file: file })
    }
}

#[cfg(test)]
mod tests {
    use super::Lock;

    #[test]
    fn error_names_current_lock_holder() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap();
        std::fs::write(path, "a command that was killed").unwrap();
        let _first = Lock::at(path).unwrap();
        let error = Lock::at(path).unwrap_err().to_string();
        let holder = format!("(pid {});", std::process::id());
        assert!(error.contains(&holder), "{error}");
        assert!(!error.contains("killed"), "{error}");
    }
}
