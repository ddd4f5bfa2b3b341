//! Writes this replica's certificate to files. The replica's etcd uses these files for mTLS with
//! the other members.

use std::{
    fs::{self, DirBuilder, OpenOptions},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt, symlink},
    path::{Path, PathBuf},
    sync::Arc,
};

use jiff::Timestamp;
use pem::{EncodeConfig, LineEnding, Pem, encode_many_config};
use trilby_identity::Svid;
use trilby_identity_core::TrustBundle;

use crate::security::Security;

/// Keeps the certificate files up to date when the certificate or the trust bundle changes.
#[derive(Debug)]
pub(crate) struct PeerCertificate {
    security: Security,
    directory: PathBuf,
    written: Arc<Svid>,
    trusted: Arc<TrustBundle>,
}

// === impl PeerCertificate ===

impl PeerCertificate {
    /// Waits for the certificate, then writes `cert.pem`, `key.pem` and `ca.pem` to `directory`.
    ///
    /// # Errors
    /// Returns an error if the files cannot be written.
    pub(crate) async fn new(security: Security, directory: PathBuf) -> io::Result<Self> {
        let written = security.identity.changed(None).await;
        let trusted = security.anchors.ready().await;
        write(&directory, &written, &trusted)?;
        Ok(Self {
            security,
            directory,
            written,
            trusted,
        })
    }

    /// Rewrites the files whenever the certificate or the trust bundle changes. etcd reads the
    /// files on each handshake.
    ///
    /// # Errors
    /// Returns an error if the files cannot be written.
    pub(crate) async fn follow(mut self) -> io::Result<!> {
        loop {
            let Security {
                identity, anchors, ..
            } = &self.security;
            tokio::select! {
                changed = identity.changed(Some(&self.written)) => self.written = changed,
                changed = anchors.changed(&self.trusted) => self.trusted = changed,
            }
            write(&self.directory, &self.written, &self.trusted)?;
        }
    }
}

/// Writes the files to a new directory, and atomically updates the symlink `directory` to point
/// there. A handshake during the update may read a mix of old and new files. Such a handshake fails
/// and is retried.
fn write(directory: &Path, svid: &Svid, anchors: &TrustBundle) -> io::Result<()> {
    let version = Timestamp::now().as_nanosecond();
    let new = directory.with_file_name(format!("{}-{version}", name(directory)));
    DirBuilder::new().recursive(true).mode(0o700).create(&new)?;
    let chain: Vec<_> = svid
        .chain()
        .iter()
        .map(|der| Pem::new("CERTIFICATE", der.to_vec()))
        .collect();
    let key = Pem::new("PRIVATE KEY", svid.key().secret_der());
    write_file(&new.join("cert.pem"), encode(&chain).as_bytes())?;
    write_file(&new.join("key.pem"), encode(&[key]).as_bytes())?;
    write_file(&new.join("ca.pem"), anchors.pem().as_bytes())?;
    let old = fs::read_link(directory);
    if old.is_err() && directory.is_dir() {
        fs::remove_dir_all(directory)?;
    }
    let link = new.with_extension("link");
    symlink(&new, &link)?;
    fs::rename(link, directory)?;
    old.map_or(Ok(()), fs::remove_dir_all)
}

fn name(directory: &Path) -> std::borrow::Cow<'_, str> {
    directory.file_name().unwrap_or_default().to_string_lossy()
}

fn encode(parts: &[Pem]) -> String {
    encode_many_config(parts, EncodeConfig::new().set_line_ending(LineEnding::LF))
}

fn write_file(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(content)
}
