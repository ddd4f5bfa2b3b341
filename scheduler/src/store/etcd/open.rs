//! Starts or connects to the etcd that the flags select, and starts the tasks that maintain it.

use std::{convert::Infallible, sync::Arc};

use anyhow::{Context as _, Result};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use trilby_runtime::{Process, Target};
use trilby_scheduler_core::Usage;

use super::{EtcdStore, migration::Migration};
use crate::{
    etcd::{self, Capacity, Client, InProcess, Maintenance, Server},
    flags::Flags,
    peer_certificate::PeerCertificate,
    replicas::{Recovery, ReplicasApi, Topology},
    security::Security,
    store::{Member, Opened, Store},
};

/// The parts of the scheduler that the store depends on.
pub(crate) struct Environment<'e> {
    pub(crate) process: &'e Process,
    pub(crate) flags: &'e Flags,
    /// The Kubernetes API client. Set only in kubernetes mode.
    pub(crate) client: Option<&'e kube::Client>,
    pub(crate) security: Option<&'e Security>,
    pub(crate) member: Member,
    /// Receives the size of each namespace's jobs.
    pub(crate) usage: Arc<Mutex<Usage>>,
    /// Canceled when the local etcd may stop.
    pub(crate) closing: CancellationToken,
}

/// Returns the name of the readiness condition for the store.
pub(crate) fn health_target(flags: &Flags) -> &'static str {
    if flags.etcd.etcd_embed {
        "scheduler-etcd-embed"
    } else {
        "scheduler-etcd-external"
    }
}

/// Starts this replica's etcd or in-process store, or configures the external etcd.
///
/// # Errors
/// Returns an error if the etcd flags are invalid, or if etcd or the store's file cannot be opened.
pub(crate) async fn open(environment: Environment<'_>) -> Result<Opened> {
    let flags = environment.flags;
    let ready = environment.process.health().target(health_target(flags));
    if flags.etcd.has_members() {
        return environment.start_member(ready).await;
    }
    let etcd = if flags.etcd.etcd_embed {
        let store = InProcess::open(flags).await?;
        let client = store.client()?;
        let running = store.run(ready, environment.closing.clone());
        environment.process.spawn("store", running);
        client
    } else {
        ready.ready();
        etcd::external(&flags.etcd)?
    };
    Ok(Opened::new(environment.store(etcd, None)))
}

// === impl Environment ===

impl Environment<'_> {
    async fn start_member(&self, ready: Target) -> Result<Opened> {
        let flags = self.flags;
        let topology = Topology::new(self.process, flags, self.security, self.client)?;
        if let Some(security) = self.security {
            self.write_peer_certificate(security).await?;
        }
        let server = Server::new(flags, topology.clone())?;
        let etcd = server.client();
        let mut opened = Opened::new(self.store(etcd.clone(), Some(self.maintain(&etcd))));
        if let Some(topology) = topology {
            let recovery = Recovery::new(self.process, &server, topology.clone());
            opened.replicas = Some(ReplicasApi::server(etcd, topology, recovery.clone(), flags));
            opened.recovery = Some(recovery);
        }
        let address = server.address();
        self.process
            .append_metrics(move || etcd::metrics(address.clone()));
        let running = server.run(ready, self.member.pod_events.clone(), self.closing.clone());
        self.process.spawn::<Infallible>("etcd", async move {
            Box::pin(running).await;
            Ok(())
        });
        Ok(opened)
    }

    async fn write_peer_certificate(&self, security: &Security) -> Result<()> {
        let directory = self.flags.identity_directory();
        let certificate = PeerCertificate::new(security.clone(), directory).await;
        let certificate = certificate.context("failed to write the etcd peer certificate")?;
        let stopping = self.process.stopping();
        self.process.spawn("peer-certificate", async move {
            let followed = stopping.run_until_cancelled(certificate.follow()).await;
            followed.transpose().map(drop)
        });
        Ok(())
    }

    /// Starts the maintenance of this replica's etcd member.
    fn maintain(&self, etcd: &Client) -> Capacity {
        let has_space = self.process.health().target("scheduler-etcd-space");
        let pod_events = self.member.pod_events.clone();
        let maintenance = Maintenance::new(etcd.clone(), self.flags, has_space, pod_events);
        let capacity = maintenance.capacity();
        self.process.spawn_until_stopping("maintenance", async {
            maintenance.run().await;
        });
        capacity
    }

    fn migrate(&self, etcd: &Client) -> Option<Migration> {
        let root = self.flags.etcd.etcd_migrate_from.clone()?;
        let migration = Migration::new(etcd.clone());
        let running = migration.clone().run(root);
        self.process.spawn_until_stopping("migration", async {
            running.await;
        });
        Some(migration)
    }

    fn store(&self, etcd: Client, capacity: Option<Capacity>) -> Store {
        Arc::new(EtcdStore {
            migration: self.migrate(&etcd),
            etcd,
            member: self.member.clone(),
            usage: self.usage.clone(),
            capacity,
        })
    }
}
