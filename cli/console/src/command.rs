//! The entry point of the `trilby console` command.

use std::env;
use std::io::{IsTerminal, Write, stdout};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::ExitCode;

use anyhow::{Context, anyhow};
use axum::Router;
use trilby_check::PodAccess;
use trilby_cli_support::clusters;
use trilby_console_core::LoopbackAccess;
use trilby_runtime::{BoxError, Process, Service};

use crate::flags::Flags;
use crate::lookups::Prometheus;
use crate::server::{self, LocalListener, LoginListener, Settings, start_without_cluster};

/// Port of the HTTPS listener that requires a login.
const LOGIN_PORT: u16 = 8443;

/// Runs the console until the process is asked to shut down, and returns the exit code.
pub fn run(flags: Flags) -> ExitCode {
    let runtime_flags = if flags.in_cluster {
        in_cluster()
    } else {
        trilby_runtime::Flags::personal()
    };
    let service = Service {
        name: "console",
        flags: runtime_flags,
        routes: Router::new(),
    };
    trilby_runtime::run(service, |process| start(process, flags))
}

/// Returns the runtime flags for running in a pod. Health checks and metrics have their own ports,
/// separate from the pages.
fn in_cluster() -> trilby_runtime::Flags {
    trilby_runtime::Flags {
        log_level: "info".to_owned(),
        log_outputs: String::new(),
        enable_metrics: true,
        metrics_port: 9090,
        metrics_listen_address: String::new(),
        healthz_port: 8081,
        healthz_listen_address: String::new(),
        ..trilby_runtime::Flags::personal()
    }
}

async fn start(process: Process, flags: Flags) -> Result<(), BoxError> {
    let opens_browser = !flags.no_browser;
    let url = if flags.dev {
        Some(start_without_cluster(
            &process,
            local_listener(&flags),
            loopback_access(&flags),
        )?)
    } else {
        start_with_cluster(&process, flags).await?
    };
    if let Some(url) = url {
        writeln!(stdout(), "{url}")?;
        if opens_browser {
            open_browser(&url);
        }
    }
    Ok(())
}

async fn start_with_cluster(process: &Process, flags: Flags) -> Result<Option<String>, BoxError> {
    let local = local_listener(&flags);
    let login = login_listener(&flags);
    let loopback = loopback_access(&flags);
    let contexts: Vec<String> = flags.context.into_iter().collect();
    let clusters = clusters(flags.kubeconfig.as_deref(), &contexts).await?;
    let cluster = clusters.into_iter().next().context("no cluster")?;
    let credentials = flags.prometheus_credentials;
    let settings = Settings {
        name: flags.name.unwrap_or(cluster.name),
        namespace: flags.namespace,
        pod_access: if flags.in_cluster {
            PodAccess::Direct
        } else {
            PodAccess::Proxy
        },
        loopback,
        prometheus: flags
            .prometheus_url
            .map(|url| Prometheus { url, credentials }),
        local: (!flags.login_only).then_some(local),
        login,
    };
    let client = cluster.client.map_err(|cause| anyhow!(cause))?;
    server::start(process, client, settings).await
}

fn local_listener(flags: &Flags) -> LocalListener {
    LocalListener {
        address: SocketAddr::from((Ipv4Addr::LOCALHOST, flags.port)),
        // A pod has no other users, and `dapr dashboard -k` opens the root path.
        secret_path: !flags.in_cluster,
    }
}

fn login_listener(flags: &Flags) -> Option<LoginListener> {
    Some(LoginListener {
        port: LOGIN_PORT,
        certificate: flags.tls_certificate.clone()?,
        key: flags.tls_key.clone()?,
        base_path: flags.base_path.clone(),
    })
}

/// In a cluster, the console has the credentials of its service account rather than of its user.
fn loopback_access(flags: &Flags) -> LoopbackAccess {
    match (flags.in_cluster, flags.read_only) {
        (true, _) => LoopbackAccess::None,
        (false, true) => LoopbackAccess::Read,
        (false, false) => LoopbackAccess::Write,
    }
}

/// Opens `url` in a browser if stdout is a terminal. On Linux, the browser is opened only if there
/// is a graphical display. Without a display, a text browser would take over the terminal.
fn open_browser(url: &str) {
    let has_display = !cfg!(target_os = "linux")
        || ["DISPLAY", "WAYLAND_DISPLAY"]
            .iter()
            .any(|name| env::var_os(name).is_some());
    if stdout().is_terminal() && has_display {
        // Ignore a failure: the user can still open the printed URL. The error is not logged,
        // because it can contain the secret path.
        let _ = open::that_detached(url);
    }
}
