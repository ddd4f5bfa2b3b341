//! `cargo xtask images`: builds this checkout's container images, without a container engine.

use std::{path::Path, process::Command};

use anyhow::{Context, Result, ensure};
use clap::Args;
use trilby_packaging::{
    architecture,
    base::{self, Base},
    debian,
    image::{self, Image, PROGRAMS},
};
use trilby_test_process::output;
use trilby_test_tools::{Group, Progress, Tools};

use crate::build::{self, Profile};

/// The chart's default registry. The default tag is the workspace version.
pub(crate) const REGISTRY: &str = "ghcr.io/trilby-dev";
const ARCHIVE: &str = ".cache/images.tar";

/// Arguments of `cargo xtask images`.
#[derive(Debug, Args)]
pub(crate) struct Images {
    /// Registry and path prefix of the image names
    #[arg(long, default_value = REGISTRY, value_parser = registry)]
    registry: String,
    /// Image tag
    #[arg(long, default_value = env!("CARGO_PKG_VERSION"), value_parser = tag)]
    tag: String,
    /// Push the images to the registry, using the credentials from `docker login` or `skopeo login`
    #[arg(long)]
    push: bool,
    /// Do not build images. Instead, pin the newest Debian packages in packaging/base.lock.json
    #[arg(long, exclusive = true)]
    update_base: bool,
}

/// Validates the registry prefix of an image name.
pub(crate) fn registry(text: &str) -> Result<String> {
    let is_allowed =
        |character| matches!(character, 'a'..='z' | '0'..='9' | '.' | '_' | '-' | ':' | '[' | ']');
    let is_part = |part: &str| !part.is_empty() && part.chars().all(is_allowed);
    ensure!(
        text.split('/').all(is_part),
        "expected a lowercase registry such as registry.example:5000/dapr, without https:// or a \
         trailing slash"
    );
    Ok(text.to_owned())
}

/// Validates an image tag according to the OCI distribution specification.
pub(crate) fn tag(text: &str) -> Result<String> {
    let is_word = |character: char| character.is_ascii_alphanumeric() || character == '_';
    let is_allowed = |character| is_word(character) || character == '.' || character == '-';
    ensure!(
        text.starts_with(is_word) && text.len() <= 128 && text.chars().all(is_allowed),
        "expected at most 128 letters, digits, '_', '.' or '-', not starting with '.' or '-'"
    );
    Ok(text.to_owned())
}

/// Builds the images, then pushes them or prints how to load them into a cluster.
pub(crate) fn run(workspace: &Path, args: &Images) -> Result<()> {
    if args.update_base {
        return update_base(workspace);
    }
    let archive = workspace.join(ARCHIVE);
    let images = write(workspace, &args.registry, &args.tag, &archive)?;
    if args.push {
        debian::ensure(&[("/usr/bin/skopeo", "skopeo")], Progress)?;
        for image in &images {
            let name = format!("push {}", image.name);
            Progress.step(&name, || push(&archive, image))?;
        }
    } else {
        println!("\nLoad {ARCHIVE} into your cluster with one of these commands:\n\n{LOAD}");
    }
    println!("\nThen install Trilby:\n\n  {}\n", args.helm());
    Ok(())
}

/// Builds the images of all programs with the release profile, and writes them to `archive`.
pub(crate) fn write(
    workspace: &Path,
    registry: &str,
    tag: &str,
    archive: &Path,
) -> Result<Vec<Image>> {
    let base = base(workspace)?;
    build::services(workspace, Profile::Release, Progress)?;
    let etcd = Tools::ensure(workspace, &[Group::Etcd], Progress)?.path("scheduler/etcd");
    let folder = Profile::Release.folder(workspace);
    let images = base.program_images(&PROGRAMS, &folder, &etcd, registry, tag)?;
    Progress.step("write the images", || image::save(&images, archive))?;
    Ok(images)
}

/// Builds the base layer of the images, and prints progress while doing so.
pub(crate) fn base(workspace: &Path) -> Result<Base> {
    Progress.step("build the base layer", || {
        Base::build(workspace, architecture())
    })
}

fn update_base(workspace: &Path) -> Result<()> {
    if Progress.step("read Debian's package indexes", || base::update(workspace))? {
        println!("Updated packaging/base.lock.json.");
    } else {
        println!("packaging/base.lock.json is up to date.");
    }
    Ok(())
}

const LOAD: &str = "  kind load image-archive .cache/images.tar
  k3d image import .cache/images.tar
  minikube image load .cache/images.tar
  ctr --namespace k8s.io images import .cache/images.tar    # other clusters: run on each node";

const HELM: &str =
    "helm install dapr charts/dapr --namespace dapr-system --create-namespace --wait";

/// Pushes one image of an archive to the registry in the image's name.
pub(crate) fn push(archive: &Path, image: &Image) -> Result<()> {
    let host = image.name.split([':', '/']).next().unwrap_or_default();
    // Skip TLS verification for a registry on localhost.
    let verify = !["localhost", "127.0.0.1"].contains(&host);
    let mut skopeo = Command::new("skopeo");
    skopeo.args(["copy", &format!("--dest-tls-verify={verify}")]);
    let archive = archive.display();
    let name = &image.name;
    skopeo.arg(format!("docker-archive:{archive}:{name}"));
    let pushed = output(skopeo.arg(format!("docker://{name}")));
    pushed.map(drop).with_context(|| {
        format!(
            "failed to push {name}; check --registry, and run `skopeo login` if the registry \
             requires it"
        )
    })
}

// === impl Images ===

impl Images {
    /// Returns the Helm command that installs the chart with these images.
    fn helm(&self) -> String {
        let values = [
            ("registry", &*self.registry, REGISTRY),
            ("tag", &*self.tag, env!("CARGO_PKG_VERSION")),
        ];
        let set = values
            .into_iter()
            .filter(|(_, value, default)| value != default);
        let set = set.map(|(name, value, _)| format!(" --set-string global.{name}={value}"));
        format!("{HELM}{}", set.collect::<String>())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validates_registry_and_tag() {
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
