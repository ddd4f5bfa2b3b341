//! Manages etcd's data directory, using the same layout as Dapr.

use std::{
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

use crate::store::etcd::flags::Settings;

/// Marker file that identifies data from Dapr 1.15 or later. Older data has no marker and cannot be
/// used.
const MARKER: &str = "dapr-scheduler-existing-cluster";
/// Name of etcd's data directory. The name includes the version of the storage layout.
const LAYOUT: &str = "dapr-0.1";
/// Name of the directory for `--etcd-in-process`. This directory is a sibling of etcd's data
/// directory.
pub(crate) const STORE: &str = "store";
/// Suffix of the directory that keeps the data of a removed member.
const REMOVED: &str = "removed";
/// Suffix of the directory that keeps the data from before a recovery.
const ORIGINAL: &str = "before-recovery";
/// Suffix of the copy of the data on which a recovery works.
const COPY: &str = "recovering";

/// Returns the data directory of this replica's etcd. In Kubernetes, the chart gives each replica
/// its own volume, so the path does not include the replica's ID.
pub(crate) fn path(settings: &Settings) -> PathBuf {
    let root = &settings.flags.etcd_data_dir;
    if settings.is_in_kubernetes {
        return root.join(LAYOUT);
    }
    let replica = format!("{}-{}", settings.namespace, settings.id);
    root.join(replica).join(LAYOUT)
}

/// Creates the data directory, and deletes any data from a Dapr release before 1.15.
///
/// # Errors
/// Returns an error if the directory or the marker file cannot be written.
pub(crate) fn prepare(root: &Path, data: &Path) -> io::Result<()> {
    let marker = root.join(MARKER);
    let is_current = marker.try_exists()?;
    if !is_current && data.try_exists()? {
        tracing::warn!(path = %data.display(), "deleting incompatible data from a Dapr release before 1.15");
        fs::remove_dir_all(data)?;
    }
    DirBuilder::new().recursive(true).mode(0o700).create(data)?;
    if !is_current {
        File::create(marker)?;
    }
    Ok(())
}

/// Returns the size of the temporary database copy, in bytes, or 0 if there is no copy. etcd writes
/// this copy while it defragments.
///
/// The copy is `member/snap/db.tmp.*` (`defrag` in `server/mvcc/backend/backend.go`).
pub(crate) fn defragmented_bytes(data: &Path) -> u64 {
    let files = fs::read_dir(data.join("member/snap")).into_iter().flatten();
    let is_copy = |file: &fs::DirEntry| file.file_name().as_encoded_bytes().starts_with(b"db.tmp");
    let copies = files.flatten().filter(is_copy);
    copies
        .flat_map(|file| file.metadata())
        .map(|file| file.len())
        .sum()
}

/// Renames the data directory of an etcd member that no longer belongs to a cluster. etcd cannot
/// use that data again. If a renamed directory from an earlier call exists, it is deleted first.
///
/// # Errors
/// Returns an error if the directory cannot be renamed or old files cannot be removed.
pub(crate) fn set_aside(data: &Path) -> io::Result<()> {
    replace(&sibling(data, REMOVED), data)?;
    unmark_new(data)
}

/// Returns the total size of the old data that is kept next to the data directory, in bytes.
pub(super) fn set_aside_bytes(data: &Path) -> u64 {
    let kept = [REMOVED, ORIGINAL].map(|suffix| size(&sibling(data, suffix), |_| false));
    kept.into_iter().flatten().sum()
}

/// Returns true for the file that etcd allocates in advance for its next log. etcd does not need
/// that file when it starts.
pub(super) fn is_preallocated(file: &Path) -> bool {
    file.extension() == Some("tmp".as_ref())
}

/// Returns the total size of the files in a directory and its subdirectories, in bytes. Omits the
/// files for which `is_omitted` returns true.
pub(super) fn size(directory: &Path, is_omitted: fn(&Path) -> bool) -> io::Result<u64> {
    let sizes = fs::read_dir(directory)?.map(|entry| {
        let entry = entry?;
        if is_omitted(&entry.path()) {
            return Ok(0);
        }
        let metadata = entry.metadata()?;
        if metadata.is_dir() {
            return size(&entry.path(), is_omitted);
        }
        Ok(metadata.len())
    });
    sizes.sum()
}

/// Returns the directory in which a recovery works on a copy of the data.
pub(super) fn recovery_copy(data: &Path) -> PathBuf {
    sibling(data, COPY)
}

/// Makes the [`recovery_copy`] the data directory, and keeps the original data next to it. Returns
/// the new path of the original.
///
/// # Errors
/// Returns an error if a directory cannot be renamed.
pub(super) fn adopt_recovery_copy(data: &Path) -> io::Result<PathBuf> {
    let original = sibling(data, ORIGINAL);
    replace(&original, data)?;
    replace(data, &recovery_copy(data))?;
    Ok(original)
}

/// Cleans up after a recovery that failed or was interrupted. The copy is complete if the original
/// was already renamed, and is deleted otherwise.
///
/// # Errors
/// Returns an error if the copy cannot be renamed or deleted.
pub(crate) fn settle_recovery(data: &Path) -> io::Result<()> {
    let copy = recovery_copy(data);
    if !copy.try_exists()? {
        Ok(())
    } else if data.try_exists()? {
        fs::remove_dir_all(copy)
    } else {
        replace(data, &copy)
    }
}

/// Renames the directory `source` to `target` durably. Deletes an existing `target` first.
fn replace(target: &Path, source: &Path) -> io::Result<()> {
    if target.try_exists()? {
        fs::remove_dir_all(target)?;
    }
    fs::rename(source, target)?;
    File::open(target.parent().ok_or(io::ErrorKind::InvalidInput)?)?.sync_all()
}

fn sibling(data: &Path, suffix: &str) -> PathBuf {
    data.with_file_name(format!("{LAYOUT}-{suffix}"))
}

/// Records that the data belongs to a new cluster with these members. A cluster is new until it has
/// its first quorum.
///
/// # Errors
/// Returns an error if the marker file cannot be written.
pub(crate) fn mark_new(data: &Path, members: &str) -> io::Result<()> {
    fs::write(new_mark(data), members)
}

/// Returns true if the data belongs to a new cluster whose member list differs from `members`. etcd
/// derives the cluster ID from the member list. A member that started with a wrong list has a wrong
/// cluster ID, and can never connect to the others.
pub(crate) fn has_different_members(data: &Path, members: &str) -> bool {
    let marked = fs::read_to_string(new_mark(data)).unwrap_or_default();
    !marked.is_empty() && marked != members
}

/// Records that the cluster has had a quorum and is no longer new.
///
/// # Errors
/// Returns an error if the marker file cannot be removed.
pub(crate) fn unmark_new(data: &Path) -> io::Result<()> {
    let removed = fs::remove_file(new_mark(data));
    removed.or_else(|error| match error.kind() {
        io::ErrorKind::NotFound => Ok(()),
        _ => Err(error),
    })
}

fn new_mark(data: &Path) -> PathBuf {
    sibling(data, "new")
}

/// Returns true if nothing was ever committed to this data directory. Either the directory has no
/// data, or its etcd cluster has never had a quorum.
///
/// # Errors
/// Returns an error if the directory cannot be read.
pub(crate) fn is_new(data: &Path) -> io::Result<bool> {
    // The data directory is briefly missing at the end of a recovery.
    if recovery_copy(data).try_exists()? || last_quorum(data).try_exists()? {
        return Ok(false);
    }
    Ok(is_empty(data)? || new_mark(data).try_exists()?)
}

/// Returns the file that records when the member last had a quorum. The file is inside the data
/// directory, so that it is moved, copied and deleted together with the data.
pub(super) fn last_quorum(data: &Path) -> PathBuf {
    data.join("member/last-quorum")
}

/// Fails if a member that has had a quorum has lost its write-ahead log. etcd would begin a new log
/// next to the old database, and would ignore all writes until that log has reached the old length.
pub(crate) fn check_log(data: &Path) -> io::Result<()> {
    let mut files = fs::read_dir(data.join("member/wal")).into_iter().flatten();
    let is_log = |file: fs::DirEntry| file.path().extension() == Some("wal".as_ref());
    if !last_quorum(data).try_exists()? || files.any(|file| file.is_ok_and(is_log)) {
        return Ok(());
    }
    Err(io::Error::other(
        "the volume has lost etcd's write-ahead log; run `trilby scheduler recover --dry-run` to \
         see the remedy",
    ))
}

/// Returns true if the directory has no etcd data. etcd creates its write-ahead log as soon as it
/// first starts.
///
/// # Errors
/// Returns an error if the directory cannot be read.
pub(crate) fn is_empty(data: &Path) -> io::Result<bool> {
    Ok(!data.join("member/wal").try_exists()?)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[test]
    fn data_is_new_until_its_cluster_has_had_a_quorum() {
        let root = tempfile::tempdir().unwrap();
        let data = root.path().join(LAYOUT);
        prepare(root.path(), &data).unwrap();
        assert!(is_new(&data).unwrap());
        mark_new(&data, "a,b,x").unwrap();
        assert!(has_different_members(&data, "a,b,c") && !has_different_members(&data, "a,b,x"));
        fs::create_dir_all(data.join("member/wal")).unwrap();
        assert!(is_new(&data).unwrap());
        for _ in 0..2 {
            unmark_new(&data).unwrap();
            assert!(!is_new(&data).unwrap() && !has_different_members(&data, "a,b,c"));
        }
    }

    #[rstest]
    #[case::while_copying(false, "original")]
    #[case::between_the_renames(true, "copy")]
    fn an_interrupted_recovery_leaves_one_complete_directory(
        #[case] is_renamed: bool,
        #[case] expected: &str,
    ) {
        let root = tempfile::tempdir().unwrap();
        let data = root.path().join(LAYOUT);
        let original = if is_renamed {
            sibling(&data, ORIGINAL)
        } else {
            data.clone()
        };
        for (directory, text) in [(&original, "original"), (&recovery_copy(&data), "copy")] {
            fs::create_dir_all(directory.join("member/wal")).unwrap();
            fs::write(directory.join("file"), text).unwrap();
        }
        assert!(!is_new(&data).unwrap());

        settle_recovery(&data).unwrap();
        let text = |directory: &Path| fs::read_to_string(directory.join("file")).unwrap();
        assert_eq!(text(&data), expected);
        assert_eq!(text(&original), "original");
        assert!(!recovery_copy(&data).exists());
    }

    #[test]
    fn deletes_only_data_from_older_releases() {
        let root = tempfile::tempdir().unwrap();
        let data = root.path().join("default-a").join(LAYOUT);
        let file = data.join("member");
        fs::create_dir_all(&data).unwrap();
        fs::write(&file, "old").unwrap();
        prepare(root.path(), &data).unwrap();
        assert!(!file.exists() && data.is_dir());
        fs::write(&file, "new").unwrap();
        prepare(root.path(), &data).unwrap();
        assert!(file.exists());
    }
}
