//! The base layer of Trilby's images. It is built from the Debian packages listed in
//! `base.lock.json`.
//!
//! The layer contains glibc, libgcc, the CA certificates, and package metadata for vulnerability
//! scanners. It contains no shell and no files from the build host.

mod lock;
mod update;

pub use update::update;

use crate::command::{output, output_bytes};
use crate::image::{Image, Layer, Node, Tree};
use crate::{download, glibc};
use anyhow::{Context, Result, bail};
use lock::Lock;
use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;
use tar::{Archive, Entry, EntryType};

/// Directory of the downloaded packages, relative to the workspace.
const CACHE: &str = ".cache/base";
/// Directory of the individual certificates in the `ca-certificates` package.
const CERTIFICATES: &str = "usr/share/ca-certificates";
/// Path of the CA bundle, relative to the root directory.
pub const CA_BUNDLE: &str = "etc/ssl/certs/ca-certificates.crt";

/// Files and directories that are taken from the packages, in addition to the copyright files.
const KEPT: [&str; 8] = [
    "etc/debian_version",
    "etc/os-release",
    "lib",
    "lib64",
    "usr/lib",
    "usr/lib64",
    "usr/share/common-licenses",
    // A symbolic link to the directory with libgcc's copyright file.
    "usr/share/doc/libgcc-s1",
];

/// The base layer for one architecture.
#[derive(Debug)]
pub struct Base {
    layer: Layer,
    glibc: glibc::Version,
}

// === impl Base ===

impl Base {
    /// Builds the layer for `amd64` or `arm64`. Downloads the packages that are not yet in the
    /// workspace's cache.
    ///
    /// # Errors
    /// Fails if a package cannot be downloaded, has a wrong digest or cannot be unpacked.
    pub fn build(workspace: &Path, architecture: &str) -> Result<Self> {
        let lock = Lock::read(workspace)?;
        let packages = lock.packages.get(architecture);
        let packages =
            packages.with_context(|| format!("no base layer for architecture {architecture}"))?;
        let site = download::site();
        let cache = workspace.join(CACHE);
        let mut tree = Tree::system();
        for (name, package) in packages {
            let file = package.download(&site, &lock.snapshot, &cache)?;
            unpack(name, &file, &mut tree).with_context(|| format!("failed to unpack {name}"))?;
        }
        let libc = packages.get("libc6");
        let glibc = libc.and_then(|package| glibc::parse(&package.version));
        Ok(Self {
            layer: tree.into_layer()?,
            glibc: glibc.context("failed to find the version of libc6 in the lock file")?,
        })
    }

    /// Returns an image for each of the `programs`, whose binaries must be in `folder`. Image
    /// names have the form `REGISTRY/operator:TAG`. The scheduler image also contains the `etcd`
    /// binary.
    ///
    /// # Errors
    /// Fails if a binary has not been built, or requires a newer glibc than this base has.
    pub fn program_images(
        &self,
        programs: &[&str],
        folder: &Path,
        etcd: &Path,
        registry: &str,
        tag: &str,
    ) -> Result<Vec<Image>> {
        let image = |name: &&str| {
            let mut binaries = vec![folder.join(name)];
            if *name == "scheduler" {
                binaries.push(etcd.to_owned());
            }
            self.image(&format!("{registry}/{name}:{tag}"), &binaries)
        };
        programs.iter().map(image).collect()
    }

    /// Builds an image on this base, as described for [`Image::new`].
    pub(crate) fn image(&self, name: &str, binaries: &[PathBuf]) -> Result<Image> {
        let image = Image::new(name, self.layer.clone(), binaries)?;
        for binary in binaries {
            glibc::check(binary, self.glibc)?;
        }
        Ok(image)
    }
}

/// Adds a package's files to `tree`. The package's control file goes to `status.d`, as in
/// distroless images.
fn unpack(name: &str, package: &Path, tree: &mut Tree) -> Result<()> {
    let control = output(Command::new("dpkg-deb").arg("--field").arg(package))?;
    tree.write(format!("var/lib/dpkg/status.d/{name}"), control.into());
    let contents = output_bytes(Command::new("dpkg-deb").arg("--fsys-tarfile").arg(package))?;
    let mut certificates = BTreeMap::new();
    for entry in Archive::new(&*contents).entries()? {
        let mut entry = entry?;
        let path = entry.path()?.strip_prefix(".")?.to_owned();
        if entry.header().entry_type().is_dir() {
            continue;
        }
        if path.starts_with(CERTIFICATES) {
            certificates.insert(path, std::io::read_to_string(entry)?);
        } else if is_kept(&path) {
            tree.insert(path, node(&mut entry)?);
        }
    }
    if !certificates.is_empty() {
        let lines = certificates.values().flat_map(|pem| [pem.trim_end(), "\n"]);
        tree.write(CA_BUNDLE, lines.collect::<String>().into());
    }
    Ok(())
}

/// Returns true if the file belongs in the layer. The `gconv` modules are left out, because only
/// `iconv` uses them. No binary in the images calls `iconv`.
fn is_kept(path: &Path) -> bool {
    let is_listed = KEPT.iter().any(|kept| path.starts_with(kept));
    (is_listed || path.ends_with("copyright"))
        && !path
            .iter()
            .any(|part| part == "gconv" || part == "examples")
}

fn node(entry: &mut Entry<'_, impl Read>) -> Result<Node> {
    match (entry.header().entry_type(), entry.link_name()?) {
        (EntryType::Symlink, Some(target)) => Ok(Node::Symlink {
            target: target.into_owned(),
        }),
        (EntryType::Regular, _) => {
            let mode = entry.header().mode()?;
            let mut data = Vec::new();
            entry.read_to_end(&mut data)?;
            Ok(Node::File { mode, data })
        }
        (kind, _) => bail!("unsupported entry {}: {kind:?}", entry.path()?.display()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_libraries_and_copyright_files_only() {
        for (path, expected) in [
            ("lib64", true),
            ("usr/lib/x86_64-linux-gnu/libc.so.6", true),
            ("usr/share/doc/libc6/copyright", true),
            ("usr/lib/x86_64-linux-gnu/gconv/BIG5.so", false),
            ("usr/share/doc/libc6/changelog.gz", false),
            ("usr/sbin/update-ca-certificates", false),
        ] {
            assert_eq!(is_kept(Path::new(path)), expected, "{path}");
        }
    }
}
