//! `trilby server`: runs and manages a self-hosted control plane that authenticates each app.

mod config;
mod daprd_version;
mod membership;
mod revoke;
mod sidecar;

use std::process::ExitCode;

use anyhow::Result;
use clap::{Args, Subcommand};
use tokio::runtime::Builder;
use trilby_runtime::Service;

use crate::{
    app_host::{Credential, Issuer, agent},
    control_plane::ControlPlane,
    join,
    peer_settings::PeerSettings,
    revocations,
    status::{self, reachability},
    systemd,
};
use config::{Config, ConfigFlag};
use membership::{JoinFlags, JoinTokenFlags};
use revoke::{RevokeHostFlags, RevokeTokensFlags};
use sidecar::TokenFlags;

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
    /// Revoke an app's existing tokens on all servers
    RevokeTokens(RevokeTokensFlags),
    /// Revoke an app host and its tokens on all servers
    RevokeHost(RevokeHostFlags),
    /// Print a single-use token, valid for one day, that lets another host join this one
    JoinToken(JoinTokenFlags),
    /// Add this host to an existing control plane, using a token from `join-token`
    ///
    /// Reads the token from standard input, and copies the keys from the other host. An app host
    /// gets only a credential for its apps.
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
        Some(Command::Token(flags)) => sidecar::token(flags).map(succeeded),
        Some(Command::RevokeTokens(flags)) => revoke::tokens(flags).map(succeeded),
        Some(Command::RevokeHost(flags)) => revoke::host(flags).map(succeeded),
        Some(Command::JoinToken(flags)) => membership::join_token(flags).map(succeeded),
        Some(Command::Join(flags)) => membership::join(flags).map(succeeded),
    }
}

fn block_on<T>(task: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(task)
}

fn serve_app_host(config: Config) -> ExitCode {
    let data = config.data_dir.clone();
    let service = Service {
        name: "app host",
        flags: trilby_runtime::Flags {
            log_level: config.log_level,
            healthz_port: config.ports.healthz,
            enable_metrics: true,
            metrics_port: config.ports.metrics,
            ..trilby_runtime::Flags::personal()
        },
        routes: reachability::routes(move || Some(Credential::read(&data).ok()??.servers)),
    };
    trilby_runtime::run_on(1, service, async move |process| -> Result<()> {
        agent::start(&process, config.data_dir, config.ports.sentry).await?;
        process.spawn_until_stopping("watchdog", systemd::notify(process.health().clone()));
        Ok(())
    })
}

fn serve(mut config: Config) -> Result<ExitCode> {
    if Credential::read(&config.data_dir)?.is_some() {
        return Ok(serve_app_host(config));
    }
    config.daprd_version = config.daprd_version.or_else(daprd_version::installed);
    let peers = config.peers()?;
    config.job_store.check(&config.data_dir, peers.is_some())?;
    let control_plane = ControlPlane::new(&config.settings(peers.as_ref()))?;
    config.job_store.record(&config.data_dir, peers.is_some())?;
    let mut service = control_plane.service();
    let issuer = Issuer {
        data: config.data_dir.clone(),
        servers: config.servers(peers.as_ref()),
    };
    let servers = issuer.servers.clone();
    service.routes = service
        .routes
        .merge(reachability::routes(move || Some(servers.clone())))
        .merge(revocations::routes(config.data_dir.clone()))
        .merge(join::routes(issuer.clone()))
        .merge(issuer.routes());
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
                let replication = config.replication(peers.clone());
                process.spawn_until_stopping("revocations", replication.follow());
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
