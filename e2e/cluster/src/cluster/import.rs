//! Imports images into the nodes.

use super::Cluster;
use crate::containers::Containers;
use anyhow::{Context, Result};
use std::fs;
use std::path::PathBuf;
use trilby_packaging::files::write;
use trilby_packaging::image::{self, Image};
use trilby_packaging::progress::Progress;
use trilby_test_process::parallel;

impl Cluster {
    /// Imports images into every node of a running cluster. Skips images that a node already has.
    ///
    /// # Errors
    /// Fails if an image cannot be written or a node fails to import it.
    pub fn load(&self, images: &[Image], progress: Progress) -> Result<()> {
        parallel::try_for_each(images, |image| load_one(self, image, progress))
    }
}

fn load_one(cluster: &Cluster, image: &Image, progress: Progress) -> Result<()> {
    let digest = image.id();
    let mut outdated = Vec::new();
    for node in cluster.node_names()? {
        let record = record(cluster, &node, image);
        let containers = Containers::new(&node);
        let known = fs::read_to_string(&record).is_ok_and(|found| found == digest);
        if !(known && containers.images()?.contains(&image.name)) {
            outdated.push((record, containers));
        }
    }
    if outdated.is_empty() {
        return Ok(());
    }
    progress.step(&format!("load image {}", image.name), || {
        import(cluster, image, &outdated)
    })?;
    outdated
        .iter()
        .try_for_each(|(record, _)| write(record, &digest))
}

fn import(cluster: &Cluster, image: &Image, nodes: &[(PathBuf, Containers)]) -> Result<()> {
    let file = cluster.folder().join(format!("{}.tar", file_name(image)));
    image::save(std::slice::from_ref(image), &file)?;
    let imported = nodes
        .iter()
        .try_for_each(|(_, containers)| containers.import(&file));
    fs::remove_file(&file)?;
    imported.with_context(|| format!("failed to import image {}", image.name))
}

/// Returns the path of the file that records the digest of a node's copy of the image.
fn record(cluster: &Cluster, node: &str, image: &Image) -> PathBuf {
    cluster
        .folder()
        .join(node)
        .join("images")
        .join(file_name(image))
}

fn file_name(image: &Image) -> String {
    image.name.replace(['/', ':'], "_")
}
