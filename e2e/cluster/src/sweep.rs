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
/// That field has no symbolic links, and it has an octal escape for each space.
fn mount_points(table: &str, folders: &[&Path]) -> Vec<PathBuf> {
    let resolve = |folder: &&Path| folder.canonicalize().unwrap_or_else(|_| folder.into());
    let folders: Vec<PathBuf> = folders.iter().map(resolve).collect();
    let points = table
        .lines()
        .filter_map(|line| line.split(' ').nth(4))
        .map(|point| PathBuf::from(point.replace(r"\040", " ")));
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

    #[test]
    fn finds_mounts_behind_a_symbolic_link_and_with_spaces() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap();
        let link = root.join("link");
        fs::create_dir(root.join("my cache")).unwrap();
        std::os::unix::fs::symlink("my cache", &link).unwrap();
        let table = format!(r"2 1 0:2 / {}/my\040cache/a rw - tmpfs x", root.display());
        assert_eq!(mount_points(&table, &[&link]), [root.join("my cache/a")]);
    }
}
