//! Updates the base layer's lock file. APT verifies Debian's signed indexes and selects the package
//! versions.

use super::lock::{ARCHIVE_HOST, Lock, Package, Packages};
use crate::command::output;
use crate::files;
use anyhow::{Context, Result};
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

/// Debian release of the base layer. Its glibc must be at least as new as the build host's.
const SUITE: &str = "trixie";
const ARCHITECTURES: [&str; 2] = ["amd64", "arm64"];
/// Packages of the base layer. `gcc-14-base` contains the copyright file of `libgcc-s1`.
const PACKAGES: [&str; 5] = [
    "base-files",
    "ca-certificates",
    "gcc-14-base",
    "libc6",
    "libgcc-s1",
];
const KEYRING: &str = "/usr/share/keyrings/debian-archive-keyring.gpg";

/// Pins the newest versions of the base packages, including security updates. Returns true if the
/// lock file changed.
///
/// # Errors
/// Fails if APT or `debian-archive-keyring` is not installed. Also fails if a package index is
/// unreachable, has expired or has an invalid signature.
pub fn update(workspace: &Path) -> Result<bool> {
    let mut packages = BTreeMap::new();
    for architecture in ARCHITECTURES {
        packages.insert(architecture.to_owned(), newest(architecture)?);
    }
    if Lock::read(workspace).is_ok_and(|lock| lock.packages == packages) {
        return Ok(false);
    }
    // snapshot.debian.org imports a new package within hours. For any requested time, it serves
    // the last import before that time.
    let tomorrow = ["--utc", "--date=tomorrow", "+%Y%m%dT%H%M%SZ"];
    let snapshot = output(Command::new("date").args(tomorrow))?;
    let snapshot = snapshot.trim().to_owned();
    Lock { snapshot, packages }.write(workspace)?;
    Ok(true)
}

fn newest(architecture: &str) -> Result<Packages> {
    let root = tempfile::tempdir()?;
    configure_apt(root.path(), architecture)?;
    let apt_get = || {
        let mut command = Command::new("apt-get");
        command.env("APT_CONFIG", root.path().join("apt.conf"));
        command.current_dir(&root);
        command
    };
    output(apt_get().args(["update", "--error-on=any"]))?;
    let uris = output(apt_get().args(["download", "--print-uris"]).args(PACKAGES))?;
    let package = |line| parse(line).with_context(|| format!("failed to parse APT's line {line}"));
    uris.lines().map(package).collect()
}

/// Writes an APT configuration that neither reads nor changes the state of the host's APT.
fn configure_apt(root: &Path, architecture: &str) -> Result<()> {
    let source = format!("deb [signed-by={KEYRING}] https://{ARCHIVE_HOST}");
    let sources =
        format!("{source}/debian {SUITE} main\n{source}/debian-security {SUITE}-security main\n");
    files::write(&root.join("etc/apt/sources.list"), sources)?;
    files::write(&root.join("var/lib/dpkg/status"), "")?;
    files::create_folder(&root.join("var/lib/apt/lists/partial"))?;
    files::create_folder(&root.join("var/cache/apt"))?;
    let configuration = format!(
        r#"Dir "{}";
        APT::Architecture "{architecture}";
        APT::Architectures "{architecture}";
        Acquire::ForceHash "SHA256";
        Acquire::Languages "none";
        Acquire::https::Timeout "30";
        "#,
        root.display()
    );
    files::write(&root.join("apt.conf"), configuration)
}

/// Parses a line of the form `'URL' NAME_VERSION_ARCH.deb SIZE SHA256:HEX`.
fn parse(line: &str) -> Option<(String, Package)> {
    let [url, file, _size, digest] = *line.split_whitespace().collect::<Vec<_>>() else {
        return None;
    };
    let (_, location) = url.trim_matches('\'').split_once(ARCHIVE_HOST)?;
    let (archive, path) = location.strip_prefix('/')?.split_once('/')?;
    let mut parts = file.split('_');
    let name = parts.next()?;
    let version = parts.next()?;
    let package = Package {
        version: version.to_owned(),
        archive: archive.to_owned(),
        path: path.to_owned(),
        digest: format!("sha256:{}", digest.strip_prefix("SHA256:")?),
    };
    Some((name.to_owned(), package))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_uri_with_sha256_only() {
        let line = "'https://deb.debian.org/debian/pool/a.deb' libc6_2.41-1_amd64.deb 9 SHA256:ab";
        let expected = Package {
            version: "2.41-1".into(),
            archive: "debian".into(),
            path: "pool/a.deb".into(),
            digest: "sha256:ab".into(),
        };
        assert_eq!(parse(line), Some(("libc6".into(), expected)));
        assert_eq!(parse(&line.replace("SHA256", "MD5Sum")), None);
    }

    #[test]
    fn lock_file_pins_every_package_for_every_architecture() {
        let lock = Lock::read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("..")).unwrap();
        for architecture in ARCHITECTURES {
            let names: Vec<_> = lock.packages[architecture].keys().collect();
            assert_eq!(names, PACKAGES);
        }
    }
}
