//! Starts the scheduler's tasks and connects them to each other.

mod identity;

use std::{sync::Arc, time::Duration};

use anyhow::Result;
use parking_lot::Mutex;
use tokio::{
    sync::{mpsc::UnboundedReceiver, watch},
    time::sleep,
};
use tokio_util::sync::CancellationToken;
use trilby_k8s::PodEvents;
use trilby_runtime::{Process, Target};
use trilby_scheduler_core::{Usage, Write};

use crate::{
    address,
    admin::{self, Exporter, Pause},
    api::{Api, Budgets},
    backlog::{self, BacklogApi, Collector},
    clock::{JumpDetector, Witnesses},
    dispatcher::{Dispatcher, DispatcherHandle},
    flags::Flags,
    inventory::Inventory,
    job_list,
    metrics::{Metrics, NamespaceUsage},
    namespaces,
    security::Security,
    server::{self, Services},
    store::{Environment, Hosts, Member, Store, Subscribers},
    writer::Writer,
};

/// How long a shutdown waits for the final writes, which store the progress of the last
/// acknowledged jobs.
const FINAL_WRITES_TIMEOUT: Duration = Duration::from_secs(3);

/// The dependencies shared by all of the scheduler's tasks.
struct Scheduler {
    process: Process,
    flags: Flags,
    /// The Kubernetes API client. Set only in kubernetes mode.
    client: Option<kube::Client>,
    security: Option<Security>,
    metrics: Metrics,
    pod_events: PodEvents,
    address: String,
    clock: JumpDetector,
    /// The size of each namespace's jobs.
    usage: Arc<Mutex<Usage>>,
}

/// Signals that put the shutdown steps in order. `written` is canceled when job progress has been
/// stored. Other replicas can then take over the jobs. `left` is canceled when sidecars have had
/// time to move to other replicas. The gRPC port and the store can then be closed.
#[derive(Clone, Default)]
struct ShutdownTokens {
    written: CancellationToken,
    left: CancellationToken,
}

/// Starts all of the scheduler's tasks and returns once they are running.
///
/// # Errors
/// Returns an error if the flags are invalid, or if the Kubernetes client, mTLS, the gRPC listener
/// or the store cannot be set up.
pub async fn start(process: Process, flags: Flags) -> Result<()> {
    flags.check()?;
    let store_target = flags.store.requirements().health_target;
    let targets = ["security-provider", "scheduler-server", store_target];
    let [identified, serving, _] = targets.map(|name| process.health().target(name));
    let client = kubernetes(&process, &flags).await?;
    let security = identity::request(&process, &flags, client.clone())?;
    if let Some(security) = &security {
        let ready = security.identity.ready();
        if process
            .stopping()
            .run_until_cancelled(ready)
            .await
            .is_none()
        {
            return Ok(());
        }
    }
    identified.ready();
    let metrics = Metrics::default();
    process.metrics(|registry| metrics.register(registry));
    let scheduler = Scheduler {
        address: address::broadcast(&flags)?,
        pod_events: PodEvents::start(&process, client.clone(), "dapr-scheduler"),
        process,
        flags,
        client,
        security,
        metrics,
        clock: JumpDetector::default(),
        usage: Arc::default(),
    };
    scheduler.run(&serving).await
}

async fn kubernetes(process: &Process, flags: &Flags) -> Result<Option<kube::Client>> {
    if !flags.is_in_kubernetes() {
        return Ok(None);
    }
    trilby_runtime::refuse_root()?;
    if flags.follow_namespaces {
        process.health().target(NAMESPACES_TARGET);
    }
    let client = trilby_k8s::client(flags.kubeconfig.as_deref()).await?;
    Ok(Some(client))
}

const NAMESPACES_TARGET: &str = "scheduler-controller";

/// Logs that the workers have started, in the same format as Dapr's scheduler. Tools look for this
/// exact log line.
fn report_workers(flags: &Flags) {
    let message = "Starting queue with workers";
    let id = serde_json::json!(flags.id);
    let count = flags.workers;
    eprintln!(r#"{{"level":"info","msg":"{message}","id":{id},"count":{count}}}"#);
}

// === impl Scheduler ===

impl Scheduler {
    async fn run(self, serving: &Target) -> Result<()> {
        if !self.flags.store.requirements().is_in_process {
            report_workers(&self.flags);
        }
        if self.flags.paused {
            tracing::warn!("--paused is set, so sidecars cannot schedule or receive jobs");
        }
        let stops = ShutdownTokens::default();
        let listener = server::listen(&self.flags, self.security.as_ref()).await?;
        let store = self.open_store(&stops).await?;
        let dispatcher = self.dispatch(&store, &stops);
        let inventory = Inventory::new(store.clone(), &dispatcher);
        if let Some(port) = self.flags.job_list_port {
            job_list::start(&self.process, port, inventory.clone())?;
        }
        let hosts = self.join(&store, &dispatcher, &stops);
        self.follow_namespaces(&store);
        let exporter = self.exporter(&store, &hosts);
        admin::start(&self.process, &self.flags, &store, exporter.clone()).await?;
        let watching = admin::report_unfinished_restores(store.clone(), self.pod_events.clone());
        self.spawn("restores", watching);

        let exporter = match &self.security {
            Some(security) if self.flags.serve_backups => {
                Some(exporter.only_for_backups(security.clone()))
            }
            _ => None,
        };
        let services = Services {
            backlogs: self.serve_backlogs(inventory, hosts.clone())?,
            store: store.replica_services(),
            api: self.api(store, dispatcher, hosts),
            is_paused: self.flags.paused,
            advertises_dialed_address: self.flags.advertise_dialed_address,
            exporter,
        };
        let memory = self.flags.limits.limits().memory;
        let served = server::serve(listener, services, memory, stops.left);
        self.process.spawn("server", served);
        serving.ready();
        Ok(())
    }

    async fn open_store(&self, stops: &ShutdownTokens) -> Result<Store> {
        let environment = Environment {
            process: &self.process,
            client: self.client.as_ref(),
            security: self.security.as_ref(),
            member: Member {
                id: self.flags.id.clone(),
                address: self.address.clone(),
                health: self.process.health().clone(),
                clock: self.clock.clone(),
                witnesses: Witnesses {
                    security: self.security.clone(),
                    api_server: self.client.clone(),
                },
                pod_events: self.pod_events.clone(),
            },
            port: self.flags.port,
            namespace: Flags::namespace(),
            has_tenant_limits: self.flags.limits.limits().are_enforced,
            usage: self.usage.clone(),
            metrics: self.metrics.clone(),
            closing: stops.left.clone(),
        };
        self.flags.store.open(&environment).await
    }

    /// Starts the tasks that deliver jobs and store their progress.
    fn dispatch(&self, store: &Store, stops: &ShutdownTokens) -> DispatcherHandle {
        let (dispatcher, handle, progress) = Dispatcher::new(
            store.ownership(),
            self.flags.reminder_retry_time(),
            self.metrics.clone(),
            self.pod_events.clone(),
        );
        self.spawn("dispatcher", dispatcher.run());
        let writer = Writer::new(store.clone(), &handle, self.flags.workers);
        self.write(writer, progress, stops);
        handle
    }

    /// Keeps this replica in the scheduler cluster until the process shuts down. Then redirects
    /// sidecars to the other replicas, if any, until the shutdown delay has passed.
    fn join(&self, store: &Store, dispatcher: &DispatcherHandle, stops: &ShutdownTokens) -> Hosts {
        let subscribers = Subscribers {
            dispatcher: dispatcher.clone(),
            hosts: watch::Sender::new(None),
        };
        let hosts = subscribers.hosts.subscribe();
        let store = store.clone();
        let stops = stops.clone();
        let delay = self.flags.process().shutdown_delay();
        self.process.spawn::<!>("membership", async move {
            store.run(subscribers.clone(), stops.written).await;
            // In daprd, one call that cannot connect blocks all other calls for up to 30 s. Keep the
            // port open and redirect calls to other replicas until every sidecar has received the
            // new replica list. A local store also stays up, because the others need it for a quorum.
            let has_others = subscribers.hosts.borrow().is_some();
            if has_others {
                sleep(delay).await;
            }
            stops.left.cancel();
            Ok(())
        });
        hosts
    }

    fn exporter(&self, store: &Store, hosts: &Hosts) -> Exporter {
        let pause = Pause {
            is_paused: self.flags.paused,
            hosts: hosts.clone(),
            store: store.clone(),
            security: self.security.clone(),
        };
        let installation = admin::installation(&self.flags);
        Exporter::new(store.clone(), self.usage.clone(), installation, pause)
    }

    fn api(&self, store: Store, dispatcher: DispatcherHandle, hosts: Hosts) -> Api {
        let api = Api::new(
            store,
            self.budgets(),
            dispatcher,
            hosts,
            self.security.is_some(),
            self.metrics.clone(),
            self.process.stopping(),
        );
        self.spawn("list-changes", api.follow_list());
        api.with_clock(self.clock.clone())
    }

    /// Returns the admission state for requests, and starts to report each namespace's usage.
    fn budgets(&self) -> Budgets {
        let limits = self.flags.limits.limits();
        let collector = NamespaceUsage {
            usage: self.usage.clone(),
            quota: limits.space,
        };
        self.process
            .metrics(|registry| registry.register_collector(Box::new(collector)));
        let has_mtls = self.security.is_some();
        Budgets::new(
            limits,
            has_mtls,
            self.usage.clone(),
            self.pod_events.clone(),
        )
    }

    /// Starts the port for autoscalers if it is enabled. Returns the API through which other
    /// replicas read this replica's share, which they need even if this replica has no such port.
    fn serve_backlogs(&self, inventory: Inventory, hosts: Hosts) -> Result<BacklogApi> {
        if let Some(port) = self.flags.backlog_port {
            let address = self.address.clone();
            let collector =
                Collector::new(address, inventory.clone(), hosts, self.security.clone());
            backlog::start(&self.process, &self.flags.listen_address, port, collector)?;
        }
        Ok(BacklogApi::new(inventory, self.security.clone()))
    }

    fn follow_namespaces(&self, store: &Store) {
        if self.flags.follow_namespaces
            && let Some(client) = self.client.clone()
        {
            let synced = self.process.health().target(NAMESPACES_TARGET);
            let follow = namespaces::follow(client, store.clone(), synced, self.pod_events.clone());
            self.spawn("namespaces", follow);
        }
    }

    fn write(&self, writer: Writer, progress: UnboundedReceiver<Write>, stops: &ShutdownTokens) {
        let stopping = self.process.stopping();
        let written = stops.written.clone();
        self.process.spawn::<!>("writer", async move {
            let deadline = async {
                stopping.cancelled().await;
                sleep(FINAL_WRITES_TIMEOUT).await;
            };
            tokio::select! {
                () = writer.run(progress) => {}
                () = deadline => tracing::warn!("failed to store all job progress before shutdown; some jobs may be delivered \
                     again"),
            }
            written.cancel();
            Ok(())
        });
    }

    /// Runs a task until the process stops.
    fn spawn(&self, name: &'static str, task: impl Future<Output = !> + Send + 'static) {
        self.process.spawn_until_stopping(name, async move {
            task.await;
        });
    }
}
