//! Whether files changed.
//!
//! Polled: a Secret volume is replaced by swapping a link several directories up, which watches
//! of a file miss. Several changes between two polls are one.

use std::{os::unix::fs::MetadataExt as _, path::PathBuf};

/// Device, inode, length and time of a file; `None` where there is none.
type Version = Option<(u64, u64, u64, i64, i64)>;

/// Whether files changed since the last poll.
#[derive(Debug)]
pub struct FileWatch(Vec<(PathBuf, Version)>);

// === impl FileWatch ===

impl FileWatch {
    /// Changes count from now on.
    pub async fn new(files: impl IntoIterator<Item = PathBuf>) -> Self {
        let mut watch = Self(files.into_iter().map(|file| (file, None)).collect());
        watch.changed().await;
        watch
    }

    /// Whether any file changed since the last call.
    pub async fn changed(&mut self) -> bool {
        let mut changed = false;
        for (file, seen) in &mut self.0 {
            let metadata = crate::monitored(tokio::fs::metadata(&*file)).await.ok();
            let version = metadata.map(|file| {
                let (seconds, nanos) = (file.mtime(), file.mtime_nsec());
                (file.dev(), file.ino(), file.size(), seconds, nanos)
            });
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
    async fn sees_what_kubelet_does_to_a_volume() {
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
