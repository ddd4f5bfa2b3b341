//! Hosts that run only sidecars (ADR 16).
//!
//! ```text
//! server: [issuer] -- grant and secret, once --> [credential] --> `trilby server token`
//!                  <-- query, for each token --                \-> [agent]
//! ```
//!
//! The secret of an app host is derived from its grant and from the key that signs tokens. Every server
//! can therefore verify a grant without having stored it.

pub(crate) mod agent;
mod credential;
mod issuer;
#[cfg(test)]
mod tests;
mod wire;

use std::{fmt, path::Path, str::FromStr};

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};

pub(crate) use self::{credential::Credential, issuer::Issuer};
use crate::tokens;

/// The prefix that distinguishes app hosts from SPIFFE IDs in the revocations.
pub(crate) const SUBJECT_PREFIX: &str = "host:";

/// An app, written as `ID` or `NAMESPACE/ID`.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(crate) struct App {
    pub(crate) namespace: String,
    pub(crate) id: String,
}

/// The name of an app host, and the apps that it may run.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Permit {
    pub(crate) host: String,
    pub(crate) apps: Vec<App>,
}

/// A permit that a server has granted, in a join token or in a credential, at the Unix time `issued`.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Grant {
    pub(crate) permit: Permit,
    issued: i64,
}

/// What the sidecars of an app host need to know about the control plane.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(crate) struct Servers {
    /// The addresses of the peers. A single server leaves them empty, because only the app host knows
    /// how it reaches that server.
    pub(crate) hosts: Vec<String>,
    pub(crate) placement_port: u16,
    pub(crate) scheduler_port: u16,
    pub(crate) sentry_port: u16,
    pub(crate) healthz_port: u16,
    pub(crate) trust_domain: String,
    /// True if placement sends leases, which block the actor calls of an older daprd.
    pub(crate) has_leases: bool,
}

/// The request for a token of one app.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct TokenRequest {
    pub(crate) app: App,
    /// The token's lifetime, as a Go duration.
    pub(crate) ttl: String,
}

/// The response to an app host whose grant is valid.
#[derive(Deserialize, Serialize)]
pub(crate) struct Response {
    pub(crate) servers: Servers,
    pub(crate) trust_anchors: String,
    /// The requested token, if any.
    pub(crate) token: Option<String>,
}

/// Returns the name under which the revocations list an app host.
pub(crate) fn subject(host: &str) -> String {
    format!("{SUBJECT_PREFIX}{host}")
}

// === impl App ===

impl FromStr for App {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        let (namespace, id) = text.split_once('/').unwrap_or(("default", text));
        tokens::app(namespace, id)?.spiffe_id()?;
        Ok(Self {
            namespace: namespace.to_owned(),
            id: id.to_owned(),
        })
    }
}

impl fmt::Display for App {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.id)
    }
}

// === impl Grant ===

impl Grant {
    /// Grants `permit` now, for a join token of the server with this data directory.
    pub(crate) fn new(data: &Path, permit: Permit) -> Result<Self> {
        let now = trilby_runtime::now();
        let issued = tokens::revocations(data)?.issue_time(&subject(&permit.host), now);
        Ok(Self {
            permit,
            issued: issued.as_second(),
        })
    }

    /// Fails if the server with this data directory has revoked the grant.
    fn check(&self, data: &Path) -> Result<()> {
        let host = &self.permit.host;
        ensure!(
            !tokens::revocations(data)?.has_revoked(&subject(host), self.issued),
            "the credential of {host} was revoked, or another host has joined with that name; \
             join this host again"
        );
        Ok(())
    }
}

// === impl Permit ===

impl Permit {
    /// Returns the comma-separated apps.
    pub(crate) fn app_list(&self) -> String {
        let apps: Vec<_> = self.apps.iter().map(App::to_string).collect();
        apps.join(", ")
    }
}
