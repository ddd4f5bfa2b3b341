//! Creates `PersistentVolume`s for the local cluster, which has no dynamic provisioner.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::Path,
};

use anyhow::{Context, Result};
use serde_json::json;

use crate::Kube;

/// Number of volumes: three for the scheduler's replicas and three for Dapr's placement.
const VOLUME_COUNT: usize = 6;
/// Location of the volumes, relative to the workspace. Each volume is a subfolder with the name of
/// its `PersistentVolume`.
const FOLDER: &str = ".cache/cluster/disks";

/// Creates the missing volumes. If a volume's claim was deleted, replaces that volume with an empty
/// one. Each control plane revision gets its own volumes, in a storage class that has the
/// revision's name.
///
/// # Errors
/// Fails if the API server rejects a request or a volume's folder cannot be created.
pub fn provision(kube: &Kube, workspace: &Path) -> Result<()> {
    let volumes = kube.json(&["get", "persistentvolumes"])?;
    let volumes = volumes["items"].as_array().cloned().unwrap_or_default();
    let class = kube.revision();
    let mut missing = Vec::new();
    for number in 0..VOLUME_COUNT {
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
        make_empty(&folder).with_context(|| format!("failed to empty {}", folder.display()))?;
        missing.push(volume_at(name, class, &folder));
    }
    if !missing.is_empty() {
        kube.apply(&missing.join("\n"))?;
    }
    Ok(())
}

/// Deletes the volumes whose names start with `prefix`. Also deletes their data, including data
/// from an earlier cluster. The volumes must not be in use by any pod.
///
/// # Errors
/// Fails if the API server rejects the deletion or a volume's folder cannot be removed.
pub fn remove(kube: &Kube, workspace: &Path, prefix: &str) -> Result<()> {
    let folder = workspace.join(FOLDER);
    let disks = fs::read_dir(&folder).into_iter().flatten().flatten();
    let names = disks.filter_map(|disk| disk.file_name().into_string().ok());
    let names: Vec<_> = names.filter(|name| name.starts_with(prefix)).collect();
    if names.is_empty() {
        return Ok(());
    }
    let mut args = vec!["delete", "pv", "--ignore-not-found", "--wait=false"];
    args.extend(names.iter().map(String::as_str));
    kube.run(&args)?;
    for disk in names.iter().map(|name| folder.join(name)) {
        fs::remove_dir_all(&disk)
            .with_context(|| format!("failed to remove {}", disk.display()))?;
    }
    Ok(())
}

fn make_empty(folder: &Path) -> Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder)?;
    // Pods run as non-root users, and `hostPath` volumes do not support `fsGroup`.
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
