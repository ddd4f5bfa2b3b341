//! The job store on PostgreSQL (docs/adr/0024).
//!
//! ```text
//!  calls, progress ──► [writes] ──► [batch] ──► [session] ── one connection ──► trilby.write
//!  the horizon ──► [reads] ───────────────────►     └──► changes and pages, in order ──► dispatcher
//!  get, list, export, slow reads ──► [pool]
//!  metrics, backlog, job list ──► [reports] ──► [pool]
//! ```
//!
//! One replica holds the lease ([`leadership`]). Sidecars call only that leader, so it learns about
//! every job from its own writes, and nothing polls for new jobs. [`database`] and [`peers`] keep the
//! replicas from using an outdated database, or two databases at once.

mod batch;
mod connection;
mod database;
mod events;
mod fault;
mod flags;
mod leadership;
mod lease;
mod lookout;
mod operation;
mod peers;
mod pool;
mod reads;
mod reports;
mod role;
mod rows;
mod schema;
mod session;
mod storage;
#[cfg(test)]
pub(super) mod testing;
mod url;
mod writes;

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use tokio::sync::{
    Mutex,
    mpsc::{self, UnboundedReceiver},
};
use tokio_postgres::{
    Row,
    types::{FromSqlOwned, Type},
};
use tokio_util::sync::CancellationToken;
use tonic::{Status, service::Routes};
use trilby_model::{
    NamespacedName,
    job_list::{JobList, JobSearch},
};
use trilby_proto::{backup::v1::Job as ExportedJob, replicas::v1::election_server::ElectionServer};
use trilby_scheduler_core::{
    Ownership, Priority, Restore, Usage, Version, Write, WriteResult, backlog::Share,
    horizon::Limits, usage::size,
};

pub(super) use self::flags::PostgresFlags;
use self::{
    batch::Request,
    connection::only,
    database::{Database, Settings},
    fault::Fault,
    leadership::Leadership,
    lookout::Lookout,
    operation::{Operation, Reply},
    peers::Peers,
    pool::Pool,
    reports::Reports,
    role::{Role, Roles},
    rows::Held,
    session::Session,
    writes::Writes,
};
use super::{
    environment::{Environment, Member, Requirements},
    interface::{Batches, Export, Import, JobStore, Mark, Store, Subscribers},
};
use crate::{dispatcher::DispatcherHandle, metrics::Metrics, security::Security};

/// The name of the readiness condition for the database.
const HEALTH_TARGET: &str = "scheduler-database";
/// Maximum length of an imported name, in bytes. PostgreSQL cannot index much longer names. Neither
/// Dapr's scheduler nor this one stores such a name.
const MAX_NAME_BYTES: usize = 2_000;
/// Maximum number of connections for the reads of sidecars, and again for reports.
const POOL_CONNECTIONS: usize = 4;

/// A [`JobStore`] that uses a PostgreSQL database. Its methods work while [`JobStore::run`] runs.
#[derive(Debug)]
struct PostgresStore {
    database: Database,
    member: Member,
    roles: Roles,
    peers: Peers,
    lookout: Lookout,
    pool: Pool,
    reports: Reports,
    writes: Writes,
    /// Locked by [`JobStore::run`].
    queued: Mutex<UnboundedReceiver<Request>>,
}

/// Returns what the store needs from the process.
pub(super) fn requirements() -> Requirements {
    Requirements {
        health_target: HEALTH_TARGET,
        cores: trilby_runtime::cores(),
        allows_loopback: true,
        is_in_process: false,
    }
}

/// Creates the store without connecting to the database. Returns `None` if the flags name no
/// database.
pub(super) fn open(flags: &PostgresFlags, environment: &Environment<'_>) -> Option<Store> {
    let store = PostgresStore::new(
        flags.settings(environment.client, &environment.namespace)?,
        environment.member.clone(),
        environment.security.cloned(),
        environment.usage.clone(),
        environment.metrics.clone(),
    );
    let process = environment.process;
    process.metrics(|registry| store.roles.register(registry));
    Some(Arc::new(store))
}

// === impl PostgresStore ===

impl PostgresStore {
    /// Creates the store. The leader writes the totals of all jobs to `usage` and `metrics`.
    fn new(
        settings: Settings,
        member: Member,
        security: Option<Security>,
        usage: Arc<parking_lot::Mutex<Usage>>,
        metrics: Metrics,
    ) -> Self {
        let ready = member.health.target(HEALTH_TARGET);
        let roles = Roles::new(ready, member.pod_events.clone());
        let database = Database::new(settings);
        let pool = || Pool::new(&database, &roles, POOL_CONNECTIONS);
        let (requests, queued) = mpsc::unbounded_channel();
        Self {
            lookout: Lookout::new(security.clone()),
            peers: Peers::new(
                member.address.clone(),
                security,
                database.clone(),
                roles.clone(),
            ),
            pool: pool(),
            // Slow reports have their own connections, so that they delay no sidecar.
            reports: Reports {
                pool: pool(),
                roles: roles.clone(),
                usage,
                metrics,
            },
            writes: Writes {
                requests,
                roles: roles.clone(),
            },
            database,
            member,
            roles,
            queued: Mutex::new(queued),
        }
    }

    /// Deletes those of the jobs that are still stored in these versions, and returns their number.
    async fn delete_versions(&self, jobs: &[Version]) -> Result<usize, Status> {
        let delete = |job: &Version| Operation::delete(&job.name, Some(job.revision));
        let replies = self.writes.call(jobs.iter().map(delete).collect()).await?;
        Ok(replies.iter().filter(|reply| reply.is_change()).count())
    }
}

#[tonic::async_trait]
impl JobStore for PostgresStore {
    fn ownership(&self) -> Ownership {
        Ownership::Leader(Limits::default())
    }

    async fn create(&self, name: &str, record: Bytes, priority: Priority) -> Result<bool, Status> {
        self.writes.require_leader().await?;
        let bytes = size(name, &record);
        let is_stored = self
            .writes
            .call_one(Operation::create(name, record))
            .await?
            .is_change();
        if is_stored {
            self.reports.count_new_job(name, bytes, priority);
        }
        Ok(is_stored)
    }

    async fn replace(&self, name: &str, record: Bytes, priority: Priority) -> Result<(), Status> {
        self.writes.require_leader().await?;
        let bytes = size(name, &record);
        self.writes
            .call_one(Operation::replace(name, record))
            .await?;
        self.reports.count_new_job(name, bytes, priority);
        Ok(())
    }

    async fn get(&self, name: &str) -> Result<Option<Bytes>, Status> {
        let statement =
            "SELECT (SELECT record FROM trilby.list($1, $1 || decode('00', 'hex'), 1, 1)
            WHERE NOT trilby.is_held(queue))";
        let rows = self
            .pool
            .query(statement, &[(&name.as_bytes(), Type::BYTEA)])
            .await?;
        Ok(value::<Option<Vec<u8>>>(rows)?.map(Bytes::from))
    }

    async fn delete(&self, name: &str) -> Result<(), Status> {
        self.writes.require_leader().await?;
        self.writes
            .call_one(Operation::delete(name, None))
            .await
            .map(drop)
    }

    fn list(&self, prefix: &str) -> Batches {
        rows::list(self.pool.clone(), prefix, Held::Omit)
    }

    fn export(&self, prefix: &str) -> Batches {
        rows::list(self.pool.clone(), prefix, Held::Include)
    }

    /// A standby waits until it is the leader, because only then can it use the mark.
    async fn mark(&self) -> Result<Mark, Status> {
        self.roles.wait_for(|role| role == Role::Leader).await;
        let rows = self
            .pool
            .query("SELECT last_value FROM trilby.revisions", &[])
            .await?;
        Ok(Mark(value(rows)?))
    }

    /// The names are read on another connection, because that can take long and most ranges are empty.
    async fn delete_prefix(&self, prefix: &str, up_to: Option<Mark>) -> Result<usize, Status> {
        self.writes.require_leader().await?;
        let end = rows::end_of(prefix);
        let mut mark = up_to;
        let mut next = Some(prefix.as_bytes().to_vec());
        let mut deleted = 0;
        while let Some(first) = next {
            let (mut jobs, current) = rows::names(&self.pool, &first, &end).await?;
            next = jobs
                .get(rows::MAX_NAMES - 1)
                .map(|last| rows::successor(&last.name));
            mark = mark.or(current);
            jobs.retain(|job| mark.is_some_and(|Mark(revision)| job.revision <= revision));
            deleted += self.delete_versions(&jobs).await?;
        }
        Ok(deleted)
    }

    async fn advance(&self, writes: &[Write]) -> Result<Vec<Option<WriteResult>>, Status> {
        let operations: Vec<_> = writes
            .iter()
            .map(Operation::advance)
            .map(Arc::new)
            .collect();
        let replies = self.writes.submit(&operations).await?;
        Ok(replies.into_iter().map(Reply::into_write_result).collect())
    }

    /// PostgreSQL does not report its free space.
    async fn check_space(&self, _: u64) -> Result<(), Status> {
        Ok(())
    }

    async fn restore(&self) -> Result<Option<Restore>, Status> {
        let rows = self
            .pool
            .query("SELECT state FROM trilby.restore", &[])
            .await?;
        let state: Option<Vec<u8>> = value(rows)?;
        let restore = state.map(|state| Restore::decode(&*state)).transpose();
        Ok(restore.unwrap_or_else(|error| {
            tracing::warn!(%error, "failed to decode the last restore");
            None
        }))
    }

    async fn swap_restore(
        &self,
        current: Option<&Restore>,
        next: Option<&Restore>,
    ) -> Result<bool, Status> {
        let state = next.map(Message::encode_to_vec);
        let rows = self
            .pool
            .query(
                "SELECT trilby.swap_restore($1, $2, $3)",
                &[
                    (&current.map(Message::encode_to_vec), Type::BYTEA),
                    (
                        &next.and_then(Restore::held_id).map(u64::cast_signed),
                        Type::INT8,
                    ),
                    (&state, Type::BYTEA),
                ],
            )
            .await?;
        Ok(value::<Option<Vec<u8>>>(rows)? == state)
    }

    async fn import(&self, restore: &Restore, job: ExportedJob) -> Result<Import, Status> {
        if job.name.len() > MAX_NAME_BYTES {
            return Err(Status::invalid_argument(format!(
                "the backup contains a job whose name is longer than {MAX_NAME_BYTES} bytes"
            )));
        }
        Ok(
            match self
                .writes
                .call_one(Operation::import(restore, job))
                .await?
            {
                Reply::Imported => Import::Stored,
                Reply::Exists => Import::NameTaken,
                _ => Import::RestoreEnded,
            },
        )
    }

    async fn search(&self, search: JobSearch, dispatcher: &DispatcherHandle) -> Option<JobList> {
        // The pool logs a failure.
        self.reports.search(&search, dispatcher).await.ok()
    }

    async fn backlog(&self, app: NamespacedName, dispatcher: &DispatcherHandle) -> Option<Share> {
        let mut share = dispatcher.backlog(app.clone()).await?;
        // Only the dispatcher knows about deleted jobs that are still running.
        share.jobs = share.jobs.max(self.reports.backlog(&app).await.ok()?);
        Some(share)
    }

    async fn export_volume(&self, _: &str) -> Result<Export, Status> {
        Err(Status::failed_precondition(
            "this scheduler stores its jobs in PostgreSQL; omit --from",
        ))
    }

    fn replica_services(&self) -> Routes {
        Routes::new(ElectionServer::new(self.peers.clone()))
    }

    fn standbys(&self) -> Vec<String> {
        self.peers.addresses()
    }

    async fn confirm_hosts(&self) {
        if self.roles.current() == Role::Standby {
            tokio::time::sleep(lookout::REACTION_TIME).await;
        }
    }

    async fn isolated(&self) {
        self.peers.isolation().await;
    }

    async fn run(&self, subscribers: Subscribers, stopping: CancellationToken) {
        let Self {
            database,
            member,
            roles,
            peers,
            lookout,
            ..
        } = self;
        roles.set(Role::Starting);
        let mut requests = self.queued.lock().await;
        let session = Session {
            database,
            requests: &mut requests,
            dispatcher: subscribers.dispatcher.source(),
            leadership: Leadership::new(member, &subscribers, roles, database, peers, lookout),
            roles,
            pod_events: &member.pod_events,
            is_full: false,
        };
        tokio::select! {
            () = session.run(&stopping) => {}
            never = self.reports.take_censuses(subscribers.dispatcher.clone()) => match never {},
            never = peers.run(|leader| subscribers.advertise(leader)) => match never {},
            never = lookout.run(subscribers.hosts.clone(), &member.address) => match never {},
            never = peers.save_watermarks() => match never {},
        }
        if database.is_unsaved().await {
            database.synchronize(None).await;
        }
    }
}

/// Returns the result of a statement that returns one row with one column.
fn value<T: FromSqlOwned>(rows: Vec<Row>) -> Result<T, Fault> {
    Ok(only(rows)?.try_get(0)?)
}
