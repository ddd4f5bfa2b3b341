//! `cargo xtask images`: this checkout's images for any cluster, made without a container engine.

use std::{path::Path, process::Command};

use anyhow::{Context, Result, ensure};
use clap::Args;
use trilby_cluster::{Group, Image, Progress, Tools, debian, images, output};

use crate::build::{self, Profile};

/// The registry that the chart names; its tag is the version.
pub(crate) const REGISTRY: &str = "ghcr.io/trilby-dev";
const ARCHIVE: &str = ".cache/images.tar";

/// How they are called, and whether to push them.
#[derive(Debug, Args)]
pub(crate) struct Images {
    /// What stands before their names
    #[arg(long, default_value = REGISTRY, value_parser = registry)]
    registry: String,
    /// Their tag
    #[arg(long, default_value = env!("CARGO_PKG_VERSION"), value_parser = tag)]
    tag: String,
    /// Push them to that registry, as whom `docker login` or `skopeo login` says
    #[arg(long)]
    push: bool,
}

/// What may stand before the name of an image.
pub(crate) fn registry(text: &str) -> Result<String> {
    let is_allowed = |it| matches!(it, 'a'..='z' | '0'..='9' | '.' | '_' | '-' | ':' | '[' | ']');
    let is_part = |part: &str| !part.is_empty() && part.chars().all(is_allowed);
    ensure!(
        text.split('/').all(is_part),
        "write it as registry.example:5000/dapr: in lower case, without https:// and a last slash"
    );
    Ok(text.to_owned())
}

/// A tag, as OCI's distribution specification has it.
pub(crate) fn tag(text: &str) -> Result<String> {
    let is_word = |it: char| it.is_ascii_alphanumeric() || it == '_';
    let is_allowed = |it| is_word(it) || it == '.' || it == '-';
    ensure!(
        text.starts_with(is_word) && text.len() <= 128 && text.chars().all(is_allowed),
        "write at most 128 letters, digits, '_', '.' and '-', with no '.' or '-' first"
    );
    Ok(text.to_owned())
}

/// Builds the images, and pushes them or says how they get into a cluster.
pub(crate) fn run(workspace: &Path, wanted: &Images) -> Result<()> {
    build::services(workspace, Profile::Release, Progress)?;
    let tools = Tools::ensure(workspace, &[Group::Etcd], Progress)?;
    let images = images::programs(
        &Profile::Release.folder(workspace),
        &tools.path("scheduler/etcd"),
        &wanted.registry,
        &wanted.tag,
    )?;
    let archive = workspace.join(ARCHIVE);
    Progress.step("write the images", || images::save(&images, &archive))?;
    if wanted.push {
        debian::ensure(&[("/usr/bin/skopeo", "skopeo")], Progress)?;
        for image in &images {
            let name = format!("push {}", image.name);
            Progress.step(&name, || push(&archive, image))?;
        }
    } else {
        println!("\n{ARCHIVE} goes into a cluster by one of\n\n{LOAD}");
    }
    println!("\nThen\n\n  {}\n", wanted.helm());
    Ok(())
}

const LOAD: &str = "  kind load image-archive .cache/images.tar
  k3d image import .cache/images.tar
  minikube image load .cache/images.tar
  ctr --namespace k8s.io images import .cache/images.tar    # on each node of any other";

const HELM: &str =
    "helm install dapr charts/dapr --namespace dapr-system --create-namespace --wait";

fn push(archive: &Path, image: &Image) -> Result<()> {
    let host = image.name.split([':', '/']).next().unwrap_or_default();
    // A registry on this machine needs no certificate.
    let verify = !["localhost", "127.0.0.1"].contains(&host);
    let mut skopeo = Command::new("skopeo");
    skopeo.args(["copy", &format!("--dest-tls-verify={verify}")]);
    let (archive, name) = (archive.display(), &image.name);
    skopeo.arg(format!("docker-archive:{archive}:{name}"));
    let pushed = output(skopeo.arg(format!("docker://{name}")));
    pushed.map(drop).with_context(|| {
        format!(
            "{name} was not pushed; check --registry, and `skopeo login` there if it asks for that"
        )
    })
}

// === impl Images ===

impl Images {
    /// The line that installs the chart with these images.
    fn helm(&self) -> String {
        let values = [
            ("registry", &*self.registry, REGISTRY),
            ("tag", &*self.tag, env!("CARGO_PKG_VERSION")),
        ];
        let set = values
            .into_iter()
            .filter(|(_, value, usual)| value != usual);
        let set = set.map(|(name, value, _)| format!(" --set-string global.{name}={value}"));
        format!("{HELM}{}", set.collect::<String>())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_a_cluster_can_pull_are_taken() {
        for good in [REGISTRY, "localhost:5000/a/b", "[::1]:5000"] {
            assert!(registry(good).is_ok(), "{good}");
        }
        for bad in ["", "https://localhost", "localhost/", "ghcr.io/Me"] {
            assert!(registry(bad).is_err(), "{bad}");
        }
        assert!(tag("1.18.2-RC_1").is_ok());
        for bad in ["", "my tag", "-1", "1+2", &"1".repeat(129)] {
            assert!(tag(bad).is_err(), "{bad}");
        }
    }
}
