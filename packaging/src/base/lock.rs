//! Handles the base layer's lock file, and downloads the packages listed in that file.

use crate::download::{self, STALL_TIMEOUT};
use crate::files;
use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;

const FILE: &str = "packaging/base.lock.json";
/// Host of Debian's current archives. This host removes an old package version some time after a
/// newer one is published.
pub(super) const ARCHIVE_HOST: &str = "deb.debian.org";

/// Packages by name.
pub(super) type Packages = BTreeMap<String, Package>;

#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Lock {
    /// Timestamp of a snapshot on snapshot.debian.org that contains all pinned packages, such as
    /// `20260101T000000Z`.
    pub(super) snapshot: String,
    /// Packages for each architecture.
    pub(super) packages: BTreeMap<String, Packages>,
}

#[derive(Debug, Deserialize, Serialize, PartialEq, Eq)]
pub(super) struct Package {
    pub(super) version: String,
    /// Name of the Debian archive: `debian` or `debian-security`.
    pub(super) archive: String,
    /// URL path of the package within the archive.
    pub(super) path: String,
    /// Digest of the package file: `sha256:`, followed by hex digits.
    pub(super) digest: String,
}

// === impl Lock ===

impl Lock {
    pub(super) fn read(workspace: &Path) -> Result<Self> {
        serde_json::from_slice(&files::read(&workspace.join(FILE))?)
            .with_context(|| format!("failed to parse {FILE}"))
    }

    pub(super) fn write(&self, workspace: &Path) -> Result<()> {
        let text = serde_json::to_string_pretty(self)? + "\n";
        files::write(&workspace.join(FILE), text)
    }
}

// === impl Package ===

impl Package {
    /// Returns the path of the verified package in `cache`. Downloads the package if necessary.
    pub(super) fn download(&self, site: &str, snapshot: &str, cache: &Path) -> Result<PathBuf> {
        let file = cache.join(format!("{}.deb", self.digest.replace(':', "-")));
        if file.exists() {
            download::verify(&file, &self.digest)?;
            return Ok(file);
        }
        files::create_folder(cache)?;
        // Tests build images concurrently, so a partial download must not have the final name.
        let partial = NamedTempFile::new_in(cache)?;
        self.fetch(site, snapshot, partial.path())?;
        download::verify(partial.path(), &self.digest)
            .with_context(|| format!("failed to verify {}", self.path))?;
        partial.persist(&file)?;
        Ok(file)
    }

    fn fetch(&self, site: &str, snapshot: &str, to: &Path) -> Result<()> {
        let Self { archive, path, .. } = self;
        let current = format!("{site}/{ARCHIVE_HOST}/{archive}/{path}");
        let archived = format!("{site}/snapshot.debian.org/archive/{archive}/{snapshot}/{path}");
        download::fetch(&current, to, STALL_TIMEOUT).or_else(|error| {
            download::fetch(&archived, to, STALL_TIMEOUT).with_context(|| {
                format!(
                    "failed to download {path} (if Debian has replaced this version, run `cargo \
                     xtask images --update-base`): {error}"
                )
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sha2::{Digest, Sha256};
    use tempfile::TempDir;

    const CURRENT: &str = "deb.debian.org/debian/pool/a.deb";
    const ARCHIVED: &str = "snapshot.debian.org/archive/debian/20260101T000000Z/pool/a.deb";

    /// Returns a temporary directory that contains the given files. Tests use the directory both as
    /// the download mirror and as the package cache.
    fn mirror(contents: &[(&str, &str)]) -> TempDir {
        let folder = tempfile::tempdir().unwrap();
        for (path, text) in contents {
            files::write(&folder.path().join(path), text).unwrap();
        }
        folder
    }

    fn download(mirror: &TempDir) -> Result<PathBuf> {
        let package = Package {
            version: "1".into(),
            archive: "debian".into(),
            path: "pool/a.deb".into(),
            digest: format!("sha256:{}", hex::encode(Sha256::digest("genuine"))),
        };
        let site = format!("file://{}", mirror.path().display());
        package.download(&site, "20260101T000000Z", mirror.path())
    }

    #[test]
    fn falls_back_to_snapshot_if_version_was_removed() {
        let mirror = mirror(&[(ARCHIVED, "genuine")]);
        let file = download(&mirror).unwrap();
        assert_eq!(files::read(&file).unwrap(), b"genuine");
    }

    #[test]
    fn wrong_digest_is_fatal_even_if_snapshot_has_package() {
        let mirror = mirror(&[(CURRENT, "forged"), (ARCHIVED, "genuine")]);
        let error = format!("{:#}", download(&mirror).unwrap_err());
        assert!(error.contains("digest mismatch"), "{error}");
    }

    #[test]
    fn verifies_cached_package() {
        let mirror = mirror(&[(CURRENT, "genuine")]);
        files::write(&download(&mirror).unwrap(), "forged").unwrap();
        let error = format!("{:#}", download(&mirror).unwrap_err());
        assert!(error.contains("digest mismatch"), "{error}");
    }
}
