//! Where etcd's data is, as Dapr has it.

use std::{
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

use crate::flags::Flags;

/// Says that the data is of Dapr 1.15 or later. Older data can't be used, and has no such file.
const MARKER: &str = "dapr-scheduler-existing-cluster";
/// The version of what is stored.
const LAYOUT: &str = "dapr-0.1";
/// Beside it, the directory of `--etcd-in-process`.
pub(crate) const STORE: &str = "store";

/// The directory of this replica's data; the chart has a volume for each.
pub(crate) fn path(flags: &Flags) -> PathBuf {
    let root = &flags.etcd.etcd_data_dir;
    if flags.is_in_kubernetes() {
        return root.join(LAYOUT);
    }
    let replica = format!("{}-{}", Flags::namespace(), flags.id);
    root.join(replica).join(LAYOUT)
}

/// Creates the directory, and drops what an older release left there.
///
/// # Errors
/// If the disk can't be written.
pub(super) fn prepare(root: &Path, data: &Path) -> io::Result<()> {
    let marker = root.join(MARKER);
    let is_current = marker.try_exists()?;
    if !is_current && data.try_exists()? {
        tracing::warn!(path = %data.display(), "deleting the data of a release before 1.15");
        fs::remove_dir_all(data)?;
    }
    DirBuilder::new().recursive(true).mode(0o700).create(data)?;
    if !is_current {
        File::create(marker)?;
    }
    Ok(())
}

/// Returns the size of the copy that etcd writes while it defragments, or 0 if there is none.
///
/// The copy is `member/snap/db.tmp.*` (`defrag` in `server/mvcc/backend/backend.go`).
pub(super) fn defragmented_bytes(data: &Path) -> u64 {
    let files = fs::read_dir(data.join("member/snap")).into_iter().flatten();
    let is_copy = |file: &fs::DirEntry| file.file_name().as_encoded_bytes().starts_with(b"db.tmp");
    let copies = files.flatten().filter(is_copy);
    copies
        .flat_map(|file| file.metadata())
        .map(|file| file.len())
        .sum()
}

/// Puts the data of a member aside that is in no cluster: it is of no use to etcd any more.
///
/// # Errors
/// If the disk can't be written.
pub(super) fn set_aside(data: &Path) -> io::Result<()> {
    let aside = data.with_file_name(format!("{LAYOUT}-removed"));
    if aside.try_exists()? {
        fs::remove_dir_all(&aside)?;
    }
    fs::rename(data, aside)?;
    unmark_new(data)
}

/// Remembers that the data is of a new cluster, one that has never had a quorum, with these members.
///
/// # Errors
/// If the disk can't be written.
pub(super) fn mark_new(data: &Path, members: &str) -> io::Result<()> {
    fs::write(new_mark(data), members)
}

/// Whether the data is of a new cluster with other members. etcd derives the cluster's ID from them, so after a
/// mistake in that list it would never talk to the others.
pub(super) fn is_of_other_members(data: &Path, members: &str) -> bool {
    let marked = fs::read_to_string(new_mark(data)).unwrap_or_default();
    !marked.is_empty() && marked != members
}

/// The cluster has had a quorum.
///
/// # Errors
/// If the disk can't be written.
pub(super) fn unmark_new(data: &Path) -> io::Result<()> {
    let removed = fs::remove_file(new_mark(data));
    removed.or_else(|error| match error.kind() {
        io::ErrorKind::NotFound => Ok(()),
        _ => Err(error),
    })
}

fn new_mark(data: &Path) -> PathBuf {
    data.with_file_name(format!("{LAYOUT}-new"))
}

/// Whether nothing was ever decided here: there is no data, or its cluster has never had a quorum.
///
/// # Errors
/// If the disk can't be read.
pub(crate) fn is_new(data: &Path) -> io::Result<bool> {
    Ok(is_empty(data)? || new_mark(data).try_exists()?)
}

/// Whether there is no data; etcd keeps its log from its first moment on.
///
/// # Errors
/// If the disk can't be read.
pub(super) fn is_empty(data: &Path) -> io::Result<bool> {
    Ok(!data.join("member/wal").try_exists()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_is_new_until_its_cluster_has_had_a_quorum() {
        let root = tempfile::tempdir().unwrap();
        let data = root.path().join(LAYOUT);
        prepare(root.path(), &data).unwrap();
        assert!(is_new(&data).unwrap());
        mark_new(&data, "a,b,x").unwrap();
        assert!(is_of_other_members(&data, "a,b,c") && !is_of_other_members(&data, "a,b,x"));
        fs::create_dir_all(data.join("member/wal")).unwrap();
        assert!(is_new(&data).unwrap());
        for _ in 0..2 {
            unmark_new(&data).unwrap();
            assert!(!is_new(&data).unwrap() && !is_of_other_members(&data, "a,b,c"));
        }
    }

    #[test]
    fn only_data_of_older_releases_is_dropped() {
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
