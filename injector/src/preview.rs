//! `injector preview`: shows how sidecar injection would change the pods in a manifest. Also lints
//! the Dapr resources in the manifest.

mod cluster;
mod control_plane;
mod outcome;
mod resource;

use std::{
    fs,
    io::{self, Read, Write},
    path::{Path, PathBuf},
    process::ExitCode,
};

use serde_json::Value;
use trilby_sidecar::{misplaced, workload};

use self::{cluster::Namespace, control_plane::ControlPlane, outcome::Outcome};
use crate::{SettingsError, kubernetes::CallError};

/// Preview sidecar injection for a manifest, and show where each setting comes from
#[derive(Clone, Debug, clap::Args)]
pub struct Preview {
    /// Manifest file with pods, workloads or Dapr resources; use - for standard input
    #[arg(short = 'f', long)]
    filename: PathBuf,
    /// Namespace for objects that do not specify one
    #[arg(short, long, default_value = "default")]
    namespace: String,
    /// Path of the kubeconfig file used to read namespaces and injector settings from the cluster
    #[arg(long)]
    kubeconfig: Option<PathBuf>,
    /// Do not connect to a cluster
    #[arg(long)]
    offline: bool,
}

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

/// Prints the preview and returns the exit code.
///
/// The exit code is 1 if the preview fails, if a pod would be rejected, or if a resource would
/// prevent daprd from starting.
pub fn block_on(preview: &Preview, scheduler: bool) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let failed = |error| PreviewError::Io(preview.filename.clone(), error);
    let printed = runtime.map_err(failed);
    match printed.and_then(|runtime| runtime.block_on(print(preview, scheduler))) {
        Ok(false) => ExitCode::SUCCESS,
        Ok(true) => ExitCode::FAILURE,
        Err(error) => {
            let _ = writeln!(io::stderr(), "{}", trilby_runtime::chain(&error));
            ExitCode::FAILURE
        }
    }
}

/// Prints the preview. Returns true if a pod would be rejected or daprd would fail to start.
async fn print(preview: &Preview, scheduler: bool) -> Result<bool, PreviewError> {
    let failed = |error| PreviewError::Io(preview.filename.clone(), error);
    let manifest = read(&preview.filename).map_err(failed)?;
    let objects = objects(&manifest)?;
    let kubernetes = cluster::connect(preview).await?;
    let control_planes = ControlPlane::all(kubernetes.as_ref(), scheduler).await?;
    let mut any = false;
    let mut rejected = false;
    for object in &objects {
        let name = workload::namespace_of(object, &preview.namespace);
        if let Some((text, fails)) = resource::outcome(object, name) {
            io::stdout().write_all(text.as_bytes()).map_err(failed)?;
            any = true;
            rejected = rejected || fails;
        }
        let Some(pod) = workload::pod_of(object, &preview.namespace) else {
            continue;
        };
        let namespace = Namespace::read(kubernetes.as_ref(), name).await?;
        let serves = |control_plane: &&ControlPlane| control_plane.serves(&namespace, &pod);
        let misplaced = misplaced(object, &pod);
        let mut outcome = match control_planes.iter().find(serves) {
            Some(control_plane) => control_plane.outcome(object, pod, &namespace).await?,
            None => Outcome::unserved(object, pod, name),
        };
        outcome.warnings.extend(misplaced);
        let text = outcome.text()?;
        io::stdout().write_all(text.as_bytes()).map_err(failed)?;
        any = true;
        rejected = rejected || outcome.rejected;
    }
    if any {
        Ok(rejected)
    } else {
        Err(PreviewError::EmptyManifest)
    }
}

fn read(path: &Path) -> io::Result<String> {
    if path != Path::new("-") {
        return fs::read_to_string(path);
    }
    let mut text = String::new();
    io::stdin().read_to_string(&mut text)?;
    Ok(text)
}

/// Parses the objects of a manifest. A Kubernetes `List` object is expanded into its items.
fn objects(manifest: &str) -> Result<Vec<Value>, PreviewError> {
    let documents: Vec<Value> = trilby_config::yaml::documents(manifest)?;
    let flat = documents.into_iter().flat_map(|document| {
        let items = document["items"].as_array().cloned();
        items.unwrap_or_else(|| vec![document])
    });
    Ok(flat.collect())
}
