//! Gives daprd the app's volumes that `dapr.io/volume-mounts` names, such as keys and CA certificates.
//!
//! Only a Secret is inherited. Other volumes belong to one pod or one node, or would let the controller
//! read the app's data.

use k8s_openapi::api::core::v1::{SecretVolumeSource, Volume, VolumeMount};

use super::{Instance, pod::READABLE};
use crate::{
    Warning,
    options::{Mount, Options},
    volumes,
};

impl Instance {
    pub(super) fn app_volumes(&self, options: &Options) -> Vec<Volume> {
        let volume = |(name, _, source): (_, _, &SecretVolumeSource)| {
            // daprd may run as another user than in the app's pod.
            let mut source = source.clone();
            source.default_mode = Some(READABLE);
            for item in source.items.iter_mut().flatten() {
                item.mode = None;
            }
            Volume {
                name,
                secret: Some(source),
                ..Volume::default()
            }
        };
        self.inherited(options).map(volume).collect()
    }

    pub(super) fn app_mounts(&self, options: &Options) -> Vec<VolumeMount> {
        let mount = |(name, requested, _)| VolumeMount {
            name,
            ..volumes::annotated_mount(requested)
        };
        self.inherited(options).map(mount).collect()
    }

    /// Returns a warning for each requested volume that daprd does not get.
    pub(super) fn missing_volumes(&self, options: &Options) -> Vec<Warning> {
        let requested = options.container.mounts.iter();
        let missing = requested.filter(|mount| !self.secret_volumes.contains_key(&mount.volume));
        let warning = |Mount { volume, path, .. }: &Mount| {
            Warning::new(format!(
                "dapr.io/volume-mounts: {volume} is not a Secret volume of the workload, so daprd lacks \
                 {path}, and exits if a Component needs it; put the files into a Secret, or set \
                 trilby.dev/mode to \"sidecar\""
            ))
        };
        missing.map(warning).collect()
    }

    /// Returns each mount with a new name for its volume, because the instance has volumes of its own.
    fn inherited<'a>(
        &'a self,
        options: &'a Options,
    ) -> impl Iterator<Item = (String, &'a Mount, &'a SecretVolumeSource)> {
        let requested = options.container.mounts.iter().enumerate();
        requested.filter_map(|(number, mount)| {
            let source = self.secret_volumes.get(&mount.volume)?;
            Some((format!("app-{number}"), mount, source))
        })
    }
}
