//! Starts or connects to the etcd that the flags select, and starts the tasks that maintain it.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use trilby_runtime::Target;

use super::{
    client::{self, Client},
    flags::{EtcdFlags, Settings},
    jobs::{EtcdStore, Migration},
    replicas::{ReplicasApi, Topology},
    server::{self, Capacity, InProcess, Maintenance, peer_certificate::PeerCertificate, program},
    supervisor::Server,
};
use crate::{
    security::Security,
    store::{
        environment::{Environment, Requirements},
        interface::Store,
    },
};

/// Starts the parts of the store.
struct Opener<'o> {
    environment: &'o Environment<'o>,
    settings: Settings,
}

/// Returns what the store needs from the process.
pub(crate) fn requirements(flags: &EtcdFlags) -> Requirements {
    Requirements {
        health_target: if flags.etcd_embed {
            "scheduler-etcd-embed"
        } else {
            "scheduler-etcd-external"
        },
        cores: if flags.has_members() {
            program::half_of_cores()
        } else {
            trilby_runtime::cores()
        },
        allows_loopback: flags.etcd_in_process,
        is_in_process: flags.etcd_in_process,
    }
}

/// Starts this replica's etcd or in-process store, or configures the external etcd.
///
/// # Errors
/// Returns an error if the etcd flags are invalid, or if etcd or the store's file cannot be opened.
pub(crate) async fn open(flags: &EtcdFlags, environment: &Environment<'_>) -> Result<Store> {
    let settings = Settings {
        flags: flags.clone(),
        id: environment.member.id.clone(),
        port: environment.port,
        namespace: environment.namespace.clone(),
        is_in_kubernetes: environment.client.is_some(),
        has_tenant_limits: environment.has_tenant_limits,
    };
    let opener = Opener {
        environment,
        settings,
    };
    let health = environment.process.health();
    let ready = health.target(requirements(flags).health_target);
    let store = if flags.has_members() {
        opener.start_member(ready).await?
    } else if flags.etcd_embed {
        opener.start_in_process(ready).await?
    } else {
        ready.ready();
        opener.store(client::external(flags).await?)
    };
    Ok(Arc::new(store))
}

// === impl Opener ===

impl Opener<'_> {
    async fn start_in_process(&self, ready: Target) -> Result<EtcdStore> {
        let store = InProcess::open(&self.settings).await?;
        let etcd = store.client()?;
        let running = store.run(ready, self.environment.closing.clone());
        self.environment.process.spawn("store", running);
        Ok(self.store(etcd))
    }

    async fn start_member(&self, ready: Target) -> Result<EtcdStore> {
        let Environment {
            process,
            client,
            security,
            member,
            closing,
            ..
        } = self.environment;
        let mut topology = None;
        if let Some(security) = security {
            topology = Some(Topology::new(process, &self.settings, security, *client)?);
            self.write_peer_certificate(security).await?;
        }
        let server = Server::new(&self.settings, topology.clone())?;
        let etcd = server.client();
        let store = EtcdStore {
            peers: self.peer_addresses()?,
            capacity: Some(self.maintain(&etcd)),
            replicas: topology.map(|topology| {
                let recovery = server.recovery(process, topology.clone());
                ReplicasApi::new(etcd.clone(), topology, recovery, &self.settings)
            }),
            ..self.store(etcd)
        };
        let address = server.address();
        process.append_metrics(move || server::metrics(address.clone()));
        let running = server.run(ready, member.pod_events.clone(), closing.clone());
        process.spawn::<!>("etcd", async move {
            Box::pin(running).await;
            Ok(())
        });
        Ok(store)
    }

    /// Returns the gRPC addresses of the other replicas. Omits those on this replica's host, where the
    /// port belongs to this replica.
    fn peer_addresses(&self) -> Result<Vec<String>> {
        let (own, others) = server::peers(&self.settings)?;
        let remote = others.into_iter().filter(|peer| peer.host != own.host);
        let port = self.settings.port;
        Ok(remote.map(|peer| format!("{}:{port}", peer.host)).collect())
    }

    async fn write_peer_certificate(&self, security: &Security) -> Result<()> {
        let process = self.environment.process;
        let directory = self.settings.flags.identity_directory();
        let certificate = PeerCertificate::new(security.clone(), directory).await;
        let certificate = certificate.context("failed to write the etcd peer certificate")?;
        let stopping = process.stopping();
        process.spawn("peer-certificate", async move {
            let followed = stopping.run_until_cancelled(certificate.follow()).await;
            followed.transpose().map(drop)
        });
        Ok(())
    }

    /// Starts the maintenance of this replica's etcd member.
    fn maintain(&self, etcd: &Client) -> Capacity {
        let process = self.environment.process;
        let has_space = process.health().target("scheduler-etcd-space");
        let pod_events = self.environment.member.pod_events.clone();
        let maintenance = Maintenance::new(etcd.clone(), &self.settings, has_space, pod_events);
        let capacity = maintenance.capacity();
        process.spawn_until_stopping("maintenance", async {
            maintenance.run().await;
        });
        capacity
    }

    fn migrate(&self, etcd: &Client) -> Option<Migration> {
        let process = self.environment.process;
        let root = self.settings.flags.etcd_migrate_from.clone()?;
        let migration = Migration::new(etcd.clone());
        let running = migration.clone().run(root);
        process.spawn_until_stopping("migration", async {
            running.await;
        });
        Some(migration)
    }

    /// Returns a store that has none of the services of an etcd member.
    fn store(&self, etcd: Client) -> EtcdStore {
        EtcdStore {
            migration: self.migrate(&etcd),
            etcd,
            member: self.environment.member.clone(),
            is_unique: self.settings.flags.etcd_embed,
            peers: Vec::new(),
            usage: self.environment.usage.clone(),
            capacity: None,
            replicas: None,
        }
    }
}
