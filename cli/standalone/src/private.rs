//! Creates files and directories that only their owner can access. If the process runs as the root
//! user, each new file or directory gets the owner of its parent directory.

use std::{
    fs::{self, DirBuilder, File},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, fchown},
    path::Path,
};

use anyhow::{Context, Result};
use rustix::{fs::OFlags, process::geteuid};
use tempfile::NamedTempFile;

/// Creates a directory under `data-dir` if it does not exist.
pub(crate) fn create_folder(folder: &Path) -> Result<()> {
    if folder.is_dir() {
        return Ok(());
    }
    let created = DirBuilder::new().recursive(true).mode(0o700).create(folder);
    let no_link = OFlags::NOFOLLOW.bits().cast_signed();
    let created = created.and_then(|()| {
        File::options()
            .read(true)
            .custom_flags(no_link)
            .open(folder)
    });
    let created = created.and_then(|new| set_owner(&new, folder));
    created.map_err(|error| {
        let remedy = match error.kind() {
            io::ErrorKind::ReadOnlyFilesystem => {
                "when running under systemd, add it to ReadWritePaths (`systemctl edit trilby`)"
                    .to_owned()
            }
            _ => format!(
                "run this command with sudo, or as the user with ID {}",
                owner(folder)
            ),
        };
        let context = format!("failed to create directory {}; {remedy}", folder.display());
        anyhow::Error::new(error).context(context)
    })
}

/// Returns the user ID that owns `folder` or its nearest accessible ancestor.
fn owner(folder: &Path) -> u32 {
    let nearest = folder.ancestors().find_map(|path| fs::metadata(path).ok());
    nearest.map_or(0, |metadata| metadata.uid())
}

/// Replaces a file atomically, so that a power failure leaves either the old or the new contents. A
/// symbolic link at that path is replaced, not followed.
pub(crate) fn write(file: &Path, text: &[u8]) -> Result<()> {
    let written = NamedTempFile::new_in(file.with_file_name(".")).and_then(|mut new| {
        set_owner(new.as_file(), file)?;
        new.write_all(text)?;
        new.as_file().sync_all()?;
        Ok(new.persist(file).map(drop)?)
    });
    written.with_context(|| format!("failed to write {}", file.display()))
}

fn set_owner(new: &File, path: &Path) -> io::Result<()> {
    if !geteuid().is_root() {
        return Ok(());
    }
    let folder = fs::metadata(path.with_file_name("."))?;
    fchown(new, Some(folder.uid()), Some(folder.gid()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that a symlink is replaced, not followed. The root user writes tokens to directories
    /// that apps control, so following a symlink would be unsafe.
    #[test]
    fn a_link_is_replaced_and_not_followed() {
        let folder = tempfile::tempdir().unwrap();
        let [token, other] = ["token", "other"].map(|name| folder.path().join(name));
        fs::write(&other, "old").unwrap();
        std::os::unix::fs::symlink(&other, &token).unwrap();
        write(&token, b"new").unwrap();
        assert_eq!(
            [token, other].map(|file| fs::read_to_string(file).unwrap()),
            ["new", "old"]
        );
    }
}
