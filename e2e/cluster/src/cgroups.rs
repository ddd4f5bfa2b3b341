use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use trilby_packaging::files::write;

const ROOT: &str = "/sys/fs/cgroup";
/// Parent cgroup of all nodes. Cleanup only removes this subtree, so other cgroups are never
/// affected.
const PARENT: &str = "trilby";
/// CPU weights for cgroup v1 and v2, set to ten times the default. With the default weight, all
/// pods combined would get only as much CPU as one process outside the cluster.
const CPU_WEIGHTS: [(&str, &str); 2] = [("cpu.shares", "10240"), ("cpu.weight", "1000")];

/// Returns a node's cgroup path, as used in its kubelet configuration.
pub(crate) fn name(node: &str) -> String {
    format!("/{PARENT}/{node}")
}

/// Creates a node's cgroup in every hierarchy.
pub(crate) fn create(node: &str) -> Result<()> {
    for hierarchy in hierarchies() {
        let folder = hierarchy.join(PARENT).join(node);
        fs::create_dir_all(&folder)
            .with_context(|| format!("failed to create {}", folder.display()))?;
        inherit(&hierarchy, &hierarchy.join(PARENT))?;
        inherit(&hierarchy.join(PARENT), &folder)?;
        for (file, weight) in CPU_WEIGHTS {
            let file = hierarchy.join(PARENT).join(file);
            if file.exists() {
                write(&file, weight)?;
            }
        }
    }
    Ok(())
}

/// Copies the cpuset and the controllers from `parent` to `child`. In cgroup v1, a new cpuset is
/// empty and accepts no processes. In cgroup v2, a new cgroup has no controllers.
fn inherit(parent: &Path, child: &Path) -> Result<()> {
    for file in ["cpuset.cpus", "cpuset.mems"] {
        if let Ok(value) = fs::read(parent.join(file)).as_deref()
            && child.join("cgroup.clone_children").exists()
        {
            write(&child.join(file), value)?;
        }
    }
    if let Ok(controllers) = fs::read_to_string(parent.join("cgroup.controllers")) {
        for controller in controllers.split_whitespace() {
            // Some controllers cannot be delegated. The kubelet reports an error if it needs one.
            fs::write(
                parent.join("cgroup.subtree_control"),
                format!("+{controller}"),
            )
            .ok();
        }
    }
    Ok(())
}

/// Removes the cgroups of all nodes, except those that still contain a process.
pub(crate) fn remove() {
    for hierarchy in hierarchies() {
        remove_tree(&hierarchy.join(PARENT));
    }
}

fn remove_tree(folder: &Path) {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let is_folder = |path: &PathBuf| path.is_dir() && !path.is_symlink();
    entries
        .map(|entry| entry.path())
        .filter(is_folder)
        .for_each(|child| remove_tree(&child));
    fs::remove_dir(folder).ok();
}

/// Returns the mounted cgroup hierarchies. In cgroup v2, the root directory is the only hierarchy.
/// In cgroup v1, the hierarchies are below the root directory.
fn hierarchies() -> Vec<PathBuf> {
    let root = Path::new(ROOT);
    let is_hierarchy = |path: &PathBuf| path.join("cgroup.procs").exists();
    if is_hierarchy(&root.to_owned()) {
        return vec![root.to_owned()];
    }
    let entries = fs::read_dir(root).into_iter().flatten().flatten();
    entries
        .map(|entry| entry.path())
        .filter(|path| !path.is_symlink() && is_hierarchy(path))
        .collect()
}
