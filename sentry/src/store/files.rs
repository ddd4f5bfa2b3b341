//! Stores the CA in local files.

use std::io::{self, ErrorKind, Write as _};
use std::{os::unix::fs::OpenOptionsExt as _, path::Path};

use anyhow::{Context as _, Result};
use trilby_sentry_core::reconcile::{Entries, Names, Writes};

pub(super) async fn read(paths: &Names) -> Result<Entries> {
    let mut entries = Entries::new();
    for path in paths.all() {
        match trilby_runtime::monitored(trilby_files::read_pem(path)).await {
            Ok(text) => _ = entries.insert(path.clone(), text.into()),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error).with_context(|| format!("failed to read {path}")),
        }
    }
    Ok(entries)
}

pub(super) fn write(entries: &Writes) -> Result<()> {
    entries.iter().try_for_each(|(path, text)| {
        replace(path.as_ref(), text).with_context(|| format!("failed to write {path}"))
    })
}

/// Replaces a file atomically by writing a temporary file and renaming it. All files get mode 0600,
/// including the public certificates, as in Dapr.
fn replace(path: &Path, text: &[u8]) -> io::Result<()> {
    let temp_path = path.with_extension("new");
    let mut options = std::fs::OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(&temp_path)?;
    file.write_all(text)?;
    file.sync_all()?;
    std::fs::rename(&temp_path, path)
}
