//! The frozen sample of a server's credentials (docs/reference/formats.md).

use std::{collections::BTreeSet, fs, path::Path, process::Command};

use tempfile::TempDir;

/// Returns a new data directory with the sample.
pub(crate) fn credentials() -> TempDir {
    let data = tempfile::tempdir().unwrap();
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--touch", "--no-same-owner"]);
    tar.arg("--file=tests/samples/credentials-fcc318ef.tar.gz");
    assert!(tar.arg("-C").arg(data.path()).status().unwrap().success());
    data
}

/// Returns the names of the entries of a directory.
pub(crate) fn files(folder: &Path) -> BTreeSet<String> {
    let entries = fs::read_dir(folder).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.collect()
}
