//! The web console of the program `trilby`.
//!
//! ```text
//! API server --watches--> Cluster: Facts, Report --> pages: HTML, JSON, server-sent events
//! pods <--requests, for checks and for open pages --+       ^
//!                                                          routes: who asks
//! ```
//!
//! It writes nothing to the cluster. What its pages say is decided in `console-core`.

mod access;
mod assets;
mod cluster;
mod command;
mod cookies;
mod credentials;
mod error;
mod flags;
mod limits;
mod login;
mod oidc;
mod pages;
mod reports;
mod routes;
mod sessions;
mod tenant;

#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use axum::Router;
use kube::Client;
use trilby_check::{PodAccess, Pods, objects};
use trilby_check_core::Source;
use trilby_identity::FileCertificate;
use trilby_net::{Accept, Listener};
use trilby_runtime::{BoxError, Process};

use cluster::Cluster;
use oidc::Provider;
use pages::Console;

pub use command::run;
pub use flags::Flags;
pub use oidc::Oidc;
pub use reports::Reporter;
pub use trilby_console_core::ClaimRules;

/// Connections on loopback that wait for their clients.
const MAX_WAITING: usize = 256;
/// Nobody sends more than a form with a token, or a report, in bytes.
const LARGEST_BODY: usize = 64 << 10;
/// Where people log in.
const LOGIN_PORT: u16 = 8443;

/// What somebody looks at, and how.
#[derive(Debug)]
pub struct Settings {
    /// How the cluster is called.
    pub name: String,
    /// The one namespace to look at, for those who may not see more.
    pub namespace: Option<String>,
    /// How pods are reached.
    pub pod_access: PodAccess,
    /// The listener that requires no login. `None` disables it.
    pub local: Option<LocalListener>,
    /// With a certificate and its key, the pages are also at port 8443 for those who log in.
    pub certificate: Option<(PathBuf, PathBuf)>,
    /// Below which path they are there, such as `/tools/dapr`.
    pub base_path: String,
    /// Where people may log in there, besides by a token of Kubernetes.
    pub oidc: Option<Oidc>,
    /// To which other console this one reports.
    pub reporter: Option<Reporter>,
    /// A folder with a file for each cluster that may report to this one at port 8443, with its token.
    pub report_tokens: Option<PathBuf>,
}

/// The listener that requires no login. Its callers see everything that the console can read.
#[derive(Clone, Copy, Debug)]
pub struct LocalListener {
    /// A loopback address.
    pub address: SocketAddr,
    /// Serve the pages below a random path, which other users of the host cannot guess.
    ///
    /// A cookie would not do: browsers send it to all ports of the host.
    pub secret_path: bool,
}

/// Starts the console and returns the URL of the local listener, if that is enabled.
///
/// # Errors
/// If an address can't be listened on, or the certificate can't be used.
pub async fn start(
    process: &Process,
    client: Client,
    settings: Settings,
) -> Result<Option<String>, BoxError> {
    let cluster = follow(process, &client, &settings);
    let mut console = Console::new(cluster, client, settings.pod_access, process.stopping());
    console.oidc = settings.oidc.map(|it| Arc::new(Provider::new(it)));
    if let Some(reporter) = settings.reporter {
        process.spawn_until_stopping("reporter", reporter.run(console.cluster.clone()));
    }
    if let Some(folder) = settings.report_tokens {
        let tokens = console.report_tokens.clone();
        process.spawn_until_stopping("tokens", tokens.follow(folder, console.cluster.clone()));
    }
    if let Some((chain, key)) = settings.certificate {
        let certificate = FileCertificate::read(chain, key).await?;
        let addresses = trilby_config::listen::addresses("", LOGIN_PORT)?;
        let tls = certificate.server(&[b"http/1.1"])?;
        let listener = trilby_identity::Listener::bind(&addresses, Some(tls)).await?;
        process.spawn_until_stopping("certificate", certificate.follow());
        let pages = routes::with_login(console.clone());
        let pages = routes::below(&settings.base_path, pages);
        serve(process, "login", listener, pages);
    }
    let local = settings
        .local
        .map(|local| serve_local(process, console, local));
    local.transpose()
}

/// Starts the local listener and returns its URL.
fn serve_local(
    process: &Process,
    console: Console,
    local: LocalListener,
) -> Result<String, BoxError> {
    let address = local.address;
    let listener = Listener::bind(&[address], MAX_WAITING).map_err(|error| {
        format!("could not listen on {address}: {error}; choose another port with --port")
    })?;
    let mut url = format!("http://{}/", listener.address()?);
    let mut pages = routes::local(console);
    if local.secret_path {
        let secret = sessions::random();
        pages = routes::below_secret(&secret, pages);
        url = format!("{url}{secret}/");
    }
    serve(process, "pages", listener, pages);
    Ok(url)
}

/// Keeps up with all that may be read.
fn follow(process: &Process, client: &Client, settings: &Settings) -> Arc<Cluster> {
    let sources: Vec<Source> = match &settings.namespace {
        Some(_) => Source::of_apps().collect(),
        None => Source::all().collect(),
    };
    let cluster = Arc::new(Cluster::new(&settings.name, &sources, process.health()));
    for source in sources {
        let objects = objects(client.clone(), source, settings.namespace.as_deref());
        process.spawn_until_stopping("watch", cluster.clone().follow(source, objects));
    }
    process.spawn_until_stopping(
        "connection",
        cluster.clone().probe_api_server(client.clone()),
    );
    let pods = Pods::new(client.clone(), settings.pod_access);
    process.spawn_until_stopping("probes", cluster.clone().probe_pods(pods));
    process.spawn_until_stopping("findings", cluster.clone().run_checks());
    let counted = cluster.clone();
    process.append_metrics(move || std::future::ready(counted.metrics()));
    cluster
}

fn serve(process: &Process, name: &'static str, listener: impl Accept + 'static, router: Router) {
    let stopping = process.stopping();
    process.spawn(name, async move {
        trilby_net::http::serve(listener, router, LARGEST_BODY, stopping.cancelled()).await;
        Ok::<_, BoxError>(())
    });
}
