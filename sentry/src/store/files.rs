//! The certificate authority in files of this machine.

use std::io::{self, ErrorKind, Write as _};
use std::{os::unix::fs::OpenOptionsExt as _, path::Path};

use anyhow::{Context as _, Result};
use trilby_sentry_core::reconcile::{Names, Texts, Writes};

pub(super) async fn read(paths: &Names) -> Result<Texts> {
    let mut texts = Texts::new();
    for path in paths.all() {
        match trilby_runtime::monitored(tokio::fs::read(path)).await {
            Ok(text) => _ = texts.insert(path.clone(), text.into()),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error).with_context(|| format!("read {path}")),
        }
    }
    Ok(texts)
}

pub(super) fn write(texts: &Writes) -> Result<()> {
    texts.iter().try_for_each(|(path, text)| {
        replace(path.as_ref(), text).with_context(|| format!("write {path}"))
    })
}

/// Written aside and renamed, so that nobody ever reads half a file. All files are private, the
/// public certificates too, as users of the original have them.
fn replace(path: &Path, text: &[u8]) -> io::Result<()> {
    let aside = path.with_extension("new");
    let mut options = std::fs::OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(&aside)?;
    file.write_all(text)?;
    file.sync_all()?;
    std::fs::rename(&aside, path)
}
