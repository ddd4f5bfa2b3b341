//! The subcommands that manage the tokens of apps and copy keys between hosts.

use std::{
    fs,
    io::{self, IsTerminal, Write},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use clap::Args;
use tokio::runtime::Builder;
use trilby_config::GoDuration;
use trilby_identity_core::Workload;

use super::config::ConfigFlag;
use crate::{join, private, tokens::Tokens};

/// Trust domain that daprd uses unless its Configuration sets another one.
const APP_TRUST_DOMAIN: &str = "public";

/// Flags that identify an app.
#[derive(Args, Clone, Debug)]
struct AppFlags {
    /// Dapr app ID
    #[arg(long)]
    app_id: String,
    /// Namespace of the app
    #[arg(long, default_value = "default")]
    namespace: String,
}

/// Flags of `trilby server revoke-tokens`.
#[derive(Args, Clone, Debug)]
pub(super) struct RevokeFlags {
    #[command(flatten)]
    app: AppFlags,
    #[command(flatten)]
    config: ConfigFlag,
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
    /// Lifetime of the token. Run this command again before the token expires
    #[arg(long, default_value = "24h", value_name = "DURATION")]
    ttl: GoDuration,
    #[command(flatten)]
    config: ConfigFlag,
}

/// Flags of `trilby server join`.
#[derive(Args, Clone, Debug)]
pub(super) struct JoinFlags {
    /// Hostname or IP address of the host on which `trilby server join-token` was run
    host: String,
    #[command(flatten)]
    config: ConfigFlag,
}

/// Writes the token and the environment file that an app's daprd needs to request its certificate.
///
/// # Errors
/// Fails if a file cannot be read or written, or the app ID and namespace do not form a valid
/// SPIFFE ID.
pub(super) fn token(flags: &TokenFlags) -> Result<()> {
    let config = flags.config.read()?;
    let workload = flags.app.workload()?;
    let anchors = config.read_trust_anchors()?;
    // The signing key is created before the trust anchors, so this never generates a new key.
    let tokens = Tokens::open(&config.data_dir, &config.trust_domain, flags.ttl)?;
    let file = std::path::absolute(flags.folder.join("token"))?;
    write_with_parents(&file, &tokens.issue(&workload)?)?;
    let peers = config.peers()?;
    let environment = format!(
        "NAMESPACE={}\nDAPR_CONTROLPLANE_TRUST_DOMAIN={}\nDAPR_SENTRY_TOKEN_FILE='{}'\n\
         DAPR_TRUST_ANCHORS='{anchors}'\nDAPRD_CONTROL_PLANE='{}'\n",
        flags.app.namespace,
        config.trust_domain,
        file.display(),
        config.settings(peers.as_ref()).sidecar_flags(),
    );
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

/// Revokes an app's existing tokens. Other hosts of the control plane still accept the tokens.
///
/// # Errors
/// Fails if the server has never run, the server does not require tokens, or the data directory
/// cannot be written.
pub(super) fn revoke_tokens(flags: &RevokeFlags) -> Result<()> {
    let config = flags.config.read()?;
    ensure!(
        !config.insecure_any_identity,
        "revoking tokens has no effect with insecure-any-identity; remove that setting"
    );
    // Fails for a wrong data-dir, where a revocation would have no effect.
    config.read_trust_anchors()?;
    let mut tokens = Tokens::open(
        &config.data_dir,
        &config.trust_domain,
        GoDuration::from_secs(0),
    )?;
    tokens.revoke(&flags.app.workload()?)?;
    let AppFlags { app_id, namespace } = &flags.app;
    writeln!(
        io::stdout(),
        "revoked all tokens of {namespace}/{app_id} on this host"
    )?;
    if !config.peers.is_empty() {
        writeln!(
            io::stdout(),
            "run this command on the other peers too: they still accept the tokens"
        )?;
    }
    Ok(())
}

/// Prints a token for [`join`](fn@join).
///
/// # Errors
/// Fails if the configuration or the keys of this host cannot be read, or the token cannot be
/// stored.
pub(super) fn join_token(config: &ConfigFlag) -> Result<()> {
    let token = join::create_token(&config.read()?.data_dir)?;
    Ok(writeln!(io::stdout(), "{token}")?)
}

/// Copies the keys of another host. The join token is read from standard input, because
/// command-line arguments are visible to every local user.
///
/// # Errors
/// Fails if the other host is unreachable or rejects the token, or the keys cannot be written.
pub(super) fn join(flags: &JoinFlags) -> Result<()> {
    let config = flags.config.read()?;
    let host = &flags.host;
    if io::stdin().is_terminal() {
        write!(
            io::stderr(),
            "Enter the token that `trilby server join-token` printed on {host}: "
        )?;
    }
    let mut token = String::new();
    io::stdin().read_line(&mut token)?;
    let joined = join::join(&config.data_dir, host, config.ports.healthz, token.trim());
    Builder::new_current_thread()
        .enable_all()
        .build()?
        .block_on(joined)?;
    let next = "use the same config.yaml on this host, then restart trilby and each daprd";
    Ok(writeln!(io::stdout(), "copied the keys of {host}; {next}")?)
}

// === impl AppFlags ===

impl AppFlags {
    fn workload(&self) -> Result<Workload> {
        Ok(Workload::new(
            APP_TRUST_DOMAIN.parse()?,
            &*self.namespace,
            &*self.app_id,
        ))
    }
}
