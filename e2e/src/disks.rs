//! Disks for those who claim them, which nobody else makes in the local cluster.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::Path,
};

use anyhow::{Context, Result};
use serde_json::json;

use crate::Kube;

/// For three replicas of the scheduler, and three of Dapr's placement.
const DISKS: usize = 6;
/// In the checkout. Each disk is a folder in it, named as its `PersistentVolume`.
const FOLDER: &str = ".cache/cluster/disks";

/// Makes those that are missing, and empties those whose claim is gone. A control plane with a revision has
/// its own, of the storage class of that name.
///
/// # Errors
/// If the API server refuses, or this machine's disk.
pub fn provide(kube: &Kube, workspace: &Path) -> Result<()> {
    let volumes = kube.json(&["get", "persistentvolumes"])?;
    let volumes = volumes["items"].as_array().cloned().unwrap_or_default();
    let (class, mut missing) = (kube.revision(), Vec::new());
    for number in 0..DISKS {
        let name = &*format!("{}-{number}", class.unwrap_or("disk"));
        let volume = volumes
            .iter()
            .find(|volume| volume["metadata"]["name"] == name);
        let phase = volume.and_then(|volume| volume["status"]["phase"].as_str());
        if matches!(phase, Some("Available" | "Bound")) {
            continue;
        }
        if volume.is_some() {
            kube.run(&["delete", "persistentvolume", name])?;
        }
        let folder = workspace.join(FOLDER).join(name);
        make_empty(&folder).with_context(|| format!("empty {}", folder.display()))?;
        missing.push(volume_at(name, class, &folder));
    }
    if !missing.is_empty() {
        kube.apply(&missing.join("\n"))?;
    }
    Ok(())
}

/// Removes those whose name begins so, with their data, also if an earlier cluster left them. No pod may
/// use them.
///
/// # Errors
/// If the API server refuses, or this machine's disk.
pub fn remove(kube: &Kube, workspace: &Path, prefix: &str) -> Result<()> {
    let folder = workspace.join(FOLDER);
    let disks = fs::read_dir(&folder).into_iter().flatten().flatten();
    let names = disks.filter_map(|disk| disk.file_name().into_string().ok());
    let names: Vec<_> = names.filter(|name| name.starts_with(prefix)).collect();
    if names.is_empty() {
        return Ok(());
    }
    let mut words = vec!["delete", "pv", "--ignore-not-found", "--wait=false"];
    words.extend(names.iter().map(String::as_str));
    kube.run(&words)?;
    for disk in names.iter().map(|name| folder.join(name)) {
        fs::remove_dir_all(&disk).with_context(|| format!("remove {}", disk.display()))?;
    }
    Ok(())
}

fn make_empty(folder: &Path) -> Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder)?;
    // Who writes is not root, and this kind of disk knows no groups.
    Ok(fs::set_permissions(folder, Permissions::from_mode(0o777))?)
}

fn volume_at(name: &str, class: Option<&str>, folder: &Path) -> String {
    let volume = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": name},
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": class,
            "capacity": {"storage": "16Gi"},
            "hostPath": {"path": folder},
        },
    });
    volume.to_string()
}
