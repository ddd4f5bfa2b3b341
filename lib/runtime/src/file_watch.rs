//! Detects changes to files by polling.
//!
//! The kubelet updates a Secret volume by swapping a symlink several directories up. A watch on the
//! file itself would miss that update. Multiple changes between two polls are reported as one
//! change.

use std::{path::PathBuf, time::SystemTime};

use crate::os::file_id;

/// A file's ID, size and modification time, or `None` if the file is missing.
type Version = Option<((u64, u64), u64, Option<SystemTime>)>;

/// Detects whether any of a set of files changed since the last poll.
#[derive(Debug)]
pub struct FileWatch(Vec<(PathBuf, Version)>);

// === impl FileWatch ===

impl FileWatch {
    /// Starts watching `files`, with their current state as the baseline.
    pub async fn new(files: impl IntoIterator<Item = PathBuf>) -> Self {
        let mut watch = Self(files.into_iter().map(|file| (file, None)).collect());
        watch.changed().await;
        watch
    }

    /// Returns true if any file changed since the last call.
    pub async fn changed(&mut self) -> bool {
        let mut changed = false;
        for (file, seen) in &mut self.0 {
            let metadata = crate::monitored(tokio::fs::metadata(&*file)).await;
            if let Err(error) = &metadata
                && seen.is_some()
            {
                tracing::debug!(file = %file.display(), %error, "failed to check a watched file");
            }
            let version = metadata
                .ok()
                .map(|file| (file_id(&file), file.len(), file.modified().ok()));
            changed |= std::mem::replace(seen, version) != version;
        }
        changed
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[tokio::test]
    async fn detects_kubelet_symlink_swap() {
        let volume = tempfile::tempdir().unwrap();
        let path = |name: &str| volume.path().join(name);
        for (name, text) in [("1", "old"), ("2", "new")] {
            std::fs::create_dir(path(name)).unwrap();
            std::fs::write(path(name).join("ca.crt"), text).unwrap();
        }
        symlink("1", path("..data")).unwrap();
        symlink("..data/ca.crt", path("ca.crt")).unwrap();
        let mut watch = FileWatch::new([path("ca.crt"), path("missing")]).await;
        assert!(!watch.changed().await);
        symlink("2", path("..next")).unwrap();
        std::fs::rename(path("..next"), path("..data")).unwrap();
        assert!(watch.changed().await && !watch.changed().await);
    }
}
