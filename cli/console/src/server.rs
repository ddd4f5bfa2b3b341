//! Starts the watches and the listeners of the console.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use http::Response;
use kube::Client;
use tokio::time::timeout;
use tower::service_fn;
use trilby_check::{PodAccess, Pods, objects};
use trilby_check_core::FactSource;
use trilby_console_core::LoopbackAccess;
use trilby_identity::FileCertificate;
use trilby_k8s::Object;
use trilby_net::{Accept, Listener};
use trilby_runtime::{BoxError, Process};

use crate::cluster::Cluster;
use crate::console::Console;
use crate::lookups::Prometheus;
use crate::{routes, scraper, sessions};

/// Maximum number of connections to the local listener that may be waiting for their client at the
/// same time.
const MAX_WAITING: usize = 256;
/// Maximum size of a request body, in bytes. The only bodies are forms.
const MAX_BODY_BYTES: usize = 64 << 10;
/// Timeout for reading the selected namespace at startup.
const NAMESPACE_TIMEOUT: Duration = Duration::from_secs(5);

/// The configuration of the console.
#[derive(Debug)]
pub struct Settings {
    /// Display name of the cluster.
    pub name: String,
    /// The only namespace to watch, or `None` for all namespaces. Watching one namespace requires
    /// no cluster-wide access.
    pub namespace: Option<String>,
    /// Selects whether pods are reached directly or through the API server's proxy.
    pub pod_access: PodAccess,
    /// What callers of the local listener can do at the loopback ports of sidecars and schedulers.
    pub loopback: LoopbackAccess,
    /// The server from which pages can read the traffic of any range.
    pub prometheus: Option<Prometheus>,
    /// The listener that requires no login. `None` disables it.
    pub local: Option<LocalListener>,
    /// The listener that requires a login. `None` disables it.
    pub login: Option<LoginListener>,
}

/// The HTTPS listener that requires a login. Its callers see what Kubernetes RBAC lets them read.
#[derive(Clone, Debug)]
pub struct LoginListener {
    /// The port to listen on, at all addresses.
    pub port: u16,
    /// Path of the TLS certificate chain.
    pub certificate: PathBuf,
    /// Path of the certificate's private key.
    pub key: PathBuf,
    /// URL path prefix of the pages, such as `/tools/dapr`.
    pub base_path: String,
}

/// The listener that requires no login. Its callers see everything that the console can read.
#[derive(Clone, Copy, Debug)]
pub struct LocalListener {
    /// A loopback address.
    pub address: SocketAddr,
    /// If true, the pages are served under a random URL path that other users of the host cannot
    /// guess.
    ///
    /// The secret is part of the URL instead of a cookie, because browsers send cookies to all
    /// ports of a host.
    pub secret_path: bool,
}

/// Starts the console. Returns the URL of the local listener if that listener is enabled.
///
/// # Errors
/// Returns an error if the selected namespace does not exist, if a listener cannot bind its address,
/// or if the TLS certificate or key cannot be loaded.
pub async fn start(
    process: &Process,
    client: Client,
    settings: Settings,
) -> Result<Option<String>, BoxError> {
    if let Some(namespace) = &settings.namespace {
        require_namespace(&client, namespace).await?;
    }
    let cluster = watch_cluster(process, &client, &settings);
    let mut console = Console::new(cluster, client, settings.pod_access, process.stopping());
    console.lookups.access = settings.loopback;
    console.lookups.prometheus = settings.prometheus;
    console.lookups.is_namespaced = settings.namespace.is_some();
    if let Some(login) = settings.login {
        serve_login(process, console.clone(), login).await?;
    }
    let local = settings
        .local
        .map(|local| serve_local(process, console, local));
    local.transpose()
}

/// Fails if the API server reports that a namespace does not exist. Its lists would succeed and be
/// empty. Other errors are left to the watches, whose errors the pages show.
pub(crate) async fn require_namespace(client: &Client, name: &str) -> Result<(), BoxError> {
    let namespaces = objects::<Object>(client.clone(), FactSource::Namespaces, None);
    match timeout(NAMESPACE_TIMEOUT, namespaces.get_opt(name)).await {
        Ok(Ok(None)) => Err(format!("namespace {name} not found; check --namespace").into()),
        _ => Ok(()),
    }
}

/// Starts a console for the workflows of the sidecars on this host. Returns its URL.
///
/// # Errors
/// Returns an error if the listener cannot bind its address.
pub(crate) fn start_without_cluster(
    process: &Process,
    local: LocalListener,
    loopback: LoopbackAccess,
) -> Result<String, BoxError> {
    // The workflow pages of local sidecars send no requests to an API server.
    let absent =
        service_fn(async |_| Err::<Response<kube::client::Body>, _>("the console has no cluster"));
    let client = Client::new(absent, "default");
    let cluster = Arc::new(Cluster::new("This host", &[], process.health()));
    let mut console = Console::new(cluster, client, PodAccess::Proxy, process.stopping());
    console.has_cluster = false;
    console.lookups.access = loopback;
    serve_local(process, console, local)
}

/// Starts the login listener.
async fn serve_login(
    process: &Process,
    console: Console,
    login: LoginListener,
) -> Result<(), BoxError> {
    let certificate = FileCertificate::read(login.certificate, login.key).await?;
    let addresses = trilby_config::listen::addresses("", login.port)?;
    let tls = certificate.server(&[b"http/1.1"])?;
    let listener = trilby_identity::Listener::bind(&addresses, Some(tls)).await?;
    process.spawn_until_stopping("certificate", certificate.follow());
    let pages = routes::below(&login.base_path, routes::with_login(console));
    serve(process, "login", listener, pages);
    Ok(())
}

/// Starts the local listener and returns its URL.
fn serve_local(
    process: &Process,
    console: Console,
    local: LocalListener,
) -> Result<String, BoxError> {
    let address = local.address;
    let listener = Listener::bind(&[address], MAX_WAITING).map_err(|error| {
        format!("failed to listen on {address}: {error}; choose another port with --port")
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

/// Spawns the watches, probes and checks that keep the cluster state up to date.
fn watch_cluster(process: &Process, client: &Client, settings: &Settings) -> Arc<Cluster> {
    let sources: Vec<FactSource> = match &settings.namespace {
        Some(_) => FactSource::of_apps().collect(),
        None => FactSource::all().collect(),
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
    process.spawn_until_stopping("probes", cluster.clone().probe_pods(pods.clone()));
    // All users share the findings, so they may quote logs only if the credentials are the user's own.
    if settings.pod_access == PodAccess::Proxy && settings.login.is_none() {
        process.spawn_until_stopping("crash logs", cluster.clone().read_crash_logs(pods.clone()));
    }
    process.spawn_until_stopping("scraper", scraper::run(cluster.clone(), pods));
    process.spawn_until_stopping("findings", cluster.clone().run_checks());
    let metrics_source = cluster.clone();
    process.append_metrics(move || std::future::ready(metrics_source.metrics()));
    cluster
}

fn serve(process: &Process, name: &'static str, listener: impl Accept + 'static, router: Router) {
    let stopping = process.stopping();
    process.spawn(name, async move {
        trilby_net::http::serve(listener, router, MAX_BODY_BYTES, stopping.cancelled()).await;
        Ok::<_, BoxError>(())
    });
}
