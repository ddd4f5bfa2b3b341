//! The kinds of the app's volumes that an instance can inherit.

use k8s_openapi::api::core::v1::{ConfigMapVolumeSource, SecretVolumeSource, Volume};
use serde::Deserialize;
use serde_json::Value;

use crate::volumes;

/// A volume of the app's pods that has the same content in the pods of an instance.
#[derive(Clone, Debug, PartialEq)]
pub enum AppVolume {
    /// A volume that holds a Secret.
    Secret(SecretVolumeSource),
    /// A volume that holds a `ConfigMap`.
    ConfigMap(ConfigMapVolumeSource),
}

impl AppVolume {
    /// Parses an entry of a pod's `volumes`. Returns `None` if an instance cannot mount the volume.
    pub fn read(volume: &Value) -> Option<Self> {
        let secret = Deserialize::deserialize(&volume["secret"]).map(Self::Secret);
        let config_map = || Deserialize::deserialize(&volume["configMap"]).map(Self::ConfigMap);
        secret.or_else(|_| config_map()).ok()
    }

    /// Makes all files readable, because daprd may run as another user than in the app's pod. No file is
    /// executable.
    pub(super) fn into_volume(mut self, name: String) -> Volume {
        let (mode, items) = match &mut self {
            Self::Secret(source) => (&mut source.default_mode, &mut source.items),
            Self::ConfigMap(source) => (&mut source.default_mode, &mut source.items),
        };
        *mode = Some(volumes::READABLE);
        for item in items.iter_mut().flatten() {
            item.mode = None;
        }
        let (secret, config_map) = match self {
            Self::Secret(source) => (Some(source), None),
            Self::ConfigMap(source) => (None, Some(source)),
        };
        Volume {
            name,
            secret,
            config_map,
            ..Volume::default()
        }
    }
}
