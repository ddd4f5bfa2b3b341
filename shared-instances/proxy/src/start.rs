//! Starts the proxy's tasks according to its flags.

mod hosted;
mod relay;

use std::{convert::Infallible, io, net::SocketAddr, process::ExitCode, sync::Arc, time::Duration};

use axum::{Json, Router, routing::get};
use futures::{StreamExt, stream};
use kube::{Api, Client};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tokio::{
    signal::unix::{SignalKind, signal},
    time::timeout,
};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use trilby_config::listen::{ListenAddressError, addresses};
use trilby_identity::{FileCertificate, FileCertificateError};
use trilby_k8s::client;
use trilby_net::Listener;
use trilby_runtime::{Process, Service};

use crate::{
    endpoints, exclusive,
    flags::Flags,
    forwarder::Forwarder,
    guard::Guard,
    handover,
    metrics::{Metrics, Side},
    replicas::{Replicas, TlsError},
    server::{ConnectionLifetime, MAX_IDLE_CONNECTIONS},
    settings::positive,
};

/// Maximum time for which daprd waits until its pod is among the endpoints of the instance.
const LISTING_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum time for which daprd then waits until the other replicas know its pod. It exceeds the
/// longest backoff of their watches.
const INTRODUCTION_TIMEOUT: Duration = Duration::from_secs(45);

/// An error that prevents the proxy from starting.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A listen address is invalid.
    #[error(transparent)]
    Address(#[from] ListenAddressError),
    /// A listener cannot be opened.
    #[error("failed to open the {port} listener on {addresses:?}")]
    Listen {
        /// Name of the listener.
        port: &'static str,
        /// The addresses that were tried.
        addresses: Vec<SocketAddr>,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// The Kubernetes client cannot be created. The proxy needs this client to watch the
    /// `EndpointSlice`s and the Lease.
    #[error("failed to create the Kubernetes client")]
    Kubernetes(#[from] trilby_k8s::ClientError),
    /// The TLS certificate or its key cannot be loaded.
    #[error("failed to load the TLS certificate")]
    Certificate(#[from] FileCertificateError),
    /// The key for the connections between replicas cannot be created.
    #[error("failed to configure TLS between the replicas")]
    ReplicaTls(#[from] TlsError),
    /// The handler for the preStop hook's signal cannot be installed.
    #[error("failed to install the drain signal handler")]
    Signal(#[source] io::Error),
}

/// A configured proxy that has not started yet.
#[derive(Debug)]
pub struct Proxy {
    flags: Flags,
    metrics: Metrics,
    forwarder: Arc<Forwarder>,
    draining: CancellationToken,
    /// Canceled when this pod is among the endpoints of the instance.
    listed: CancellationToken,
}

/// Tells the proxy with the given process ID to drain its clients. A preStop hook calls this
/// function. The request is sent as a signal, not through a port. Other processes on the pod's
/// network therefore cannot trigger a drain.
pub fn signal_drain(process: i32) -> ExitCode {
    let sent = Pid::from_raw(process).map(|pid| kill_process(pid, Signal::USR1));
    match sent {
        Some(Ok(())) => ExitCode::SUCCESS,
        Some(Err(error)) => {
            eprintln!("failed to send the drain signal to process {process}: {error}");
            ExitCode::FAILURE
        }
        None => {
            eprintln!("{process} is not a valid process ID");
            ExitCode::FAILURE
        }
    }
}

// === impl Proxy ===

impl Proxy {
    /// Creates a proxy from its flags.
    pub fn new(flags: Flags) -> Self {
        let metrics = Metrics::default();
        let settings = flags.app.settings(flags.own_address(), &metrics);
        Self {
            forwarder: Forwarder::new(settings, metrics.clone()),
            draining: CancellationToken::new(),
            listed: CancellationToken::new(),
            metrics,
            flags,
        }
    }

    /// Returns the service description for [`trilby_runtime::run`]. The description adds a `/scale`
    /// path to the health port, which returns these numbers as JSON for autoscalers:
    ///
    /// - `pending`: calls that wait for an endpoint
    /// - `outstanding`: pending calls, and calls that the app is handling
    /// - `ready`: ready endpoints
    pub fn service(&self) -> Service {
        let forwarder = self.forwarder.clone();
        let in_flight = self.metrics.in_flight(Side::App);
        let scale = async move || {
            let pending = forwarder.pending();
            let ready = forwarder.counts().ready;
            let outstanding = pending + usize::try_from(in_flight.get()).unwrap_or_default();
            Json(json!({ "pending": pending, "outstanding": outstanding, "ready": ready }))
        };
        Service {
            name: "proxy",
            flags: self.flags.process.clone(),
            routes: Router::new().route("/scale", get(scale)),
        }
    }

    /// Starts the listeners and background tasks that the flags enable.
    ///
    /// # Errors
    /// Fails if the Kubernetes client cannot be created, or [`Self::start_with`] fails.
    pub async fn start(self, process: Process) -> Result<(), StartError> {
        if let Some(host) = &self.flags.relay_to {
            return self.start_relay(host, &process);
        }
        let app = &self.flags.app;
        let watches = app.app_service.is_some()
            || app.lease.is_some()
            || self.flags.hosted.instance.is_some();
        let client = if watches {
            Some(client(app.kubeconfig.as_deref()).await?)
        } else {
            None
        };
        self.start_with(client, process).await
    }

    /// Starts the proxy with the given Kubernetes client. The client is needed only to watch a
    /// Service, a Lease or API keys.
    ///
    /// # Errors
    /// Fails if a listener cannot be opened, the TLS certificate cannot be loaded, or the signal
    /// handler cannot be installed.
    pub async fn start_with(
        self,
        client: Option<Client>,
        process: Process,
    ) -> Result<(), StartError> {
        process.metrics(|registry| self.metrics.register(registry));
        self.handle_drain_signal(&process)?;
        let replicas = Replicas::new(self.flags.replica_settings(), self.forwarder.clone())?;
        if self.flags.app.is_configured() {
            let may_start = self.follow_app(client.clone(), replicas.clone(), &process);
            self.start_forwarder(replicas.clone(), may_start, &process);
            self.follow_lease(client.clone(), &process);
        }
        let tls = self.tls(&process).await?;
        self.start_hosted(client, &replicas, tls.clone(), &process)?;
        self.start_guard(replicas, tls, &process).await
    }

    /// daprd takes no jobs, messages or actors until the forwarder's port is open (Dapr:
    /// `pkg/runtime/runtime.go`, `blockUntilAppIsReady`). An actor can save its state only if the other
    /// replicas know its host, so the port also waits until they know this pod.
    fn start_forwarder(
        &self,
        replicas: Arc<Replicas>,
        may_start: CancellationToken,
        process: &Process,
    ) {
        let address = self.flags.app.forwarder_listen_address.clone();
        let port = self.flags.app.forwarder_port;
        let stopping = process.stopping();
        let lifetime = self.until_stopped(process);
        let forwarder = self.forwarder.clone();
        let listed = self.listed.clone();
        let may_open = async move {
            if timeout(LISTING_TIMEOUT, listed.cancelled()).await.is_err() {
                tracing::warn!("failed to find this pod among the endpoints of the instance");
            }
            if timeout(INTRODUCTION_TIMEOUT, replicas.wait_until_known())
                .await
                .is_err()
            {
                tracing::warn!(
                    "another replica does not know this pod; its actors may fail to save their state"
                );
            }
            may_start.cancelled().await;
        };
        process.spawn("forwarder", async move {
            let waited = lifetime.stopping.run_until_cancelled(may_open);
            if waited.await.is_some() {
                let listener = listen("forwarder", &address, port)?;
                forwarder.serve(listener, lifetime).await;
            }
            Ok::<(), StartError>(())
        });
        let checking = self.forwarder.clone().check(stopping.clone());
        spawn(process, "app-health", checking);
        let watching = self.forwarder.clone().watch_config(stopping);
        spawn(process, "app-config", watching);
    }

    fn follow_lease(&self, client: Option<Client>, process: &Process) {
        let app = &self.flags.app;
        let (Some(client), Some(name), Some(exclusive)) =
            (client, &app.lease, self.forwarder.exclusive())
        else {
            return;
        };
        let following = exclusive::follow(
            exclusive.clone(),
            Api::namespaced(client, &app.namespace),
            name.clone(),
            process.health().clone(),
            self.draining.clone(),
            process.stopping(),
        );
        spawn(process, "lease", following);
    }

    /// Returns a token that is canceled when daprd may reach the app.
    fn follow_app(
        &self,
        client: Option<Client>,
        replicas: Arc<Replicas>,
        process: &Process,
    ) -> CancellationToken {
        let app = &self.flags.app;
        let may_start = CancellationToken::new();
        if let (Some(client), Some(service)) = (client, &app.app_service) {
            let watch = |service: &str, port| {
                endpoints::service_endpoints(client.clone(), &app.namespace, service, port)
            };
            let bound = watch(service, app.port());
            let names = self.flags.hosted.instance.as_ref();
            let sidecars = names.map(|names| watch(&names.sidecar_service(), None));
            let none = || stream::iter([Vec::new()]).right_stream();
            let sidecars = sidecars.map_or_else(none, StreamExt::left_stream);
            let token = may_start.clone();
            let delay = positive(app.handover_delay);
            process.spawn_until_stopping("endpoints", async move {
                Box::pin(handover::follow(&replicas, bound, sidecars, token, delay)).await;
            });
            return may_start;
        }
        if let Some(host) = app.app_address.clone() {
            let forwarder = self.forwarder.clone();
            let stopping = process.stopping();
            let interval = positive(app.app_resolve_interval);
            let following = endpoints::follow_host(forwarder, host, interval, stopping);
            spawn(process, "endpoints", following);
        }
        may_start.cancel();
        may_start
    }

    async fn start_guard(
        &self,
        replicas: Arc<Replicas>,
        tls: Option<TlsAcceptor>,
        process: &Process,
    ) -> Result<(), StartError> {
        let flags = &self.flags.guard;
        let settings = flags.settings();
        if let Some(tokens) = settings.tokens.clone() {
            tokens.read().await;
            spawn(process, "api-tokens", tokens.follow(process.stopping()));
        }
        let guard = Guard::new(settings, replicas, self.metrics.clone());
        let ports = [
            ("http-guard", flags.http_port, flags.daprd_http_port),
            ("grpc-guard", flags.grpc_port, flags.daprd_grpc_port),
        ];
        for (name, port, daprd) in ports.into_iter().filter(|(_, port, _)| *port != 0) {
            let listener = listen(name, &flags.guard_listen_address, port)?;
            let to = SocketAddr::new(flags.daprd_address, daprd);
            let serving = guard
                .clone()
                .serve(listener, tls.clone(), to, self.lifetime(process));
            spawn(process, name, serving);
        }
        Ok(())
    }

    async fn tls(&self, process: &Process) -> Result<Option<TlsAcceptor>, FileCertificateError> {
        let flags = &self.flags.guard;
        let (Some(chain), Some(key)) = (flags.tls_cert_file.clone(), flags.tls_key_file.clone())
        else {
            return Ok(None);
        };
        let certificate = FileCertificate::read(chain, key).await?;
        let tls = certificate.server(&[b"h2", b"http/1.1"])?;
        process.spawn_until_stopping("certificate", certificate.follow());
        Ok(Some(tls.into()))
    }

    fn until_stopped(&self, process: &Process) -> ConnectionLifetime {
        ConnectionLifetime::until_stopped(process.stopping(), positive(self.flags.drain_timeout))
    }

    fn lifetime(&self, process: &Process) -> ConnectionLifetime {
        ConnectionLifetime {
            draining: self.draining.clone(),
            stopping: process.stopping(),
            drain_timeout: positive(self.flags.drain_timeout),
            max_age: positive(self.flags.guard.max_connection_age),
        }
    }

    /// Handles the drain signal, which arrives before daprd stops. After the signal, the proxy asks its
    /// clients to reconnect. It stays ready, because a Service falls back to a terminating pod only
    /// while that pod passes its probe.
    fn handle_drain_signal(&self, process: &Process) -> Result<(), StartError> {
        let mut drain = signal(SignalKind::user_defined1()).map_err(StartError::Signal)?;
        let draining = self.draining.clone();
        process.spawn_until_stopping("drain", async move {
            while drain.recv().await.is_some() {
                tracing::info!("draining: asking clients to reconnect to another instance");
                draining.cancel();
            }
        });
        Ok(())
    }
}

fn spawn(process: &Process, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
    process.spawn(name, async move {
        task.await;
        Ok::<(), Infallible>(())
    });
}

fn listen(name: &'static str, address: &str, port: u16) -> Result<Listener, StartError> {
    let addresses = addresses(address, port)?;
    Listener::bind(&addresses, MAX_IDLE_CONNECTIONS).map_err(|source| StartError::Listen {
        port: name,
        addresses,
        source,
    })
}
