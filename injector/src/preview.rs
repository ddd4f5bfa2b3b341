//! `injector preview`: shows how sidecar injection would change the pods in a manifest. Also lints
//! the Dapr resources in the manifest.

mod cluster;
mod control_plane;
mod error;
mod flags;
mod outcome;
mod resource;

use std::{
    fs,
    io::{self, Read, Write},
    path::Path,
    process::ExitCode,
};

use serde_json::Value;
use trilby_sidecar::{misplaced, workload};

use self::{cluster::Namespace, control_plane::ControlPlane, outcome::Outcome};
pub use self::{error::PreviewError, flags::Preview};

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
