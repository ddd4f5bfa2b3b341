//! Builds container images without a container engine, and writes them in the `docker save`
//! format.

mod layer;

pub(crate) use layer::Node;
pub use layer::{Layer, Tree};

use crate::architecture;
use anyhow::{Context, Result};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tar::Builder;

/// Workspace binaries for which an image is built: the services, the proxy, the CLI (including its
/// console) and the test app.
pub const PROGRAMS: [&str; 10] = [
    "operator",
    "injector",
    "sentry",
    "placement",
    "scheduler",
    "shared-instances",
    "rollouts",
    "proxy",
    "trilby",
    "testapp",
];

/// Media type of an OCI image manifest.
pub const OCI_MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";

/// UID and GID of the `nonroot` user of distroless images.
const USER: &str = "65532:65532";

/// A container image for the host's architecture.
#[derive(Clone, Debug)]
pub struct Image {
    /// Full image reference as used in pod specs, such as `docker.io/local/NAME:TAG`.
    pub name: String,
    /// The image's entrypoint: the path of the binary, followed by the first arguments to pass to
    /// it.
    pub entrypoint: Vec<String>,
    layers: [Layer; 2],
}

// === impl Image ===

impl Image {
    /// Builds an image from the layer `base` and the `binaries`. Each binary is placed in the root
    /// directory under its own file name. The first binary is the entrypoint.
    ///
    /// # Errors
    /// Fails if a binary cannot be read.
    pub fn new(name: &str, base: Layer, binaries: &[PathBuf]) -> Result<Self> {
        let mut tree = Tree::default();
        let mut entrypoint = Vec::new();
        for binary in binaries {
            let file_name = binary.file_name();
            let file_name = file_name.context("the binary's path has no file name")?;
            tree.copy(binary, file_name)?;
            if entrypoint.is_empty() {
                entrypoint.push(format!("/{}", file_name.display()));
            }
        }
        Ok(Self {
            name: name.to_owned(),
            entrypoint,
            layers: [base, tree.into_layer()?],
        })
    }

    /// Returns the image ID in hex digits. The ID depends on the configuration and the layers, but
    /// not on the name.
    pub fn id(&self) -> String {
        hex::encode(Sha256::digest(self.configuration()))
    }

    /// Returns the image's OCI manifest, as a registry serves it.
    pub fn oci_manifest(&self) -> String {
        let descriptor = |kind: &str, (digest, data): &(String, Arc<Vec<u8>>)| {
            let media_type = format!("application/vnd.oci.image.{kind}");
            json!({"mediaType": media_type, "digest": digest, "size": data.len()})
        };
        let [configuration, layers @ ..] = self.blobs();
        let manifest = json!({
            "schemaVersion": 2, "mediaType": OCI_MANIFEST,
            "config": descriptor("config.v1+json", &configuration),
            "layers": layers.map(|layer| descriptor("layer.v1.tar", &layer)),
        });
        manifest.to_string()
    }

    /// Returns the configuration and the layers, each with its [`digest`].
    pub fn blobs(&self) -> [(String, Arc<Vec<u8>>); 3] {
        let configuration = self.configuration().into_bytes();
        let layer = |layer: &Layer| (format!("sha256:{}", layer.digest), layer.tar.clone());
        let [base, programs] = self.layers.each_ref().map(layer);
        [
            (digest(&configuration), configuration.into()),
            base,
            programs,
        ]
    }

    fn configuration(&self) -> String {
        let diff_id = |layer: &Layer| format!("sha256:{}", layer.digest);
        let configuration = json!({
            "architecture": architecture(), "os": "linux",
            "config": {"User": USER, "Entrypoint": self.entrypoint, "Env": ["PATH=/"]},
            "rootfs": {"type": "layers", "diff_ids": self.layers.each_ref().map(diff_id)},
        });
        configuration.to_string()
    }

    fn configuration_path(&self) -> String {
        format!("{}.json", self.id())
    }

    fn manifest(&self) -> Value {
        json!({
            "Config": self.configuration_path(),
            "RepoTags": [self.name],
            "Layers": self.layers.each_ref().map(Layer::path),
        })
    }
}

/// Returns the digest by which a registry identifies `data`, in the form `sha256:HEX`.
pub fn digest(data: &[u8]) -> String {
    format!("sha256:{}", hex::encode(Sha256::digest(data)))
}

/// Writes the images to a single archive. The archive is readable by `kind`, `k3d`, `minikube`,
/// `ctr`, `docker` and `skopeo`. If several images share a layer, that layer is stored once.
///
/// # Errors
/// Fails if the archive cannot be written.
pub fn save(images: &[Image], file: &Path) -> Result<()> {
    write_archive(images, file).with_context(|| format!("failed to write {}", file.display()))
}

fn write_archive(images: &[Image], file: &Path) -> Result<()> {
    let mut archive = Builder::new(File::create(file)?);
    let mut written = BTreeSet::new();
    let mut append = |path: String, data: &[u8]| {
        if written.insert(path.clone()) {
            layer::append_file(&mut archive, Path::new(&path), 0o644, data)?;
        }
        anyhow::Ok(())
    };
    for image in images {
        append(image.configuration_path(), image.configuration().as_bytes())?;
        for layer in &image.layers {
            append(layer.path(), &layer.tar)?;
        }
    }
    let manifest: Value = images.iter().map(Image::manifest).collect();
    append("manifest.json".to_owned(), manifest.to_string().as_bytes())?;
    Ok(archive.finish()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn image(contents: &str) -> Image {
        let folder = tempfile::tempdir().unwrap();
        let binaries = ["program", "helper"].map(|name| folder.path().join(name));
        for binary in &binaries {
            fs::write(binary, contents).unwrap();
        }
        let base = Tree::system().into_layer().unwrap();
        Image::new("docker.io/local/x:1", base, &binaries).unwrap()
    }

    #[test]
    fn first_binary_is_entrypoint() {
        assert_eq!(image("one").entrypoint, ["/program"]);
    }

    #[test]
    fn id_depends_only_on_contents() {
        assert_eq!(image("one").id(), image("one").id());
        assert_ne!(image("one").id(), image("two").id());
    }

    #[test]
    fn archive_stores_shared_base_once() {
        let one = image("one");
        let two = image("two");
        let expected = [
            one.configuration_path(),
            one.layers[0].path(),
            one.layers[1].path(),
            two.configuration_path(),
            two.layers[1].path(),
            "manifest.json".to_owned(),
        ];
        let file = tempfile::NamedTempFile::new().unwrap();
        save(&[one, two], file.path()).unwrap();
        let mut archive = tar::Archive::new(file.reopen().unwrap());
        let entries = archive.entries().unwrap().map(Result::unwrap);
        let paths = entries.map(|entry| entry.path().unwrap().display().to_string());
        assert_eq!(paths.collect::<Vec<_>>(), expected);
    }
}
