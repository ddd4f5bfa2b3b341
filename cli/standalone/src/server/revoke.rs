//! The subcommands that revoke the tokens of an app, or the credential of an app host.

use std::io::{self, Write};

use anyhow::{Result, ensure};
use clap::Args;
use trilby_config::GoDuration;

use super::{
    block_on,
    config::{Config, ConfigFlag},
    sidecar::AppFlags,
};
use crate::{
    app_host::{self, SUBJECT_PREFIX},
    tokens::{self, Tokens},
};

/// Flags of `trilby server revoke-tokens`.
#[derive(Args, Clone, Debug)]
pub(super) struct RevokeTokensFlags {
    #[command(flatten)]
    app: AppFlags,
    #[command(flatten)]
    config: ConfigFlag,
}

/// Flags of `trilby server revoke-host`.
#[derive(Args, Clone, Debug)]
pub(super) struct RevokeHostFlags {
    /// Name with which the app host has joined
    name: String,
    #[command(flatten)]
    config: ConfigFlag,
}

/// Revokes an app's existing tokens.
pub(super) fn tokens(flags: &RevokeTokensFlags) -> Result<()> {
    let AppFlags { app_id, namespace } = &flags.app;
    let subject = tokens::app(namespace, app_id)?.spiffe_id()?.to_string();
    let what = format!("all tokens of {namespace}/{app_id}");
    revoke(&flags.config.read_for_server()?, &subject, &what)
}

/// Revokes the credential of an app host, and the tokens that the host has got with it.
pub(super) fn host(flags: &RevokeHostFlags) -> Result<()> {
    let config = flags.config.read_for_server()?;
    let name = &flags.name;
    // Each join leaves an entry, which revokes the earlier hosts of that name.
    let revocations = tokens::revocations(&config.data_dir)?;
    let subjects = revocations.subjects();
    let hosts: Vec<_> = subjects
        .filter_map(|subject| subject.strip_prefix(SUBJECT_PREFIX))
        .collect();
    ensure!(
        hosts.contains(&&**name),
        "no app host has joined with the name {name}; this server knows [{}]",
        hosts.join(", ")
    );
    let what = format!("the app host {name} and its tokens");
    revoke(&config, &app_host::subject(name), &what)?;
    let next = "its running sidecars keep their access: stop them, or block the host";
    Ok(writeln!(io::stdout(), "{next}")?)
}

/// Stores a revocation, and waits until the other servers have it. `what` describes it to the user.
fn revoke(config: &Config, subject: &str, what: &str) -> Result<()> {
    ensure!(
        !config.insecure_any_identity,
        "a revocation has no effect with insecure-any-identity; remove that setting"
    );
    let ttl = GoDuration::from_secs(0);
    Tokens::open(&config.data_dir, &config.trust_domain, ttl)?.revoke(subject)?;
    if let Some(peers) = config.peers()? {
        let replication = config.replication(peers);
        let unconfirmed = block_on(replication.unconfirmed())?.join(", ");
        ensure!(
            unconfirmed.is_empty(),
            "revoked {what}, but failed to confirm that on {unconfirmed}; a server applies the \
             revocation as soon as it reaches another one that has it"
        );
    }
    Ok(writeln!(io::stdout(), "revoked {what} on all servers")?)
}
