//! The subcommands with which a server or an app host joins a control plane.

use std::{
    io::{self, IsTerminal, Write},
    net::IpAddr,
};

use anyhow::{Result, ensure};
use clap::Args;

use super::{block_on, config::ConfigFlag, daprd_version};
use crate::{
    app_host::{App, Permit},
    join::{self, Membership},
};

/// Keeps a grant short enough for a URL.
const MAX_APPS: usize = 100;

/// Flags of `trilby server join-token`.
#[derive(Args, Clone, Debug)]
pub(super) struct JoinTokenFlags {
    /// Admit a host that runs only sidecars, under this name. It replaces an app host of that name
    #[arg(long, value_name = "NAME", requires = "apps")]
    app_host: Option<String>,
    /// Comma-separated apps that the app host may run, each as ID or NAMESPACE/ID
    #[arg(long, value_delimiter = ',', requires = "app_host")]
    apps: Vec<App>,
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

/// Prints a token for [`join`](fn@join).
///
/// # Errors
/// Fails if the configuration or the keys of this host cannot be read, or the token cannot be
/// stored.
pub(super) fn join_token(flags: &JoinTokenFlags) -> Result<()> {
    let config = flags.config.read_for_server()?;
    let permit = flags.app_host.clone().map(|host| Permit {
        host,
        apps: flags.apps.clone(),
    });
    if permit.is_some() {
        ensure!(
            flags.apps.len() <= MAX_APPS,
            "--apps has more than {MAX_APPS} entries"
        );
        ensure!(
            !config.insecure_any_identity,
            "with insecure-any-identity, an app host could run any app; remove that setting"
        );
        ensure!(
            config.daprd_version.is_some() || daprd_version::installed().is_some(),
            "this server has no daprd, so sidecars would get no leases; on each server, set \
             daprd-version to the version of the app hosts, and restart trilby"
        );
    }
    let token = join::create_token(&config.data_dir, permit)?;
    Ok(writeln!(io::stdout(), "{token}")?)
}

/// Joins another host. The join token is read from standard input, because command-line arguments are
/// visible to every local user.
///
/// # Errors
/// Fails if the other host is unreachable or rejects the token, or the keys cannot be written.
pub(super) fn join(flags: &JoinFlags) -> Result<()> {
    let config = flags.config.read()?;
    let host = &flags.host;
    ensure!(
        !host.contains(':') || host.parse::<IpAddr>().is_ok(),
        "{host} is not an IP address or hostname; omit the port, which is this host's healthz-port"
    );
    if io::stdin().is_terminal() {
        write!(
            io::stderr(),
            "Enter the token that `trilby server join-token` printed on {host}: "
        )?;
    }
    let mut token = String::new();
    io::stdin().read_line(&mut token)?;
    let membership = block_on(join::fetch(host, config.ports.healthz, token.trim()))?;
    let done = match membership {
        Membership::Server(_) => {
            format!("copied the keys of {host}; use the same config.yaml on this host, then")
        }
        Membership::AppHost(_) => {
            ensure!(
                config.peers.is_empty(),
                "the token is for an app host, but this host's config.yaml has peers; remove them, \
                 and join with a new token"
            );
            format!("joined {host} as an app host; now")
        }
    };
    join::install(&config.data_dir, host, membership)?;
    writeln!(io::stdout(), "{done} restart trilby and each daprd")?;
    Ok(())
}
