//! `trilby console`.

use std::io::{IsTerminal, Write, stdout};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Command, ExitCode, Stdio};
use std::{env, io};

use anyhow::{Context, anyhow};
use axum::Router;
use trilby_check::{PodAccess, clusters};
use trilby_runtime::{BoxError, Process, Service};

use crate::flags::{Flags, OidcFlags};
use crate::{ClaimRules, LocalListener, Oidc, Reporter, Settings};

/// Serves the pages until it is stopped.
pub fn run(wanted: Flags) -> ExitCode {
    let flags = if wanted.in_cluster {
        in_cluster()
    } else {
        trilby_runtime::Flags::personal()
    };
    let service = Service {
        name: "console",
        flags,
        routes: Router::new(),
    };
    trilby_runtime::run(service, |process| start(process, wanted))
}

/// The kubelet and Prometheus ask other ports than that of the pages.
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

async fn start(process: Process, wanted: Flags) -> Result<(), BoxError> {
    let contexts: Vec<String> = wanted.context.into_iter().collect();
    let clusters = clusters(wanted.kubeconfig.as_deref(), &contexts).await?;
    let cluster = clusters.into_iter().next().context("no cluster")?;
    let reporter = wanted.report_to.zip(wanted.report_credentials);
    let local = LocalListener {
        address: SocketAddr::from((Ipv4Addr::LOCALHOST, wanted.port)),
        // A pod has no other users, and `dapr dashboard -k` opens the root path.
        secret_path: !wanted.in_cluster,
    };
    let settings = Settings {
        name: wanted.name.unwrap_or(cluster.name),
        namespace: wanted.namespace,
        pod_access: if wanted.in_cluster {
            PodAccess::Direct
        } else {
            PodAccess::Proxy
        },
        local: (!wanted.login_only).then_some(local),
        certificate: wanted.tls_certificate.zip(wanted.tls_key),
        base_path: wanted.base_path,
        oidc: oidc(wanted.oidc),
        reporter: reporter.map(|(url, credentials)| Reporter { url, credentials }),
        report_tokens: wanted.accept_reports,
    };
    let client = cluster.client.map_err(|cause| anyhow!(cause))?;
    let Some(url) = crate::start(&process, client, settings).await? else {
        return Ok(());
    };
    writeln!(stdout(), "{url}")?;
    if !wanted.no_browser {
        open(&url);
    }
    Ok(())
}

fn oidc(flags: OidcFlags) -> Option<Oidc> {
    Some(Oidc {
        rules: ClaimRules {
            issuer: flags.issuer?,
            client_id: flags.client_id?,
            username_claim: flags.username_claim,
            groups_claim: flags.groups_claim,
            prefix: flags.prefix,
        },
        scopes: flags.scopes,
        redirect_url: flags.redirect_url?,
        credentials: flags.credentials?,
    })
}

/// Opens a browser, if a person sits before a screen.
fn open(url: &str) {
    let has_screen = ["DISPLAY", "WAYLAND_DISPLAY"]
        .iter()
        .any(|it| env::var_os(it).is_some());
    let program = if cfg!(target_os = "macos") {
        "open"
    } else {
        "xdg-open"
    };
    if stdout().is_terminal() && (has_screen || cfg!(target_os = "macos")) {
        let mut browser = Command::new(program);
        browser
            .arg(url)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        // Who has none reads the address.
        let _: io::Result<_> = browser.spawn();
    }
}
