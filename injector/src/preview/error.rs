//! The errors of `injector preview`.

use std::{io, path::PathBuf};

use crate::{SettingsError, kubernetes::CallError};

/// An error that prevents the preview.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PreviewError {
    /// Reading the manifest or writing the preview failed.
    #[error("failed to read {} or to write the preview", .0.display())]
    Io(PathBuf, #[source] io::Error),
    /// The manifest is not valid YAML.
    #[error("failed to parse the manifest")]
    Yaml(#[from] trilby_config::yaml::YamlError),
    /// The specified kubeconfig cannot be used.
    #[error("failed to connect to the cluster")]
    Client(#[from] trilby_k8s::ClientError),
    /// A Kubernetes API call failed.
    #[error("failed to query the cluster (use --offline to preview without it)")]
    Cluster(#[from] CallError),
    /// The injector's settings are invalid.
    #[error("failed to read the injector's settings")]
    Settings(#[from] SettingsError),
    /// The patch cannot be serialized.
    #[error("failed to serialize the patch as JSON")]
    Json(#[from] serde_json::Error),
    /// The patch cannot be applied to the pod.
    #[error("failed to apply the patch to the pod")]
    Patch(#[from] json_patch::PatchError),
    /// The manifest contains no pods, pod templates or Dapr resources.
    #[error("the manifest contains no pods, workloads or Dapr resources")]
    EmptyManifest,
}
