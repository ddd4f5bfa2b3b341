//! `trilby server`: runs and manages a self-hosted control plane that authenticates each app.

mod config;
mod credentials;
mod daprd_version;

use std::process::ExitCode;

use anyhow::Result;
use clap::{Args, Subcommand};

use crate::{control_plane::ControlPlane, join, peer_settings::PeerSettings, status, systemd};
use config::{Config, ConfigFlag};
use credentials::{JoinFlags, RevokeFlags, TokenFlags};

/// Flags of `trilby server`.
#[derive(Args, Debug)]
// A subcommand has its own --config, and would silently ignore one that precedes it.
#[command(args_conflicts_with_subcommands = true)]
pub struct Flags {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    config: ConfigFlag,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show the status of the local control plane (`trilby server` or `trilby dev`)
    Status(status::Flags),
    /// Create the credentials that an app's daprd needs to connect to the control plane
    Token(TokenFlags),
    /// Revoke an app's existing tokens. Run this on every control plane host
    RevokeTokens(RevokeFlags),
    /// Print a single-use token, valid for one day, that lets another host join this one
    JoinToken(ConfigFlag),
    /// Add this host to an existing control plane, using a token from `join-token`
    ///
    /// Reads the token from standard input, and copies the keys from the other host.
    Join(JoinFlags),
}

/// Runs the subcommand. Without a subcommand, runs the control plane until it receives a shutdown
/// signal.
///
/// # Errors
/// Fails if the configuration is unreadable or invalid, the data directory cannot be written, or a
/// subcommand cannot reach the host that it needs.
pub fn run(flags: &Flags) -> Result<ExitCode> {
    let succeeded = |()| ExitCode::SUCCESS;
    match &flags.command {
        None => serve(flags.config.read()?),
        Some(Command::Status(flags)) => status::run(flags),
        Some(Command::Token(flags)) => credentials::token(flags).map(succeeded),
        Some(Command::RevokeTokens(flags)) => credentials::revoke_tokens(flags).map(succeeded),
        Some(Command::JoinToken(config)) => credentials::join_token(config).map(succeeded),
        Some(Command::Join(flags)) => credentials::join(flags).map(succeeded),
    }
}

fn serve(mut config: Config) -> Result<ExitCode> {
    config.daprd_version = config.daprd_version.or_else(daprd_version::installed);
    let peers = config.peers()?;
    config.job_store.check(&config.data_dir, peers.is_some())?;
    let control_plane = ControlPlane::new(&config.settings(peers.as_ref()))?;
    config.job_store.record(&config.data_dir, peers.is_some())?;
    let mut service = control_plane.service();
    service.routes = service.routes.merge(join::routes(config.data_dir.clone()));
    Ok(trilby_runtime::run(
        service,
        async move |process| -> Result<()> {
            Box::pin(control_plane.start(process.clone())).await?;
            if config.job_store.scheduler_paused {
                status::publish_pause(&process);
            }
            if let Some(peers) = &peers {
                let settings = PeerSettings::new(&config.settings(Some(peers)), peers)?;
                settings.publish(&process, config.ports.metrics);
            }
            process.spawn_until_stopping("watchdog", systemd::notify(process.health().clone()));
            Ok(())
        },
    ))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Server {
        #[command(flatten)]
        flags: Flags,
    }

    #[test]
    fn rejects_config_before_a_subcommand() {
        let parse = |line: &str| Server::try_parse_from(line.split(' '));
        let command = |line| parse(line).unwrap().flags.command;
        assert!(command("server --config=a.yaml").is_none());
        assert!(matches!(
            command("server join-token --config=a.yaml"),
            Some(Command::JoinToken(_))
        ));
        assert!(parse("server --config=a.yaml join-token").is_err());
    }
}
