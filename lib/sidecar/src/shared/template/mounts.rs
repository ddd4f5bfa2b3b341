//! Gives daprd the app's volumes that `dapr.io/volume-mounts` names, such as keys and CA certificates.
//!
//! Only Secrets and `ConfigMap`s are inherited. Other volumes belong to one pod or one node, or would
//! let the controller read the app's data.

use k8s_openapi::api::core::v1::{Volume, VolumeMount};

use super::{Instance, app_volume::AppVolume};
use crate::{
    Warning,
    options::{Mount, Options},
    volumes,
};

impl Instance {
    pub(super) fn app_volumes(&self, options: &Options) -> Vec<Volume> {
        let volume = |(name, _, source): (_, _, &AppVolume)| source.clone().into_volume(name);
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
        let missing = requested.filter(|mount| !self.volumes.contains_key(&mount.volume));
        let warning = |Mount { volume, path, .. }: &Mount| {
            Warning::new(format!(
                "dapr.io/volume-mounts: {volume} is not a Secret or ConfigMap volume of the workload, \
                 so daprd lacks {path}, and exits if a Component needs it; put the files into a Secret \
                 or a ConfigMap, or set trilby.dev/mode to \"sidecar\""
            ))
        };
        missing.map(warning).collect()
    }

    /// Returns each mount with a new name for its volume, because the instance has volumes of its own.
    fn inherited<'a>(
        &'a self,
        options: &'a Options,
    ) -> impl Iterator<Item = (String, &'a Mount, &'a AppVolume)> {
        let requested = options.container.mounts.iter().enumerate();
        requested.filter_map(|(number, mount)| {
            let source = self.volumes.get(&mount.volume)?;
            Some((format!("app-{number}"), mount, source))
        })
    }
}
