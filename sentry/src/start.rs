//! Starts sentry's tasks and servers from its flags.

use std::{env, path::Path, sync::Arc, time::Duration};

use anyhow::{Context as _, Result, ensure};
use kube::Client;
use trilby_identity::{Identity, Listener, tls::Clients};
use trilby_identity_core::SpiffeId;
use trilby_net::{CallLimit, http2::Windows};
use trilby_proto::sentry::v1::ca_server::CaServer;
use trilby_runtime::{FileWatch, Process};
use trilby_sentry_core::{
    Settings, generate,
    settings::{Method, Mode},
    validator::kubernetes::ControlPlane,
};

use crate::expiry::TrustAnchorMonitor;
use crate::kubernetes::{Kubernetes, Pods, monitor_api_server, until_ready};
use crate::store::{Changes, Secret, Store};
use crate::{
    authority::Authority, configuration, flags::Flags, jwks::Jwks, metrics::Metrics, oidc,
    server::Signer, server_cert::ServerCert, validators::Validators,
};

/// File with the DNS search domains, from which the cluster domain is derived.
const RESOLV_CONF: &str = "/etc/resolv.conf";
/// Maximum number of concurrent requests per client address. Each request costs a `TokenReview`,
/// and one client must not starve the others. Excess requests are queued instead of rejected,
/// because all sidecars of a node may share one address.
const MAX_CONCURRENT_CALLS: usize = 32;
/// Each call has one request. Clients are anonymous, so a connection holds only 64 KiB of them.
const WINDOWS: Windows = Windows {
    stream_bytes: 16 * 1024,
    streams: 128,
    message_streams: 0,
};
/// Timeout of a signing request, including the time in the queue. Sidecars retry after a timeout.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum size of a signing request, including the CSR and the token, in bytes.
const MAX_REQUEST_BYTES: usize = 64 * 1024;

/// Validated flags and settings, and the handles that all startup steps share.
struct Context {
    flags: Flags,
    process: Process,
    own: ControlPlane,
    client: Option<Client>,
    settings: Settings,
    metrics: Metrics,
}

/// Starts sentry. Loads the Configuration and the CA, issues sentry's own certificate, and starts
/// the validators and servers.
///
/// # Errors
/// Fails if the flags, the Configuration, the trust bundle or the JWKS are invalid, or the gRPC
/// port cannot be bound. In Kubernetes mode, problems with the Configuration or the trust bundle do
/// not cause an error. Sentry retries loading them instead.
pub async fn start(flags: Flags, process: Process) -> Result<()> {
    flags.check()?;
    let own = ControlPlane {
        namespace: env::var("NAMESPACE").unwrap_or_else(|_| "default".to_owned()),
        trust_domain: flags.trust_domain()?,
    };
    let client = match flags.mode()? {
        Mode::Standalone => None,
        Mode::Kubernetes => Some(client(&flags).await?),
    };
    start_with(own, client, flags, process).await
}

/// Starts sentry with an explicit control plane identity and Kubernetes client. Without a client,
/// the Configuration and the CA are read from files.
///
/// # Errors
/// Fails for the same reasons as [`start`].
pub async fn start_with(
    own: ControlPlane,
    client: Option<Client>,
    flags: Flags,
    process: Process,
) -> Result<()> {
    let context = Context::new(own, client, flags, process).await?;
    let authority = Arc::new(context.authority().await?);
    let pods = context.pods(&authority);
    let identity = context.identity(&authority, pods.clone()).await?;
    let validators = context.validators(pods).await?;
    context.serve_oidc(&authority)?;
    context.serve(authority, validators, &identity).await
}

// === impl Context ===

impl Context {
    async fn new(
        own: ControlPlane,
        client: Option<Client>,
        flags: Flags,
        process: Process,
    ) -> Result<Self> {
        let configuration = match &client {
            None => configuration::from_file(&flags.config)
                .context("failed to load the Configuration")?,
            Some(client) => {
                let namespace = &own.namespace;
                let name = &flags.config;
                let read = || configuration::from_cluster(client.clone(), namespace, name);
                until_ready(client, namespace, read).await
            }
        };
        let settings = Settings::read(&configuration, flags.mode()?);
        let settings = settings.context("failed to load the Configuration")?;
        let metrics = Metrics::default();
        process.metrics(|registry| metrics.register(registry));
        Ok(Self {
            flags,
            process,
            own,
            client,
            settings,
            metrics,
        })
    }

    async fn authority(&self) -> Result<Authority> {
        let config = self.flags.ca_config(&self.own, self.settings.validity)?;
        let open = |store| Authority::open(store, config.clone(), self.metrics.clone());
        let Some(client) = &self.client else {
            return open(Store::Files(config.names.clone())).await;
        };
        let namespaces = self.flags.namespaces(&self.own.namespace);
        let secret = || Store::Secret(Secret::new(client.clone(), namespaces.clone()));
        Ok(until_ready(client, &self.own.namespace, || open(secret())).await)
    }

    /// Issues sentry's own certificate. Also spawns the task that renews the certificate and
    /// reconciles the CA.
    async fn identity(
        &self,
        authority: &Arc<Authority>,
        pods: Option<Arc<Pods>>,
    ) -> Result<Identity> {
        let changes = if let Some(client) = &self.client {
            Changes::in_cluster(client, &self.own.namespace)
        } else {
            let files = self.flags.files();
            Changes::Files(FileWatch::new(files.all().map(Into::into)).await)
        };
        let workload = generate::sentry(&self.own.trust_domain, &self.own.namespace);
        let authority = Arc::clone(authority);
        let metrics = self.metrics.clone();
        let validity = self.settings.validity;
        let cert = ServerCert::new(authority, workload, validity, metrics, pods)?;
        let identity = cert.identity();
        self.spawn("own-certificate", cert.run(changes));
        self.process.health().target("security-provider").ready();
        Ok(identity)
    }

    async fn validators(&self, pods: Option<Arc<Pods>>) -> Result<Validators> {
        let kubernetes = match (&self.client, pods) {
            (Some(client), Some(pods)) => Some(self.kubernetes(client.clone(), pods)?),
            _ => None,
        };
        Ok(Validators {
            default: self.settings.default_method,
            insecure: self.settings.allows(Method::Insecure),
            kubernetes,
            jwks: self.jwks().await?,
        })
    }

    async fn jwks(&self) -> Result<Option<Jwks>> {
        let Some(options) = self.settings.jwks.clone() else {
            return Ok(None);
        };
        let target = self.process.health().target("sentry-jwks-validator");
        let (jwks, refresher) = Jwks::open(options, self.id()?).await?;
        self.spawn("key-set", refresher.run());
        target.ready();
        Ok(Some(jwks))
    }

    fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.process.spawn_until_stopping(name, task);
    }

    fn id(&self) -> Result<SpiffeId> {
        let workload = generate::sentry(&self.own.trust_domain, &self.own.namespace);
        workload
            .spiffe_id()
            .context("failed to build sentry's SPIFFE ID")
    }

    /// In Kubernetes mode, spawns the pod watch and the monitor that reports expiring trust
    /// anchors.
    fn pods(&self, authority: &Arc<Authority>) -> Option<Arc<Pods>> {
        let client = self.client.clone()?;
        let namespaces = self.flags.namespaces(&self.own.namespace);
        let pods = Arc::new(Pods::new(client.clone(), namespaces));
        self.spawn("pods", Arc::clone(&pods).run());
        let authority = Arc::clone(authority);
        let metrics = self.metrics.clone();
        let monitor = TrustAnchorMonitor::new(client, Arc::clone(&pods), authority, metrics);
        self.spawn("trust-anchor-monitor", monitor.run());
        Some(pods)
    }

    fn kubernetes(&self, client: Client, pods: Arc<Pods>) -> Result<Kubernetes> {
        let target = self.process.health().target("api-server");
        let probe = monitor_api_server(client.clone(), target);
        self.spawn("api-server", probe);
        let synced = Arc::clone(&pods);
        let target = "sentry-kubernetes-validator";
        let target = self.process.health().target(target);
        self.spawn("pods-synced", async move {
            synced.synced().await;
            target.ready();
        });
        Ok(Kubernetes::new(client, pods, self.own.clone(), &self.id()?))
    }

    /// Spawns the OIDC server if it is enabled.
    fn serve_oidc(&self, authority: &Arc<Authority>) -> Result<()> {
        let Some(oidc) = self.flags.oidc()? else {
            return Ok(());
        };
        let flags = &self.flags.oidc;
        let address = &flags.oidc_server_listen_address;
        let port = flags.oidc_server_listen_port;
        let server = oidc::Server {
            oidc,
            authority: Arc::clone(authority),
            addresses: trilby_config::listen::addresses(address, port)?,
            certificate: flags.certificate(),
        };
        let target = self.process.health().target("oidc-server");
        let running = server.run(target, self.process.stopping());
        self.process.spawn("oidc-server", running);
        Ok(())
    }

    async fn serve(
        &self,
        authority: Arc<Authority>,
        validators: Validators,
        identity: &Identity,
    ) -> Result<()> {
        let signer = Signer {
            authority,
            validators,
            validity: self.settings.validity,
            namespace: self.own.namespace.clone(),
            domain: self.domain(),
            schedulers: self.flags.schedulers.clone(),
            metrics: self.metrics.clone(),
        };
        let port = self.flags.port;
        let addresses = trilby_config::listen::addresses(&self.flags.listen_address, port)?;
        let listener = Listener::bind_tls(&addresses, identity, Clients::Any, &[b"h2"]).await;
        let listener = listener.with_context(|| format!("failed to listen on port {port}"))?;
        tracing::info!(port, "listening for certificate signing requests");
        let stopping = self.process.stopping();
        let server = trilby_net::grpc(CallLimit::new(MAX_CONCURRENT_CALLS, CALL_TIMEOUT), WINDOWS)
            .timeout(CALL_TIMEOUT)
            .add_service(CaServer::new(signer).max_decoding_message_size(MAX_REQUEST_BYTES))
            .serve_with_incoming_shutdown(listener.incoming(), stopping.cancelled_owned());
        self.process.spawn("sentry-server", server);
        self.process.health().target("sentry-server").ready();
        Ok(())
    }

    /// Returns the cluster's DNS domain. Outside Kubernetes, falls back to the trust domain, as the
    /// scheduler does.
    fn domain(&self) -> String {
        let client = self.client.as_ref();
        let text = client.map(|_| std::fs::read_to_string(RESOLV_CONF));
        let text = text.and_then(Result::ok).unwrap_or_default();
        let domain = trilby_config::cluster_domain(&text);
        domain.unwrap_or(self.own.trust_domain.as_str()).to_owned()
    }
}

async fn client(flags: &Flags) -> Result<Client> {
    trilby_runtime::refuse_root()?;
    let is_set = env::var("NAMESPACE").is_ok_and(|namespace| !namespace.is_empty());
    ensure!(is_set, "NAMESPACE must be set in kubernetes mode");
    let kubeconfig = flags.kubeconfig.as_deref();
    let kubeconfig = kubeconfig.filter(|path| *path != Path::new(""));
    Ok(trilby_k8s::client(kubeconfig).await?)
}
