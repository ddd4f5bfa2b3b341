use crate::paths::RUN;
use rustix::mount::{UnmountFlags, unmount};
use std::fs;
use std::path::{Path, PathBuf};

/// Unmounts everything at or under these directories, in reverse mount order.
pub(crate) fn unmount_below(folders: &[&Path]) {
    let table = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    for point in mount_points(&table, folders).iter().rev() {
        // Unmount lazily: an exiting process may still use the mount, and the path is not used
        // again.
        unmount(point, UnmountFlags::DETACH).ok();
    }
}

/// Returns the mount points under `folders`, from field 5 of each mountinfo line (proc(5)).
fn mount_points(table: &str, folders: &[&Path]) -> Vec<PathBuf> {
    let points = table
        .lines()
        .filter_map(|line| line.split(' ').nth(4))
        .map(PathBuf::from);
    points
        .filter(|point| folders.iter().any(|folder| point.starts_with(folder)))
        .collect()
}

/// Removes the files that kubelets and CNI plugins leave in system directories.
pub(crate) fn remove_traces() {
    // A CNI result contains the path of the pod's network namespace, which is under `RUN`.
    remove_files("/var/lib/cni/results", |file| {
        fs::read_to_string(file).is_ok_and(|result| result.contains(RUN))
    });
    remove_files("/var/log/containers", |file| {
        fs::read_link(file).is_ok_and(|log| log.to_string_lossy().contains("/.cache/cluster/"))
    });
    fs::remove_dir_all(RUN).ok();
}

fn remove_files(folder: &str, matches: impl Fn(&Path) -> bool) {
    let files = fs::read_dir(folder)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    files
        .filter(|file| matches(file))
        .for_each(|file| drop(fs::remove_file(file)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_only_mounts_under_given_folders() {
        let table = "1 0 0:1 / / rw - ext4 x rw\n\
                     2 1 0:2 / /run/trilby-cluster/a rw - tmpfs x rw\n\
                     3 1 0:3 / /run/trilby-cluster-other rw - tmpfs x rw\n";
        let found = mount_points(table, &[Path::new("/run/trilby-cluster")]);
        assert_eq!(found, [PathBuf::from("/run/trilby-cluster/a")]);
    }
}
