//! The credential that an app host stores, and the queries that it authenticates.

use std::{
    fs,
    io::ErrorKind,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, anyhow, ensure};
use futures::future::select_ok;
use serde::{Deserialize, Serialize};
use trilby_identity_core::TrustDomain;

use super::{
    Response, Servers, TokenRequest,
    wire::{self, PATH, encode},
};
use crate::{exchange::Token, peers::address, private};

/// Lets its holder request tokens for the apps of a grant. It does not expire.
#[derive(Deserialize, Serialize)]
pub(crate) struct Credential {
    /// The encoded grant, which must not change, because the secret is derived from it.
    pub(super) grant: String,
    pub(super) secret: String,
    pub(crate) servers: Servers,
}

// === impl Credential ===

impl Credential {
    pub(crate) fn file(data: &Path) -> PathBuf {
        data.join("app-host.json")
    }

    /// Reads the credential of this host. Returns `None` unless it has joined as an app host.
    pub(crate) fn read(data: &Path) -> Result<Option<Self>> {
        let file = Self::file(data);
        let credential = match fs::read(&file) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            read => read.and_then(|json| Ok(serde_json::from_slice(&json)?)),
        };
        credential.with_context(|| format!("failed to read {}", file.display()))
    }

    pub(crate) fn write(&self, data: &Path) -> Result<()> {
        private::create_folder(data)?;
        private::write(&Self::file(data), &serde_json::to_vec(self)?)
    }

    /// Returns true if this data directory has the keys of the control plane that issued the credential.
    pub(crate) fn has_issuer_keys(&self, data: &Path) -> bool {
        wire::secret(data, &self.grant).is_ok_and(|secret| secret.encode() == self.secret)
    }

    /// Asks all servers, and returns the first response that accepts the request.
    pub(crate) async fn query(&self, request: Option<&TokenRequest>) -> Result<Response> {
        ensure!(!self.servers.hosts.is_empty(), "no server is known");
        let query = encode(&request)?;
        let secret = Token::decode(&self.secret).context("the credential is damaged")?;
        let secret = secret.derive(&query);
        let path = format!("{PATH}/{}/{query}", self.grant);
        let port = self.servers.healthz_port;
        let queries = self.servers.hosts.iter().map(|host| {
            let fetched = secret.fetch::<Result<Response, String>>(host, port, &path);
            Box::pin(async move {
                let response = fetched.await?.with_context(|| {
                    format!("{host} has other keys than when this host joined; join it again")
                })?;
                response.map_err(|reason| anyhow!("{host} refused the request: {reason}"))
            })
        });
        let (mut response, _) = select_ok(queries).await?;
        if response.servers.hosts.is_empty() {
            response.servers.hosts.clone_from(&self.servers.hosts);
        }
        response.servers.validate()?;
        Ok(response)
    }
}

// === impl Servers ===

impl Servers {
    /// Returns the comma-separated `host:port` addresses of all servers.
    pub(crate) fn addresses(&self, port: u16) -> String {
        let addresses: Vec<_> = self.hosts.iter().map(|host| address(host, port)).collect();
        addresses.join(",")
    }

    /// Rejects text that could add variables or flags to an environment file.
    fn validate(&self) -> Result<()> {
        self.trust_domain.parse::<TrustDomain>()?;
        for host in &self.hosts {
            let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-:".contains(&byte);
            ensure!(host.bytes().all(is_allowed), "invalid server {host:?}");
        }
        Ok(())
    }
}
