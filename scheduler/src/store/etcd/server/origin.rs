//! Records on the volume which etcd cluster the data belongs to (ADR 15).
//!
//! A replica that has no data and lists only itself creates a cluster without asking any other
//! replica. Such a cluster gets a random *origin*, which each joining replica copies. A cluster that
//! all of its replicas have created together has an empty origin, like a cluster of Dapr.
//!
//! etcd's cluster ID cannot serve this purpose, because etcd derives it from the members' URLs.

use std::{
    fs::{self, DirBuilder, File},
    io::{self, Write},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

use super::data_dir;

/// etcd warns about any file in its data directory that is not in this subdirectory.
const DIRECTORY: &str = "member";

/// Returns the origin for a cluster that one replica creates alone.
pub(crate) fn generate() -> String {
    format!("{:016x}", rand::random::<u64>())
}

/// Returns the origin of the data, or `None` if nothing was ever committed to it.
///
/// # Errors
/// Returns an error if the data directory cannot be read.
pub(crate) fn read(data: &Path) -> io::Result<Option<String>> {
    if data_dir::is_new(data)? {
        return Ok(None);
    }
    match fs::read_to_string(file(data)) {
        // A recovery briefly renames the directory, and a missing file must not pass for an origin.
        Err(error) if error.kind() == io::ErrorKind::NotFound && data.try_exists()? => {
            Ok(Some(String::new()))
        }
        origin => origin.map(Some),
    }
}

/// Records the origin durably, before etcd writes any data.
///
/// # Errors
/// Returns an error if the file cannot be written.
pub(crate) fn write(data: &Path, origin: &str) -> io::Result<()> {
    let member = data.join(DIRECTORY);
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&member)?;
    let mut file = File::create(file(data))?;
    file.write_all(origin.as_bytes())?;
    file.sync_all()?;
    File::open(member)?.sync_all()
}

/// The file is inside the data directory, so that it is moved, copied and deleted with the data.
fn file(data: &Path) -> PathBuf {
    data.join(DIRECTORY).join("origin")
}
