//! Unix sockets for the APIs that only the scheduler's user may call.
//!
//! These APIs have no authentication. Every local user can connect to a loopback port, but only the
//! owner can reach a socket in a directory with mode 0700.

use std::{
    fs::{self, DirBuilder},
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use tokio::net::UnixListener;

/// The URL scheme that gRPC uses for Unix sockets.
pub(crate) const SCHEME: &str = "unix://";
/// Maximum length of a socket path, in bytes. `sockaddr_un` holds 108 bytes, including the
/// terminating zero.
const MAX_PATH_BYTES: usize = 107;

/// Parses the path of the socket and makes it absolute.
///
/// # Errors
/// Returns an error if the path is too long for a socket or contains a character that has a special
/// meaning in a list of URLs.
pub(crate) fn parse(text: &str) -> Result<PathBuf> {
    let path = std::path::absolute(text)?;
    let text = path.to_string_lossy();
    ensure!(
        text.len() <= MAX_PATH_BYTES && !text.contains([',', '%', '#', '?']),
        "a Unix socket path must be at most {MAX_PATH_BYTES} bytes long and must not contain any \
         of , % # ?; choose another directory"
    );
    Ok(path)
}

/// Returns the URL of the socket.
pub(crate) fn url(path: &Path) -> String {
    format!("{SCHEME}{}", path.display())
}

/// Listens on a socket that only this user can reach.
///
/// # Errors
/// Returns an error if [`prepare`] fails or the socket cannot be bound.
pub(crate) fn listen(path: &Path) -> Result<UnixListener> {
    let listener = prepare(path).and_then(|()| UnixListener::bind(path));
    listener.with_context(|| format!("failed to listen on {}", path.display()))
}

/// Creates the directory of the socket with mode 0700, and removes the socket that an earlier
/// process left behind.
///
/// # Errors
/// Returns an error if the directory cannot be created or other users have access to it.
pub(crate) fn prepare(path: &Path) -> io::Result<()> {
    let directory = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)?;
    if fs::metadata(directory)?.mode() & 0o077 != 0 {
        let directory = directory.display();
        return Err(io::Error::other(format!(
            "other users have access to {directory}; run `chmod 700 {directory}`"
        )));
    }
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_a_directory_that_other_users_can_enter() {
        let root = tempfile::tempdir().unwrap();
        let socket = root.path().join("run/admin.sock");
        prepare(&socket).unwrap();
        let open = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        fs::set_permissions(root.path().join("run"), open).unwrap();
        assert!(prepare(&socket).unwrap_err().to_string().contains("chmod"));
    }

    #[test]
    fn rejects_paths_that_a_server_cannot_listen_on() {
        assert!(parse("/var/lib/trilby/run/admin.sock").is_ok());
        assert!(parse("/var/lib/a,b/admin.sock").is_err());
        assert!(parse(&"/long".repeat(22)).is_err());
    }
}
