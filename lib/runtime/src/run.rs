//! From flags to an exit code: start, supervise, drain.

use std::{convert::Infallible, future::pending, process::ExitCode, sync::Arc, time::Duration};

use axum::Router;
use prometheus_client::registry::Registry;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::{
    runtime::{Builder, Runtime},
    signal::unix::{Signal, SignalKind, signal},
    sync::mpsc::UnboundedReceiver,
};
use tokio_util::sync::CancellationToken;
use trilby_net::Listener;

use crate::{
    BoxError, Flags, Health,
    log::{self, chain},
    memory,
    metrics::Metrics,
    tasks::{Ended, Tasks},
};

/// How long a process may go on after it was asked to stop. Kubernetes kills a pod after 30 s.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// More workers than this cost memory that a control plane has no use for.
const MAX_WORKERS: usize = 4;

/// Connections of the health port, and of the metrics port, that wait for their clients. The
/// kubelet and Prometheus need a handful.
const MAX_WAITING: usize = 256;
/// Nobody has anything to send to these ports.
const LARGEST_BODY: usize = 16 * 1024;

/// What [`run`] needs to know of a service.
#[derive(Debug)]
pub struct Service {
    /// The name in logs, such as `sentry`; where one process is several services, theirs by commas.
    pub name: &'static str,
    /// Logs, health and metrics.
    pub flags: Flags,
    /// What the health port serves besides `/healthz`.
    pub routes: Router,
}

/// A running process, as its tasks see it. Clones are the same process.
#[derive(Clone, Debug)]
pub struct Process {
    health: Health,
    metrics: Metrics,
    tasks: Tasks,
    stopping: CancellationToken,
}

/// Runs a service until a signal or a failure, and says how it ended.
///
/// 0: asked to stop by SIGINT or SIGTERM. 1: the start or any task failed or ended unexpectedly, or a
/// second signal cut the drain short. (2, a wrong flag, is decided before.)
pub fn run<F, Fut, E>(service: Service, start: F) -> ExitCode
where
    F: FnOnce(Process) -> Fut,
    Fut: Future<Output = Result<(), E>> + Send + 'static,
    E: Into<BoxError>,
{
    run_on(cores(), service, start)
}

/// Runs a service like [`run`], with worker threads for only this many cores (at least 1).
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
        // Whatever outlived its drain is not waited for a second time.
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
    Builder::new_multi_thread()
        .worker_threads(cores.clamp(1, MAX_WORKERS))
        .enable_all()
        .build()
}

/// The same within a runtime that is there already: ends with the service.
///
/// # Errors
/// If the start or any task failed or ended unexpectedly, or a second signal cut the drain short.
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
    // Health and metrics answer until the last task has ended.
    let (servers, mut server_ends) = Tasks::new();
    // Known before the servers listen: nobody may find the process healthy before it is started.
    let started = process.health.target(START);
    process
        .start_servers(&service.flags, service.routes, &servers)
        .await?;
    process.spawn_until_stopping("memory", async {
        memory::give_back().await;
    });
    let (starting, stopping) = (start(process.clone()), process.stopping());
    process.tasks.spawn(START, async move {
        tokio::select! {
            () = stopping.cancelled() => Ok(()),
            result = starting => result.map(|()| started.ready()),
        }
    });
    let outcome = tokio::select! {
        () = process.asked_to_stop(&mut signals, delay) => Ok(()),
        error = unexpected_end(&mut ends) => Err(error),
        Some(ended) = server_ends.recv() => Err(failure(ended)),
    };
    process.stopping.cancel();
    process
        .drain(&mut signals, STOP_TIMEOUT.saturating_sub(delay))
        .await?;
    outcome
}

/// The one task that may end: its end says that the service is started.
const START: &str = "start";

/// The condition that is missed from the signal on.
const NOT_STOPPING: &str = "not-stopping";

async fn unexpected_end(ends: &mut UnboundedReceiver<Ended>) -> BoxError {
    loop {
        match ends.recv().await {
            Some(Ended {
                name: START,
                result: Ok(()),
            }) => {}
            Some(ended) => return failure(ended),
            None => return "the supervisor lost its tasks".into(),
        }
    }
}

fn failure(Ended { name, result }: Ended) -> BoxError {
    match result {
        Ok(()) => format!("{name} ended unexpectedly").into(),
        Err(error) => format!("{name} failed: {}", chain(&*error)).into(),
    }
}

// === impl Process ===

impl Process {
    fn new(tasks: Tasks) -> Self {
        let (health, metrics) = (Health::default(), Metrics::new());
        Self {
            health,
            metrics,
            tasks,
            stopping: CancellationToken::new(),
        }
    }

    /// The named conditions behind `/healthz`.
    pub fn health(&self) -> &Health {
        &self.health
    }

    /// Registers metrics under their full names; a counter's name comes without `_total`.
    pub fn metrics(&self, with: impl FnOnce(&mut Registry)) {
        self.metrics.register(with);
    }

    /// Serves with them what a process of this one's own counts, in Prometheus' text format.
    pub fn append_metrics<F>(&self, source: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = String> + Send + 'static,
    {
        self.metrics.append(Arc::new(move || Box::pin(source())));
    }

    /// Starts a task whose end, unless [`stopping`](Self::stopping) is cancelled, stops the
    /// process with exit code 1.
    ///
    /// The process is not live while the task has been spinning or blocking its thread for
    /// [`LoopMonitor::STALL_TIMEOUT`](crate::LoopMonitor::STALL_TIMEOUT). To also limit the time
    /// that a loop spends in `.await`, use [`Health::monitor`] or
    /// [`monitored`](crate::monitored).
    pub fn spawn<E: Into<BoxError>>(
        &self,
        name: &'static str,
        task: impl Future<Output = Result<(), E>> + Send + 'static,
    ) {
        let monitor = self.health.monitor(name);
        self.tasks.spawn(name, monitor.instrument(task));
    }

    /// Starts a task that is dropped when the drain begins. It may come to its end before.
    pub fn spawn_until_stopping(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let stopping = self.stopping();
        self.spawn(name, async move {
            stopping.run_until_cancelled(task).await;
            stopping.cancelled().await;
            Ok::<(), Infallible>(())
        });
    }

    /// Cancelled when the drain begins; tasks then end by themselves, soon.
    pub fn stopping(&self) -> CancellationToken {
        self.stopping.clone()
    }

    async fn start_servers(
        &self,
        flags: &Flags,
        routes: Router,
        servers: &Tasks,
    ) -> Result<(), BoxError> {
        let (exporter, healthz) = (
            self.health.target("metrics-exporter"),
            self.health.target("healthz-server"),
        );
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

    /// Waits for a signal, and then until Kubernetes sends new connections elsewhere. Another signal ends
    /// that.
    async fn asked_to_stop(&self, signals: &mut Signals, delay: Duration) {
        signals.next().await;
        self.health.target(NOT_STOPPING).unready();
        tokio::select! {
            () = tokio::time::sleep(delay) => {}
            () = signals.next() => {}
        }
    }

    async fn drain(&self, signals: &mut Signals, timeout: Duration) -> Result<(), BoxError> {
        self.health.target(NOT_STOPPING).unready();
        tracing::info!("stopping");
        tokio::select! {
            () = self.tasks.ended() => Ok(()),
            () = signals.next() => Err("a second signal cut the drain short".into()),
            () = tokio::time::sleep(timeout) => {
                tracing::warn!(tasks = ?self.tasks.running(), "the drain took too long");
                Ok(())
            }
        }
    }
}

#[expect(
    clippy::unused_async,
    reason = "makes callers be within a runtime, which listening needs"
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
        listener.map_err(|error| format!("{name} could not listen on {addresses:?}: {error}"))?;
    servers.spawn(name, async move {
        trilby_net::http::serve(listener, router, LARGEST_BODY, pending()).await;
        Ok::<_, Infallible>(())
    });
    Ok(())
}

/// Each connection is a descriptor, and container runtimes start processes with few of them, though
/// they may have more. Without more, ports hold fewer connections.
fn raise_open_files() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        ..limit
    };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        tracing::debug!(%error, "the limit of open files could not be raised");
    }
}

/// SIGINT and SIGTERM as one.
struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

// === impl Signals ===

impl Signals {
    fn new() -> std::io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
        })
    }

    async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::{
        sync::oneshot,
        time::{advance, sleep},
    };

    use super::*;
    use crate::LoopMonitor;

    #[tokio::test(start_paused = true)]
    async fn a_task_that_does_not_yield_is_stalled_until_it_yields() {
        let process = Process::new(Tasks::new().0);
        let (health, (report, stalled)) = (process.health().clone(), oneshot::channel());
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
        let (process, (complete, operation)) = (Process::new(Tasks::new().0), oneshot::channel());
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
