//! File operations whose errors include the path.

use anyhow::{Context, Result};
use std::fs;
use std::path::Path;

/// Reads a file.
///
/// # Errors
/// Fails if the file is missing or unreadable.
pub fn read(path: &Path) -> Result<Vec<u8>> {
    fs::read(path).with_context(|| format!("failed to read {}", path.display()))
}

/// Writes a file, creating its parent directories.
///
/// # Errors
/// Fails if a directory or the file cannot be written.
pub fn write(path: &Path, contents: impl AsRef<[u8]>) -> Result<()> {
    if let Some(folder) = path.parent() {
        create_folder(folder)?;
    }
    fs::write(path, contents).with_context(|| format!("failed to write {}", path.display()))
}

/// Creates an empty directory, deleting any previous contents.
///
/// # Errors
/// Fails if the directory cannot be removed or created.
pub fn fresh(folder: &Path) -> Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder)
            .with_context(|| format!("failed to remove {}", folder.display()))?;
    }
    create_folder(folder)
}

pub(crate) fn create_folder(folder: &Path) -> Result<()> {
    fs::create_dir_all(folder).with_context(|| format!("failed to create {}", folder.display()))
}
