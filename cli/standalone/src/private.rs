//! Files and folders for their owner alone. What root makes belongs to the owner of the folder that it is in.

use std::{
    fs::{self, DirBuilder, File},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, fchown},
    path::Path,
};

use anyhow::{Context, Result};
use rustix::{fs::OFlags, process::geteuid};
use tempfile::NamedTempFile;

/// Makes a folder below `data-dir`, unless it is there.
pub(crate) fn create_folder(folder: &Path) -> Result<()> {
    if folder.is_dir() {
        return Ok(());
    }
    let made = DirBuilder::new().recursive(true).mode(0o700).create(folder);
    let no_link = OFlags::NOFOLLOW.bits().cast_signed();
    let made = made.and_then(|()| {
        File::options()
            .read(true)
            .custom_flags(no_link)
            .open(folder)
    });
    let made = made.and_then(|new| set_owner(&new, folder));
    made.map_err(|error| {
        let remedy = match error.kind() {
            io::ErrorKind::ReadOnlyFilesystem => {
                "a service of systemd needs it in ReadWritePaths (`systemctl edit trilby`)"
                    .to_owned()
            }
            _ => format!("that takes sudo, or the user with ID {}", owner(folder)),
        };
        let context = format!("make the folder {}; {remedy}", folder.display());
        anyhow::Error::new(error).context(context)
    })
}

/// Of the nearest folder that can be looked at.
fn owner(folder: &Path) -> u32 {
    let nearest = folder.ancestors().find_map(|it| fs::metadata(it).ok());
    nearest.map_or(0, |it| it.uid())
}

/// Replaces a file. A power cut leaves the old one or the new one, and a link that the owner put there is not
/// followed.
pub(crate) fn write(file: &Path, text: &[u8]) -> Result<()> {
    let written = NamedTempFile::new_in(file.with_file_name(".")).and_then(|mut new| {
        set_owner(new.as_file(), file)?;
        new.write_all(text)?;
        new.as_file().sync_all()?;
        Ok(new.persist(file).map(drop)?)
    });
    written.with_context(|| format!("write {}", file.display()))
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

    /// Root writes tokens to folders of apps.
    #[test]
    fn a_link_is_replaced_and_not_followed() {
        let folder = tempfile::tempdir().unwrap();
        let [token, other] = ["token", "other"].map(|it| folder.path().join(it));
        fs::write(&other, "old").unwrap();
        std::os::unix::fs::symlink(&other, &token).unwrap();
        write(&token, b"new").unwrap();
        assert_eq!(
            [token, other].map(|it| fs::read_to_string(it).unwrap()),
            ["new", "old"]
        );
    }
}
