//! `trilby server token`: writes the files with which the daprd of an app starts.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use clap::Args;
use trilby_config::GoDuration;

use super::{
    block_on,
    config::{Config, ConfigFlag},
    daprd_version,
};
use crate::{
    app_host::{App, Credential, TokenRequest},
    command_lines::sidecar_flags,
    exchange::Token,
    private,
    tokens::{self, Tokens},
};

/// Flags that identify an app.
#[derive(Args, Clone, Debug)]
pub(super) struct AppFlags {
    /// Dapr app ID
    #[arg(long)]
    pub(super) app_id: String,
    /// Namespace of the app
    #[arg(long, default_value = "default")]
    pub(super) namespace: String,
}

/// Flags of `trilby server token`.
#[derive(Args, Clone, Debug)]
pub(super) struct TokenFlags {
    #[command(flatten)]
    app: AppFlags,
    /// Write the `token` and `environment` files to this directory
    #[arg(long, value_name = "FOLDER")]
    folder: PathBuf,
    /// Write the environment file to this path instead of FOLDER/environment
    #[arg(long, value_name = "FILE")]
    environment_file: Option<PathBuf>,
    /// Write a random `DAPR_API_TOKEN` for daprd and the app to this file, unless it exists
    #[arg(long, value_name = "FILE")]
    api_token_file: Option<PathBuf>,
    /// Lifetime of the token. Run this command again before the token expires
    #[arg(long, default_value = "24h", value_name = "DURATION")]
    ttl: GoDuration,
    #[command(flatten)]
    config: ConfigFlag,
}

/// What a daprd needs to connect to the control plane.
struct Access {
    token: String,
    trust_domain: String,
    trust_anchors: String,
    flags: String,
}

/// Writes the token and the environment file that an app's daprd needs to request its certificate.
///
/// # Errors
/// Fails if a file cannot be read or written, the app ID and namespace do not form a valid SPIFFE ID,
/// or no server gives this app host a token.
pub(super) fn token(flags: &TokenFlags) -> Result<()> {
    if let Some(file) = flags.api_token_file.as_ref().filter(|file| !file.exists()) {
        let variable = format!("DAPR_API_TOKEN={}\n", Token::generate().encode());
        write_with_parents(file, &variable)?;
    }
    let config = flags.config.read()?;
    let access = match Credential::read(&config.data_dir)? {
        Some(credential) => Access::request(&config, &credential, flags)?,
        None => Access::issue(&config, flags)?,
    };
    let file = std::path::absolute(flags.folder.join("token"))?;
    let environment = access.environment(&flags.app.namespace, &file)?;
    write_with_parents(&file, &access.token)?;
    let default = file.with_file_name("environment");
    write_with_parents(
        flags.environment_file.as_ref().unwrap_or(&default),
        &environment,
    )
}

fn write_with_parents(file: &Path, text: &str) -> Result<()> {
    let folder = file.parent().unwrap_or(file);
    fs::create_dir_all(folder).with_context(|| format!("failed to create {}", folder.display()))?;
    private::write(file, text.as_bytes())
}

// === impl Access ===

impl Access {
    /// Signs a token with the key of this server.
    fn issue(config: &Config, flags: &TokenFlags) -> Result<Self> {
        let workload = tokens::app(&flags.app.namespace, &flags.app.app_id)?;
        let trust_anchors = config.read_trust_anchors()?;
        // The signing key is created before the trust anchors, so this never generates a new key.
        let tokens = Tokens::open(&config.data_dir, &config.trust_domain, flags.ttl)?;
        Ok(Self {
            token: tokens.issue(&workload)?,
            trust_domain: config.trust_domain.clone(),
            trust_anchors,
            flags: config.settings(config.peers()?.as_ref()).sidecar_flags(),
        })
    }

    /// Requests a token for a sidecar of this app host.
    fn request(config: &Config, credential: &Credential, flags: &TokenFlags) -> Result<Self> {
        let request = TokenRequest {
            app: App {
                namespace: flags.app.namespace.clone(),
                id: flags.app.app_id.clone(),
            },
            ttl: flags.ttl.to_string(),
        };
        let response = block_on(credential.query(Some(&request)));
        let response = response.context("failed to get a token from the servers")?;
        let servers = response.servers;
        // A running sidecar needs its renewals, whatever its version is.
        let is_starting = !flags.folder.join("token").exists();
        if is_starting && let Some(version) = daprd_version::installed() {
            ensure!(
                !servers.has_leases || daprd_version::supports_leases(&version),
                "daprd {version} on this host cannot hold the leases that the servers send; install \
                 their version of daprd, or set daprd-version to {version} on each server"
            );
        }
        Ok(Self {
            token: response.token.context("the server sent no token")?,
            trust_anchors: response.trust_anchors,
            flags: sidecar_flags(
                &format!("127.0.0.1:{}", config.ports.sentry),
                &servers.addresses(servers.placement_port),
                &servers.addresses(servers.scheduler_port),
            ),
            trust_domain: servers.trust_domain,
        })
    }

    fn environment(&self, namespace: &str, token_file: &Path) -> Result<String> {
        let anchors = &self.trust_anchors;
        // The server's user owns the CA's file. A quote would let it add variables such as LD_PRELOAD
        // to the environment file, which daprd@ also loads for a command that runs as root.
        ensure!(
            !anchors.contains('\''),
            "the server's ca.crt contains a single quote; remove all text outside of the certificates"
        );
        Ok(format!(
            "NAMESPACE={namespace}\nDAPR_CONTROLPLANE_TRUST_DOMAIN={}\nDAPR_SENTRY_TOKEN_FILE='{}'\n\
             DAPR_TRUST_ANCHORS='{anchors}'\nDAPRD_CONTROL_PLANE='{}'\n",
            self.trust_domain,
            token_file.display(),
            self.flags,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trust_anchors_cannot_add_variables_to_the_environment_file() {
        let access = Access {
            token: String::new(),
            trust_domain: "localhost".into(),
            trust_anchors: "PEM'\nLD_PRELOAD='/tmp/evil.so".into(),
            flags: String::new(),
        };
        let error = access.environment("default", Path::new("token"));
        assert!(error.unwrap_err().to_string().contains("single quote"));
    }
}
