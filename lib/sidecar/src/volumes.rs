//! Builds the volumes and volume mounts that injection adds to a pod. Each volume name is added
//! only once.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{
    EmptyDirVolumeSource, KeyToPath, ProjectedVolumeSource, SecretVolumeSource,
    ServiceAccountTokenProjection, Volume, VolumeMount, VolumeProjection,
};

use crate::{options::Mount, pod::AdmissionPod};

/// Name of the volume for daprd's Unix domain sockets.
pub(crate) const SOCKET: &str = "dapr-unix-domain-socket";
pub(crate) const SOCKET_PATH: &str = "/var/run/dapr-sockets";
/// Name of the volume for the service account token that daprd sends to sentry.
const TOKEN: &str = "dapr-identity-token";
const TOKEN_PATH: &str = "/var/run/secrets/dapr.io/sentrytoken";
const TOKEN_SECONDS: i64 = 7200;
/// File mode of the token: writable by the owner and readable by all users.
const TOKEN_MODE: i32 = 0o644;
/// File mode of Secret volumes. The files are world-readable, because the user ID that a container
/// image runs as is not known in advance.
pub(crate) const READABLE: i32 = 0o444;
/// Name of the volume for the sockets of pluggable components.
pub(crate) const COMPONENTS: &str = "dapr-components-unix-domain-socket";

/// The names of a pod's volumes, including those that the patch adds.
#[derive(Debug)]
pub(crate) struct Volumes {
    names: BTreeSet<String>,
}

// === impl Volumes ===

impl Volumes {
    pub(crate) fn of(pod: &AdmissionPod) -> Self {
        Self {
            names: pod
                .spec
                .volumes
                .iter()
                .map(|volume| volume.name.clone())
                .collect(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    /// Reserves the volume's name and returns the volume. Returns `None` if a volume with that name
    /// already exists. The existing volume is then assumed to be suitable.
    pub(crate) fn claim(&mut self, volume: Volume) -> Option<Volume> {
        self.names.insert(volume.name.clone()).then_some(volume)
    }
}

pub(crate) fn socket() -> Volume {
    let memory = EmptyDirVolumeSource {
        medium: Some("Memory".into()),
        size_limit: None,
    };
    Volume {
        name: SOCKET.into(),
        empty_dir: Some(memory),
        ..Volume::default()
    }
}

/// Returns a volume with these keys of a Secret.
pub(crate) fn secret(volume: &str, secret: &str, keys: &[&str]) -> Volume {
    let item = |key: &&str| KeyToPath {
        key: (*key).into(),
        path: (*key).into(),
        mode: None,
    };
    Volume {
        name: volume.into(),
        secret: Some(SecretVolumeSource {
            secret_name: Some(secret.into()),
            default_mode: Some(READABLE),
            items: Some(keys.iter().map(item).collect()),
            optional: None,
        }),
        ..Volume::default()
    }
}

pub(crate) fn empty(name: &str) -> Volume {
    let empty_dir = Some(EmptyDirVolumeSource::default());
    Volume {
        name: name.into(),
        empty_dir,
        ..Volume::default()
    }
}

pub(crate) fn token(audience: String) -> Volume {
    let token = ServiceAccountTokenProjection {
        audience: Some(audience),
        expiration_seconds: Some(TOKEN_SECONDS),
        path: "token".into(),
    };
    let source = VolumeProjection {
        service_account_token: Some(token),
        ..VolumeProjection::default()
    };
    let projected = ProjectedVolumeSource {
        default_mode: Some(TOKEN_MODE),
        sources: Some(vec![source]),
    };
    Volume {
        name: TOKEN.into(),
        projected: Some(projected),
        ..Volume::default()
    }
}

pub(crate) fn token_mount() -> VolumeMount {
    VolumeMount {
        read_only: Some(true),
        ..mount(TOKEN, TOKEN_PATH)
    }
}

pub(crate) fn mount(volume: &str, path: &str) -> VolumeMount {
    VolumeMount {
        name: volume.into(),
        mount_path: path.into(),
        ..VolumeMount::default()
    }
}

pub(crate) fn annotated_mount(requested: &Mount) -> VolumeMount {
    let read_only = requested.read_only.then_some(true);
    VolumeMount {
        read_only,
        ..mount(&requested.volume, &requested.path)
    }
}
