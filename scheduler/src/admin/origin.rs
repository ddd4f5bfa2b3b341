//! Identifies the control plane and the pause from which a backup comes.
//!
//! Neither identity is in the job store, because both must outlast its loss and a move to another one.

use std::{
    fs,
    io::{self, ErrorKind},
    path::Path,
};

use anyhow::{Context, Result};
use trilby_scheduler_backup::{admin::pause_file, format::fingerprint};

use crate::flags::Flags;

/// The CA certificate of the Kubernetes API server, which the kubelet mounts into the pod.
const CLUSTER_CA: &str = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt";

/// Returns text that identifies this control plane, and is the same for all of its replicas.
///
/// In Kubernetes, sentry's CA is unsuitable, because it is rotated and is lost in a reinstallation.
/// The cluster's CA identifies the cluster, and reading it needs no permission.
pub(crate) fn installation(flags: &Flags) -> String {
    let read = |path: &Path| match fs::read(path) {
        Ok(pem) => Some(fingerprint(pem.trim_ascii())),
        Err(error) => {
            tracing::debug!(path = %path.display(), %error, "failed to read a CA certificate");
            None
        }
    };
    if flags.is_in_kubernetes()
        && let Some(cluster) = read(Path::new(CLUSTER_CA))
    {
        return format!("namespace {} of cluster {cluster}", Flags::namespace());
    }
    if let Some(ca) = flags.trust_anchors_file.as_deref().and_then(read) {
        return format!("the control plane with CA {ca}");
    }
    let system = rustix::system::uname();
    format!("host {}", system.nodename().to_string_lossy())
}

/// Keeps an ID next to the admin socket from the first paused start until the next normal start. In
/// Kubernetes, the chart keeps a `ConfigMap` instead.
pub(super) fn record_pause(socket: &Path, is_paused: bool) -> Result<()> {
    let path = pause_file(socket);
    let update = || -> io::Result<()> {
        match (is_paused, fs::read(&path)) {
            (_, Err(error)) if error.kind() != ErrorKind::NotFound => Err(error),
            (true, Ok(id)) if !id.is_empty() => Ok(()),
            (true, _) => fs::write(&path, format!("{:016x}", rand::random::<u64>())),
            (false, Ok(_)) => fs::remove_file(&path),
            (false, Err(_)) => Ok(()),
        }
    };
    update().with_context(|| format!("failed to update {}", path.display()))
}
