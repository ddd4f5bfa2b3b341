//! Starts the scheduler's tasks and connects them to each other.

use std::{convert::Infallible, time::Duration};

use anyhow::{Context as _, Result};
use tokio::{sync::mpsc::UnboundedReceiver, time::sleep};
use tokio_util::sync::CancellationToken;
use trilby_k8s::PodEvents;
use trilby_runtime::{Process, Target};
use trilby_scheduler_core::Write;

use crate::{
    address,
    api::{Api, Budgets},
    backlog::{self, BacklogApi, Collector},
    dispatcher::{Dispatcher, DispatcherHandle},
    etcd::{self, Capacity, Client, InProcess, Maintenance, Server},
    flags::Flags,
    job_list,
    job_store::JobStore,
    jobs::{Hosts, Jobs},
    membership::Membership,
    metrics::{Metrics, NamespaceUsage},
    migration::Migration,
    namespaces,
    peer_certificate::PeerCertificate,
    replicas::{ReplicasApi, Topology},
    security::{self, Security},
    server,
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
}

/// Signals that put the shutdown steps in order. `written` is canceled when job progress has been
/// stored. Other replicas can then take over the jobs. `left` is canceled when sidecars have had
/// time to move to other replicas. The gRPC port and etcd can then be closed.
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
    let targets = ["security-provider", "scheduler-server", etcd_target(&flags)];
    let [identified, serving, _] = targets.map(|name| process.health().target(name));
    let client = kubernetes(&process, &flags).await?;
    let security = security::start(&process, &flags, client.clone())?;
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

fn etcd_target(flags: &Flags) -> &'static str {
    if flags.etcd.etcd_embed {
        "scheduler-etcd-embed"
    } else {
        "scheduler-etcd-external"
    }
}

/// Logs that the workers have started, in the same format as Dapr's scheduler. Tools look for this
/// exact log line.
fn report_workers(flags: &Flags) {
    let message = "Starting queue with workers";
    let id = serde_json::json!(flags.id);
    let count = flags.workers;
    eprintln!(r#"{{"level":"info","msg":"{message}","id":{id},"count":{count}}}"#);
}

/// Keeps this replica in the scheduler cluster until the process shuts down. Then redirects
/// sidecars to the other replicas until `delay` has passed.
async fn run_membership(
    membership: Membership,
    stops: ShutdownTokens,
    delay: Duration,
) -> Result<(), Infallible> {
    membership.run(stops.written).await;
    // In daprd, one call that cannot connect blocks all other calls for up to 30 s. Keep the port
    // open and redirect calls to other replicas until every sidecar has received the new replica
    // list. etcd also stays up, because the other replicas need it to reach a quorum.
    sleep(delay).await;
    stops.left.cancel();
    Ok(())
}

// === impl Scheduler ===

impl Scheduler {
    async fn run(self, serving: &Target) -> Result<()> {
        if !self.flags.etcd.etcd_in_process {
            report_workers(&self.flags);
        }
        let stops = ShutdownTokens::default();
        let listener = server::listen(&self.flags, self.security.as_ref()).await?;
        let security = self.security.as_ref();
        let client = self.client.as_ref();
        let topology = Topology::new(&self.process, &self.flags, security, client)?;
        let etcd = self.start_etcd(&stops, topology.clone()).await?;
        let (dispatcher, handle, progress) = Dispatcher::new(
            self.flags.reminder_retry_time(),
            self.metrics.clone(),
            self.pod_events.clone(),
        );
        self.spawn("dispatcher", dispatcher.run());
        if let Some(port) = self.flags.job_list_port {
            job_list::start(&self.process, port, handle.clone())?;
        }
        let writer = Writer::new(etcd.clone(), &handle, self.flags.workers);
        self.write(writer, progress, &stops);
        let store = JobStore::new(etcd.clone(), self.maintain(&etcd), self.migrate(&etcd));

        let jobs = self.join(&etcd, &handle, &stops);
        let hosts = jobs.hosts();
        let budgets = self.budgets(&jobs);
        let backlogs = self.serve_backlogs(&handle, jobs.hosts())?;
        let left = stops.left.clone();
        self.process.spawn::<Infallible>("jobs", async move {
            jobs.run(left).await;
            Ok(())
        });
        self.follow_namespaces(&store);
        let metrics = self.metrics.clone();
        let stopping = self.process.stopping();
        let replicas =
            topology.map(|topology| ReplicasApi::server(etcd.clone(), topology, &self.flags));
        let has_tls = self.security.is_some();
        let api = Api::new(store, budgets, handle, hosts, has_tls, metrics, stopping);
        let served = server::serve(
            listener,
            api,
            backlogs,
            replicas,
            self.flags.limits.limits().memory.requests,
            stops.left,
        );
        self.process.spawn("server", served);
        serving.ready();
        Ok(())
    }

    /// Starts this replica's etcd or in-process store, or configures the external etcd. Returns a
    /// client for it.
    async fn start_etcd(
        &self,
        stops: &ShutdownTokens,
        topology: Option<Topology>,
    ) -> Result<Client> {
        let flags = &self.flags.etcd;
        let ready = self.process.health().target(etcd_target(&self.flags));
        if !flags.etcd_embed {
            ready.ready();
            return etcd::external(flags);
        }
        if flags.etcd_in_process {
            let store = InProcess::open(&self.flags).await?;
            let client = store.client()?;
            let running = store.run(ready, stops.left.clone());
            self.process.spawn("store", running);
            return Ok(client);
        }
        if let Some(security) = &self.security {
            let directory = self.flags.identity_directory();
            let certificate = PeerCertificate::new(security.clone(), directory).await;
            let certificate = certificate.context("failed to write the etcd peer certificate")?;
            let stopping = self.process.stopping();
            self.process.spawn("peer-certificate", async move {
                let followed = stopping.run_until_cancelled(certificate.follow()).await;
                followed.transpose().map(drop)
            });
        }
        let server = Server::new(&self.flags, topology)?;
        let client = server.client();
        let address = server.address();
        self.process
            .append_metrics(move || etcd::metrics(address.clone()));
        let running = server.run(ready, self.pod_events.clone(), stops.left.clone());
        self.process.spawn::<Infallible>("etcd", async move {
            Box::pin(running).await;
            Ok(())
        });
        Ok(client)
    }

    /// Starts the maintenance of this replica's etcd member, if it runs one.
    fn maintain(&self, etcd: &Client) -> Option<Capacity> {
        let flags = Some(&self.flags).filter(|flags| flags.etcd.has_members())?;
        let has_space = self.process.health().target("scheduler-etcd-space");
        let maintenance = Maintenance::new(etcd.clone(), flags, has_space, self.pod_events.clone());
        let capacity = maintenance.capacity();
        self.spawn("maintenance", maintenance.run());
        Some(capacity)
    }

    fn migrate(&self, etcd: &Client) -> Option<Migration> {
        let root = self.flags.etcd.etcd_migrate_from.clone()?;
        let migration = Migration::new(etcd.clone());
        self.spawn("migration", migration.clone().run(root));
        Some(migration)
    }

    /// Joins the other replicas, and returns the task that watches this replica's share of the
    /// jobs.
    fn join(&self, etcd: &Client, dispatcher: &DispatcherHandle, stops: &ShutdownTokens) -> Jobs {
        let membership = Membership::new(
            &self.flags,
            self.address.clone(),
            etcd.clone(),
            dispatcher,
            self.process.health().clone(),
            self.pod_events.clone(),
        );
        let jobs = Jobs::new(
            etcd.clone(),
            dispatcher,
            membership.quorum(),
            self.pod_events.clone(),
        );
        let delay = self.flags.process().shutdown_delay();
        let membership = run_membership(membership, stops.clone(), delay);
        self.process.spawn("membership", membership);
        jobs
    }

    /// Returns the admission state for requests, and starts to report each namespace's usage.
    fn budgets(&self, jobs: &Jobs) -> Budgets {
        let limits = self.flags.limits.limits();
        let collector = NamespaceUsage {
            usage: jobs.usage(),
            quota: limits.space,
        };
        self.process
            .metrics(|registry| registry.register_collector(Box::new(collector)));
        let has_mtls = self.security.is_some();
        Budgets::new(
            limits,
            has_mtls,
            jobs.usage(),
            jobs.hosts(),
            self.pod_events.clone(),
        )
    }

    /// Starts the port for autoscalers if it is enabled. Returns the API through which other
    /// replicas read this replica's share, which they need even if this replica has no such port.
    fn serve_backlogs(&self, dispatcher: &DispatcherHandle, hosts: Hosts) -> Result<BacklogApi> {
        if let Some(port) = self.flags.backlog_port {
            let address = self.address.clone();
            let collector = Collector::new(address, dispatcher, hosts, self.security.clone());
            backlog::start(&self.process, &self.flags.listen_address, port, collector)?;
        }
        Ok(BacklogApi::new(dispatcher, self.security.clone()))
    }

    fn follow_namespaces(&self, store: &JobStore) {
        let client = self.client.clone();
        if let Some(client) = client.filter(|_| self.flags.follow_namespaces) {
            let synced = self.process.health().target(NAMESPACES_TARGET);
            let follow = namespaces::follow(client, store.clone(), synced, self.pod_events.clone());
            self.spawn("namespaces", follow);
        }
    }

    fn write(&self, writer: Writer, progress: UnboundedReceiver<Write>, stops: &ShutdownTokens) {
        let stopping = self.process.stopping();
        let written = stops.written.clone();
        self.process.spawn::<Infallible>("writer", async move {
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
    fn spawn(&self, name: &'static str, task: impl Future<Output = Infallible> + Send + 'static) {
        self.process.spawn_until_stopping(name, async move {
            task.await;
        });
    }
}
