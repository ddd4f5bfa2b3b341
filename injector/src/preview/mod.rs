//! `injector preview`: what would become of the pods and resources of a manifest, and why.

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

/// Print the pods of a manifest with their sidecars, and where each setting comes from
#[derive(Clone, Debug, clap::Args)]
pub struct Preview {
    /// Manifest with pods, or with what makes them; - for standard input
    #[arg(short = 'f', long)]
    filename: PathBuf,
    /// Namespace of objects that name none
    #[arg(short, long, default_value = "default")]
    namespace: String,
    /// Kubeconfig of the cluster whose namespaces and injectors are asked
    #[arg(long)]
    kubeconfig: Option<PathBuf>,
    /// Ask no cluster
    #[arg(long)]
    offline: bool,
}

/// Why there is no preview.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PreviewError {
    /// The manifest can't be read, or the preview not written.
    #[error("{} could not be read or the preview not be written", .0.display())]
    Io(PathBuf, #[source] io::Error),
    /// The manifest is no YAML.
    #[error("the manifest could not be read")]
    Yaml(#[from] trilby_config::yaml::YamlError),
    /// The kubeconfig that was named can't be used.
    #[error("cannot connect to the cluster")]
    Client(#[from] trilby_k8s::ClientError),
    /// The cluster doesn't answer.
    #[error("the cluster could not be asked; --offline does without it")]
    Cluster(#[from] CallError),
    /// The environment can't be used.
    #[error("the settings could not be read")]
    Settings(#[from] SettingsError),
    /// A patch doesn't fit.
    #[error("the patch could not be written as JSON")]
    Json(#[from] serde_json::Error),
    /// A patch doesn't fit.
    #[error("the patch does not apply to the pod")]
    Patch(#[from] json_patch::PatchError),
    /// The manifest has no pods, no templates of pods and no resources.
    #[error("the manifest creates no pods, and has no resources of Dapr")]
    Nothing,
}

/// Prints the preview. Exit code 1 if it can't, if a pod would be refused, or if a resource keeps
/// daprd from starting.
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

/// Whether a pod would be refused, or daprd would fail.
async fn print(preview: &Preview, scheduler: bool) -> Result<bool, PreviewError> {
    let failed = |error| PreviewError::Io(preview.filename.clone(), error);
    let manifest = read(&preview.filename).map_err(failed)?;
    let objects = objects(&manifest)?;
    let kubernetes = cluster::connect(preview).await?;
    let control_planes = ControlPlane::all(kubernetes.as_ref(), scheduler).await?;
    let (mut any, mut refused) = (false, false);
    for object in &objects {
        let name = workload::namespace_of(object, &preview.namespace);
        if let Some((text, fails)) = resource::outcome(object, name) {
            io::stdout().write_all(text.as_bytes()).map_err(failed)?;
            (any, refused) = (true, refused || fails);
        }
        let Some(pod) = workload::pod_of(object, &preview.namespace) else {
            continue;
        };
        let namespace = Namespace::read(kubernetes.as_ref(), name).await?;
        let serves = |one: &&ControlPlane| one.serves(&namespace, &pod);
        let misplaced = misplaced(object, &pod);
        let mut outcome = match control_planes.iter().find(serves) {
            Some(one) => one.outcome(object, pod, &namespace).await?,
            None => Outcome::unserved(object, pod, name),
        };
        outcome.warnings.extend(misplaced);
        let text = outcome.text()?;
        io::stdout().write_all(text.as_bytes()).map_err(failed)?;
        (any, refused) = (true, refused || outcome.refused);
    }
    if any {
        Ok(refused)
    } else {
        Err(PreviewError::Nothing)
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

/// The objects of a manifest, those of its lists among them.
fn objects(manifest: &str) -> Result<Vec<Value>, PreviewError> {
    let documents: Vec<Value> = trilby_config::yaml::documents(manifest)?;
    let flat = documents.into_iter().flat_map(|document| {
        let items = document["items"].as_array().cloned();
        items.unwrap_or_else(|| vec![document])
    });
    Ok(flat.collect())
}
