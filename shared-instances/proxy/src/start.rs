//! Starts the proxy's tasks according to its configuration.

mod app;
mod hosted;
mod replicas;

use std::{future::pending, io, process::ExitCode, sync::Arc};

use axum::{Json, Router, routing::get};
use futures::{FutureExt, future::OptionFuture};
use kube::{Api, Client};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use trilby_identity::{FileCertificate, FileCertificateError};
use trilby_k8s::client;
use trilby_model::shared::Names;
use trilby_runtime::{Process, Service};

use crate::{
    config::Config,
    flags::Flags,
    forwarder::Forwarder,
    guard::Guard,
    header_limits,
    heartbeats::Heartbeats,
    location::AppLocation,
    metrics::{Metrics, Side},
    replicas::Replicas,
    report::Report,
    reserved_ports,
    server::ConnectionLifetime,
    tasks::{ListenError, listen, spawn},
    tls::{KeysError, TlsError},
};

/// An error that prevents the proxy from starting.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A listener cannot be opened.
    #[error(transparent)]
    Listen(#[from] ListenError),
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
    config: Config,
    metrics: Metrics,
    forwarder: Arc<Forwarder>,
    draining: CancellationToken,
}

/// The `SharedInstance` of which this pod is a replica.
#[derive(Clone, Copy)]
struct Instance<'a> {
    names: &'a Names,
    client: &'a Client,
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
    ///
    /// # Errors
    /// Fails if the keys for the relays cannot be loaded.
    pub fn new(flags: Flags) -> Result<Self, KeysError> {
        let config = Config::new(flags)?;
        header_limits::allow(config.read_buffer.unwrap_or_default());
        let metrics = Metrics::default();
        let draining = CancellationToken::new();
        let report = Report::new(&config.revision, draining.clone());
        Ok(Self {
            forwarder: Forwarder::new(config.forwarder.clone(), metrics.clone(), report),
            config,
            metrics,
            draining,
        })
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
            flags: self.config.process.clone(),
            routes: Router::new().route("/scale", get(scale)),
        }
    }

    /// Starts the listeners and background tasks that the flags enable.
    ///
    /// # Errors
    /// Fails if the Kubernetes client cannot be created, or [`Self::start_with`] fails.
    pub async fn start(self, process: Process) -> Result<(), StartError> {
        let reserved = reserved_ports::reserve(&self.config.reserved_ports);
        process.spawn_until_stopping("reserved-ports", async move {
            let _reserved = reserved;
            pending::<()>().await;
        });
        let client = if self.config.uses_kubernetes() {
            Some(client(self.config.kubeconfig.as_deref()).await?)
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
        let replicas = Replicas::new(self.config.replicas.clone(), self.forwarder.clone())?;
        let tls = self.tls(&process).await?;
        let mut introduction = None;
        if let Some((names, client)) = self.config.instance.as_ref().zip(client.as_ref()) {
            let instance = Instance { names, client };
            self.publish_report(instance, &process);
            self.serve_replicas(replicas.clone(), &process)?;
            let peers = self.start_hosted(instance, replicas.clone(), tls.clone(), &process)?;
            introduction = Some(self.follow_replicas(instance, replicas.clone(), peers, &process));
        }
        if *self.config.location() != AppLocation::None {
            let introduction = OptionFuture::from(introduction).map(drop);
            self.start_app(client.as_ref(), introduction, &process);
        }
        if let Some((client, name)) = client.as_ref().zip(self.config.lease.clone()) {
            self.follow_lease(client, name, &process);
        }
        self.start_guard(replicas, tls, &process).await
    }

    fn publish_report(&self, instance: Instance<'_>, process: &Process) {
        let api = Api::namespaced(instance.client.clone(), &self.config.namespace);
        let report = self.forwarder.report().clone();
        process.spawn_until_stopping("load", report.clone().measure(self.metrics.clone()));
        process.spawn_until_stopping("problems", report.clone().expire_problems());
        let publishing = report.publish(api, instance.names.usage(), self.config.pod.clone());
        process.spawn_until_stopping("usage", publishing);
    }

    async fn start_guard(
        &self,
        replicas: Arc<Replicas>,
        tls: Option<TlsAcceptor>,
        process: &Process,
    ) -> Result<(), StartError> {
        let config = &self.config;
        if let Some(tokens) = config.guard.tokens.clone() {
            tokens.read().await;
            spawn(process, "api-tokens", tokens.follow(process.stopping()));
        }
        let guard = Guard::new(config.guard.clone(), replicas.clone(), self.metrics.clone());
        if let Some((keys, path)) = config.relay_keys.clone() {
            process.spawn_until_stopping("relay-keys", keys.clone().follow(path));
            let listeners = &config.listeners;
            let listener = listen("relays", &listeners.address, listeners.relay_port)?;
            let heartbeats = Heartbeats::new(replicas, self.lifetime(process));
            let daprd = &config.replicas;
            let checking = heartbeats
                .clone()
                .check(daprd.daprd_public, daprd.daprd_grpc);
            process.spawn_until_stopping("heartbeats", checking);
            let serving =
                guard
                    .clone()
                    .serve_relays(listener, keys, heartbeats, self.lifetime(process));
            spawn(process, "relays", serving);
        }
        let ports = [
            (
                "http-guard",
                config.listeners.http_port,
                config.replicas.daprd_http,
            ),
            (
                "grpc-guard",
                config.listeners.grpc_port,
                config.replicas.daprd_grpc,
            ),
        ];
        for (name, port, daprd) in ports {
            let Some(port) = port else { continue };
            let listener = listen(name, &config.listeners.address, port)?;
            let serving = guard
                .clone()
                .serve(listener, tls.clone(), daprd, self.lifetime(process));
            spawn(process, name, serving);
        }
        Ok(())
    }

    async fn tls(&self, process: &Process) -> Result<Option<TlsAcceptor>, FileCertificateError> {
        let Some((chain, key)) = self.config.listeners.tls.clone() else {
            return Ok(None);
        };
        let certificate = FileCertificate::read(chain, key).await?;
        let tls = certificate.server(&[b"h2", b"http/1.1"])?;
        process.spawn_until_stopping("certificate", certificate.follow());
        Ok(Some(tls.into()))
    }

    fn until_stopped(&self, process: &Process) -> ConnectionLifetime {
        ConnectionLifetime::until_stopped(process.stopping(), self.config.listeners.drain_timeout)
    }

    fn lifetime(&self, process: &Process) -> ConnectionLifetime {
        ConnectionLifetime {
            draining: self.draining.clone(),
            stopping: process.stopping(),
            drain_timeout: self.config.listeners.drain_timeout,
            max_age: self.config.listeners.max_connection_age,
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
                tracing::info!("draining: asking clients to reconnect to another replica");
                draining.cancel();
            }
        });
        Ok(())
    }
}
