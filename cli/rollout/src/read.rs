//! Reads the `SidecarRollout` of a control plane.

use anyhow::{Context, Result};
use kube::Api;
use trilby_crds::sidecar_rollout::{NAME, SidecarRollout};
use trilby_k8s::is_missing;

use crate::flags::Flags;

/// Returns the rollout, or `None` if it or its CRD does not exist.
pub(crate) async fn find(api: &Api<SidecarRollout>) -> Result<Option<SidecarRollout>> {
    match api.get(NAME).await {
        Err(error) if is_missing(&error) => Ok(None),
        found => found.map(Some).context("failed to read the SidecarRollout"),
    }
}

pub(crate) async fn get(api: &Api<SidecarRollout>, flags: &Flags) -> Result<SidecarRollout> {
    find(api).await?.with_context(|| {
        format!(
            "namespace {} has no SidecarRollout; if it was just deleted, try again. Otherwise, set the \
             Helm value global.sidecarRollouts.enabled, or select \
             the control plane's namespace with --namespace",
            flags.namespace
        )
    })
}
