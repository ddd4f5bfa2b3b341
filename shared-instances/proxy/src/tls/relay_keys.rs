//! The rotating keys for mutual TLS between relays and their instance (`docs/adr/0028`).

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use parking_lot::RwLock;
use tokio::time::sleep;
use tokio_rustls::TlsAcceptor;
use trilby_runtime::{FileWatch, chain};

use super::{ClientTls, Derivation, MutualTls, TlsError};

const RELAY: &str = "relay.trilby.dev";
const INSTANCE: &str = "instance.trilby.dev";
/// Interval at which the file is checked for a rotation.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The end of a connection at which a process is.
#[derive(Clone, Copy, Debug)]
pub enum Role {
    /// The process is the relay in a pod of the app.
    Relay,
    /// The process is the proxy in a replica of the instance.
    Replica,
}

/// The reason why the keys cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum KeysError {
    /// The file cannot be read.
    #[error("failed to read the relay keys from {}", .0.display())]
    Read(PathBuf, #[source] io::Error),
    /// The file does not have three keys.
    #[error("expected three relay keys; delete the key `relay-keys` from the instance's Secret")]
    Count,
    /// TLS cannot be configured with the keys.
    #[error("failed to configure TLS with the relay keys")]
    Tls(#[from] TlsError),
}

/// The TLS configurations for the current keys. Clones share them.
#[derive(Clone, Debug)]
pub struct RelayKeys {
    role: Role,
    tls: Arc<RwLock<MutualTls>>,
}

impl RelayKeys {
    /// Derives the configurations from the next, the current and the previous key, one per line.
    ///
    /// # Errors
    /// Fails unless `text` has three keys.
    pub fn parse(text: &str, role: Role) -> Result<Self, KeysError> {
        let tls = Arc::new(RwLock::new(derive(text, role)?));
        Ok(Self { role, tls })
    }

    /// Reads the keys from a file.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or does not have three keys.
    pub fn read(path: &Path, role: Role) -> Result<Self, KeysError> {
        Self::parse(&read(path)?, role)
    }

    /// Replaces the keys for new connections.
    ///
    /// # Errors
    /// Fails unless `text` has three keys. The present keys then stay in use.
    pub fn replace(&self, text: &str) -> Result<(), KeysError> {
        *self.tls.write() = derive(text, self.role)?;
        Ok(())
    }

    /// Loads the keys again after each change of the file. Never returns.
    pub async fn follow(self, path: PathBuf) {
        let mut watch = FileWatch::new([path.clone()]).await;
        loop {
            // The first round covers a change since `read`.
            if let Err(error) = read(&path).and_then(|text| self.replace(&text)) {
                tracing::warn!(error = chain(&error), "failed to reload the relay keys");
            }
            while !watch.changed().await {
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    pub(crate) fn acceptor(&self) -> TlsAcceptor {
        self.tls.read().acceptor()
    }

    pub(crate) fn client(&self) -> ClientTls {
        self.tls.read().client.clone()
    }
}

/// The file is in a Secret volume, which is in memory, so reading it does not block.
fn read(path: &Path) -> Result<String, KeysError> {
    std::fs::read_to_string(path).map_err(|error| KeysError::Read(path.to_owned(), error))
}

fn derive(text: &str, role: Role) -> Result<MutualTls, KeysError> {
    let keys: Vec<_> = text.split_whitespace().map(str::as_bytes).collect();
    let [_next, current, _previous] = keys[..] else {
        return Err(KeysError::Count);
    };
    let (own_name, peer_name) = match role {
        Role::Relay => (RELAY, INSTANCE),
        Role::Replica => (INSTANCE, RELAY),
    };
    let derivation = Derivation {
        purpose: RELAY,
        own: current,
        trusted: &keys,
        own_name,
        peer_name,
    };
    Ok(derivation.derive()?)
}
