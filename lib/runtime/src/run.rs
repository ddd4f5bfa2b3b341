//! The lifecycle of a service: startup, task supervision, graceful shutdown and exit code.

use std::{
    future::{pending, ready},
    process::ExitCode,
    sync::Arc,
    time::Duration,
};

use axum::{
    Router,
    http::{HeaderValue, header::CONNECTION},
    middleware::map_response,
    response::Response,
};
use prometheus_client::registry::Registry;
use tokio::{
    runtime::{Builder, Runtime},
    sync::mpsc::UnboundedReceiver,
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use trilby_net::Listener;

use crate::{
    BoxError, Flags, Health,
    log::{self, chain},
    memory,
    metrics::Metrics,
    os::{Signals, raise_open_files},
    tasks::{Ended, Tasks},
};

/// Maximum time from a shutdown signal to exit. By default, Kubernetes kills a pod after 30 s.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum number of tokio worker threads. More threads would cost memory and would not benefit a
/// control plane.
const MAX_WORKERS: usize = 4;

/// Maximum number of connections that may wait for their clients to send data. The limit applies
/// separately to the health port and the metrics port. The kubelet and Prometheus need only a few
/// connections.
const MAX_WAITING: usize = 256;
/// Maximum request body size on the health and metrics ports, in bytes. Clients of these ports have
/// no reason to send a body.
const MAX_BODY_BYTES: usize = 16 * 1024;

/// The description of a service that [`run`] starts.
#[derive(Debug)]
pub struct Service {
    /// The service name in logs, such as `sentry`. If one process runs several services, this is a
    /// comma-separated list of their names.
    pub name: &'static str,
    /// The logging, health and metrics flags.
    pub flags: Flags,
    /// Additional routes to serve on the health port, next to `/healthz` and `/livez`.
    pub routes: Router,
}

/// A handle to the running process, for spawning tasks and registering health conditions and
/// metrics. Clones share the same state.
#[derive(Clone, Debug)]
pub struct Process {
    health: Health,
    metrics: Metrics,
    tasks: Tasks,
    /// Canceled by the shutdown signal. `stopping` follows after the shutdown delay.
    terminating: CancellationToken,
    stopping: CancellationToken,
    /// The work that must finish between the shutdown signal and `stopping`.
    postponements: TaskTracker,
}

/// Runs a service until it receives a shutdown signal or fails, and returns the exit code.
///
/// The exit code is 0 after a shutdown on SIGINT or SIGTERM. It is 1 if startup failed, or if a
/// task failed or exited unexpectedly. It is also 1 if a second signal interrupted the graceful
/// shutdown. Invalid flags cause exit code 2 before this function is called.
pub fn run<F, Fut, E>(service: Service, start: F) -> ExitCode
where
    F: FnOnce(Process) -> Fut,
    Fut: Future<Output = Result<(), E>> + Send + 'static,
    E: Into<BoxError>,
{
    run_on(cores(), service, start)
}

/// Runs a service like [`run`], but sizes the worker thread pool for `cores` CPU cores (at least
/// 1).
pub fn run_on<F, Fut, E>(cores: usize, service: Service, start: F) -> ExitCode
where
    F: FnOnce(Process) -> Fut,
    Fut: Future<Output = Result<(), E>> + Send + 'static,
    E: Into<BoxError>,
{
    if let Err(error) = log::init(&service.flags) {
        eprintln!("{}: {}", service.name, chain(&error));
        return ExitCode::FAILURE;
    }
    raise_open_files();
    memory::bound_heaps();
    match runtime(cores).map_err(BoxError::from).and_then(|runtime| {
        let result = runtime.block_on(supervise(service, start));
        // Do not wait again for tasks that outlived the drain.
        runtime.shutdown_background();
        result
    }) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!(fatal = true, "{}", chain(&*error));
            ExitCode::FAILURE
        }
    }
}

/// Returns the number of cores that this process can use, taking its CPU limit into account.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

fn runtime(cores: usize) -> std::io::Result<Runtime> {
    if cores <= 1 {
        // A pool with one worker would take more CPU time for each call.
        return Builder::new_current_thread().enable_all().build();
    }
    Builder::new_multi_thread()
        .worker_threads(cores.clamp(1, MAX_WORKERS))
        .enable_all()
        .build()
}

/// Runs a service like [`run`], but inside an existing tokio runtime. Returns when the service has
/// stopped.
///
/// # Errors
/// Fails if startup fails, a task fails or exits unexpectedly, or a second signal interrupts the
/// graceful shutdown.
pub async fn supervise<F, Fut, E>(service: Service, start: F) -> Result<(), BoxError>
where
    F: FnOnce(Process) -> Fut,
    Fut: Future<Output = Result<(), E>> + Send + 'static,
    E: Into<BoxError>,
{
    let mut signals = Signals::new()?;
    tracing::info!(
        "starting {} version {}",
        service.name,
        env!("CARGO_PKG_VERSION")
    );
    let delay = service.flags.shutdown_delay();
    let (tasks, mut ends) = Tasks::new();
    let process = Process::new(tasks);
    // The health and metrics servers keep running until the last task has finished.
    let (servers, mut server_ends) = Tasks::new();
    // Register this condition before the servers listen, so that the process never reports healthy
    // before it has started.
    let started = process.health.target(START);
    process
        .start_servers(&service.flags, service.routes, &servers)
        .await?;
    process.spawn_until_stopping("memory", async {
        memory::trim_periodically().await;
    });
    let starting = start(process.clone());
    let stopping = process.stopping();
    process.tasks.spawn(START, async move {
        tokio::select! {
            () = stopping.cancelled() => Ok(()),
            result = starting => result.map(|()| started.ready()),
        }
    });
    let outcome = tokio::select! {
        () = process.wait_for_shutdown(&mut signals, delay) => Ok(()),
        error = unexpected_end(&mut ends) => Err(error),
        Some(ended) = server_ends.recv() => Err(failure(ended)),
    };
    process.stopping.cancel();
    process
        .drain(&mut signals, STOP_TIMEOUT.saturating_sub(delay))
        .await?;
    outcome
}

/// Name of the startup task, which is the only task that is expected to finish. The service counts
/// as started once this task finishes.
const START: &str = "start";

/// Name of the readiness condition that fails once a shutdown signal is received.
const NOT_STOPPING: &str = "not-stopping";

async fn unexpected_end(ends: &mut UnboundedReceiver<Ended>) -> BoxError {
    loop {
        match ends.recv().await {
            Some(Ended {
                name: START,
                result: Ok(()),
            }) => {}
            Some(ended) => return failure(ended),
            None => return "the task supervisor's channel closed unexpectedly".into(),
        }
    }
}

fn failure(Ended { name, result }: Ended) -> BoxError {
    match result {
        Ok(()) => format!("{name} exited unexpectedly").into(),
        Err(error) => format!("{name} failed: {}", chain(&*error)).into(),
    }
}

// === impl Process ===

impl Process {
    fn new(tasks: Tasks) -> Self {
        let health = Health::default();
        let metrics = Metrics::new();
        Self {
            health,
            metrics,
            tasks,
            terminating: CancellationToken::new(),
            stopping: CancellationToken::new(),
            postponements: TaskTracker::new(),
        }
    }

    /// Returns the readiness conditions and loop monitors behind `/healthz` and `/livez`.
    pub fn health(&self) -> &Health {
        &self.health
    }

    /// Registers metrics. Use the full name of each metric, but omit the `_total` suffix of
    /// counters.
    pub fn metrics(&self, with: impl FnOnce(&mut Registry)) {
        self.metrics.register(with);
    }

    /// Appends the output of `source` to every scrape, to expose the metrics of a child process.
    /// The output must be in the Prometheus text format.
    pub fn append_metrics<F>(&self, source: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = String> + Send + 'static,
    {
        self.metrics.append(Arc::new(move || Box::pin(source())));
    }

    /// Spawns a supervised task. If the task exits before the [`stopping`](Self::stopping) token is
    /// canceled, the process shuts down with exit code 1.
    ///
    /// The liveness check fails while the task is stalled. A task is stalled once it has been
    /// spinning or blocking its thread for
    /// [`LoopMonitor::STALL_TIMEOUT`](crate::LoopMonitor::STALL_TIMEOUT). To also limit the time
    /// that a loop spends in `.await`, use [`Health::monitor`] or [`monitored`](crate::monitored).
    pub fn spawn<E: Into<BoxError>>(
        &self,
        name: &'static str,
        task: impl Future<Output = Result<(), E>> + Send + 'static,
    ) {
        let monitor = self.health.monitor(name);
        self.tasks.spawn(name, monitor.instrument(task));
    }

    /// Spawns a supervised task that is dropped during shutdown, when the
    /// [`stopping`](Self::stopping) token is canceled. If the task finishes before then, the
    /// process keeps running.
    pub fn spawn_until_stopping(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let stopping = self.stopping();
        self.spawn(name, async move {
            stopping.run_until_cancelled(task).await;
            stopping.cancelled().await;
            Ok::<(), !>(())
        });
    }

    /// Runs `work` after the shutdown signal, and keeps all tasks running until it has finished. Only
    /// a second signal or the kubelet's grace period limits that time.
    pub fn postpone_shutdown(&self, work: impl Future<Output = ()> + Send + 'static) {
        let terminating = self.terminating.clone();
        let postponement = self.postponements.track_future(async move {
            terminating.cancelled().await;
            work.await;
        });
        self.spawn_until_stopping("postponed-shutdown", postponement);
    }

    /// Returns a token that is canceled during shutdown, when the process starts stopping its
    /// tasks. Tasks must then finish promptly.
    pub fn stopping(&self) -> CancellationToken {
        self.stopping.clone()
    }

    /// Makes each response of `router` close its HTTP/1.1 connection during the shutdown delay.
    ///
    /// A client would otherwise keep using its connections until the server closes them, and a request
    /// that it sends at that moment would fail. The API server does not repeat the call of a webhook.
    pub fn without_keep_alive_when_terminating(&self, router: Router) -> Router {
        let terminating = self.terminating.clone();
        router.layer(map_response(move |mut response: Response| {
            if terminating.is_cancelled() {
                let close = HeaderValue::from_static("close");
                response.headers_mut().insert(CONNECTION, close);
            }
            ready(response)
        }))
    }

    async fn start_servers(
        &self,
        flags: &Flags,
        routes: Router,
        servers: &Tasks,
    ) -> Result<(), BoxError> {
        let exporter = self.health.target("metrics-exporter");
        let healthz = self.health.target("healthz-server");
        if flags.enable_metrics {
            let address = (&*flags.metrics_listen_address, flags.metrics_port);
            open(
                "metrics-exporter",
                address,
                self.metrics.clone().router(),
                servers,
            )
            .await?;
        }
        exporter.ready();
        let address = (&*flags.healthz_listen_address, flags.healthz_port);
        let served = routes.merge(self.health.clone().router());
        open("healthz-server", address, served, servers).await?;
        healthz.ready();
        Ok(())
    }

    /// Waits for a shutdown signal. Then marks the process as not ready and waits for `delay`. The
    /// delay gives Kubernetes time to route new connections elsewhere. A second signal skips the
    /// delay.
    async fn wait_for_shutdown(&self, signals: &mut Signals, delay: Duration) {
        signals.next().await;
        self.health.target(NOT_STOPPING).unready();
        self.terminating.cancel();
        self.postponements.close();
        let delayed = async {
            tokio::time::sleep(delay).await;
            self.postponements.wait().await;
        };
        tokio::select! {
            () = delayed => {}
            () = signals.next() => {}
        }
    }

    async fn drain(&self, signals: &mut Signals, timeout: Duration) -> Result<(), BoxError> {
        self.health.target(NOT_STOPPING).unready();
        tracing::info!("stopping");
        tokio::select! {
            () = self.tasks.ended() => Ok(()),
            () = signals.next() => Err("graceful shutdown was interrupted by a second signal".into()),
            () = tokio::time::sleep(timeout) => {
                tracing::warn!(tasks = ?self.tasks.running(), "timed out waiting for tasks to stop");
                Ok(())
            }
        }
    }
}

#[expect(
    clippy::unused_async,
    reason = "binding needs a tokio runtime, and async makes callers run inside one"
)]
async fn open(
    name: &'static str,
    (address, port): (&str, u16),
    router: Router,
    servers: &Tasks,
) -> Result<(), BoxError> {
    let addresses = trilby_config::listen::addresses(address, port)?;
    let listener = Listener::bind(&addresses, MAX_WAITING);
    let listener =
        listener.map_err(|error| format!("{name} failed to listen on {addresses:?}: {error}"))?;
    servers.spawn(name, async move {
        trilby_net::http::serve(listener, router, MAX_BODY_BYTES, pending()).await;
        Ok::<_, !>(())
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use axum::{body::Body, http::Request};
    use futures::FutureExt;
    use tokio::{
        sync::oneshot,
        time::{advance, sleep},
    };
    use tower::Service as _;

    use super::*;
    use crate::LoopMonitor;

    #[tokio::test]
    async fn responses_close_their_connections_only_after_the_shutdown_signal() {
        let process = Process::new(Tasks::new().0);
        let mut router = process.without_keep_alive_when_terminating(Router::new());
        let mut connection_header = async || {
            let response = router.call(Request::new(Body::empty())).await.unwrap();
            response.headers().get(CONNECTION).cloned()
        };
        assert_eq!(connection_header().await, None);
        process.terminating.cancel();
        assert_eq!(connection_header().await.unwrap(), "close");
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_that_does_not_yield_is_stalled_until_it_yields() {
        let process = Process::new(Tasks::new().0);
        let health = process.health().clone();
        let (report, stalled) = oneshot::channel();
        process.spawn_until_stopping("controller", async move {
            // Moves the clock within one poll, as a busy loop or a deadlock does.
            advance(LoopMonitor::STALL_TIMEOUT).now_or_never();
            report.send(health.stalled()).unwrap();
        });
        assert_eq!(stalled.await.unwrap(), ["controller"]);
        assert!(process.health().is_live());
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_is_stalled_while_a_monitored_operation_hangs() {
        let process = Process::new(Tasks::new().0);
        let (complete, operation) = oneshot::channel();
        process.spawn_until_stopping("certificate", async move {
            crate::monitored(operation).await.unwrap();
        });
        sleep(LoopMonitor::STALL_TIMEOUT * 2).await;
        assert_eq!(process.health().stalled(), ["certificate"]);
        complete.send(()).unwrap();
        sleep(LoopMonitor::STALL_TIMEOUT).await;
        assert!(process.health().is_live());
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_that_awaits_a_response_is_not_stalled() {
        let process = Process::new(Tasks::new().0);
        process.spawn_until_stopping("controller", pending());
        sleep(LoopMonitor::STALL_TIMEOUT * 100).await;
        assert!(process.health().is_live());
    }
}
