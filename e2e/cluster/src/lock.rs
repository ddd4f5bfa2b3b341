//! The machine has one cluster, whichever checkout a command is run in.

use crate::needs;
use crate::paths::RUN;
use anyhow::{Context, Result, bail};
use std::fs::{self, File, TryLockError};
use std::io::Write;

/// A file lock, released when it is dropped or the process ends, however that ends.
#[derive(Debug)]
#[must_use = "it is released when dropped"]
pub struct Lock {
    _file: File,
}

// === impl Lock ===

impl Lock {
    /// For a whole command that uses the cluster: a second would delete its pods, or end the cluster under it.
    ///
    /// # Errors
    /// Without root, and while another command has it, which is named.
    pub fn command() -> Result<Self> {
        needs::root()?;
        Self::at(&format!("{RUN}.command.lock"))
    }

    /// For starting or ending the cluster, which tests do while their command has [`Lock::command`].
    pub(crate) fn start_or_end() -> Result<Self> {
        needs::root()?;
        Self::at(&format!("{RUN}.lock"))
    }

    fn at(path: &str) -> Result<Self> {
        let opened = File::options().create(true).append(true).open(path);
        let mut file = opened.with_context(|| format!("open {path}"))?;
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => bail!(
                "the local cluster is in use by {}; nothing was changed. Wait for that command, or end it",
                fs::read_to_string(path)?
            ),
            locked => locked.with_context(|| format!("lock {path}"))?,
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
    fn a_second_command_is_told_who_has_the_lock() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap();
        std::fs::write(path, "a command that was killed").unwrap();
        let _first = Lock::at(path).unwrap();
        let refusal = Lock::at(path).unwrap_err().to_string();
        let holder = format!("(pid {});", std::process::id());
        assert!(refusal.contains(&holder), "{refusal}");
        assert!(!refusal.contains("killed"), "{refusal}");
    }
}
