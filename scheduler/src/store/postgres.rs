//! The job store on PostgreSQL (docs/adr/0024).
//!
//! ```text
//!  writes, progress ──► [batch] ──► [session] ── one connection ──► trilby.write, .page, .renew
//!  the horizon's reads ───────────►     └──► changes and pages, in order ──► dispatcher
//!  get, list, export ──► [pool]
//!  metrics, backlog, job list ──► [reports] ──► [pool]
//! ```
//!
//! One replica holds the lease ([`leadership`]). Sidecars call only that leader, so it learns about
//! every job from its own writes, and nothing polls for new jobs.

mod batch;
mod connection;
mod fault;
mod leadership;
mod lookout;
mod operation;
mod pool;
mod reports;
mod role;
mod rows;
mod schema;
mod session;
mod url;

use std::sync::Arc;

use bytes::Bytes;
use prometheus_client::registry::Registry;
use prost::Message;
use tokio::{
    sync::{
        Mutex,
        mpsc::{self, UnboundedReceiver, UnboundedSender},
        oneshot,
    },
    time::sleep,
};
use tokio_postgres::{
    Row,
    types::{FromSqlOwned, Type},
};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use trilby_proto::backup::v1::Job as ExportedJob;
use trilby_scheduler_core::{Priority, Restore, Usage, Write, WriteResult, usage::size};

use self::{
    batch::Request,
    connection::only,
    fault::{Cause, Fault},
    leadership::Leadership,
    lookout::Lookout,
    operation::{Operation, Outcome, Reply},
    pool::Pool,
    role::{Role, Roles},
    session::Session,
};
pub(crate) use self::{connection::Connector, reports::Reports};
use super::{Batches, Import, JobStore, Mark, Member, REDIRECT_DELAY, Subscribers};
use crate::{metrics::Metrics, security::Security};

/// The name of the readiness condition for the database.
pub(crate) const HEALTH_TARGET: &str = "scheduler-database";
/// Maximum length of an imported name, in bytes. PostgreSQL cannot index much longer names. Neither
/// Dapr's scheduler nor this one stores such a name.
const MAX_NAME_BYTES: usize = 2_000;

/// A [`JobStore`] that uses a PostgreSQL database. Its methods work while [`JobStore::run`] runs.
#[derive(Debug)]
pub(crate) struct PostgresStore {
    connector: Connector,
    member: Member,
    roles: Roles,
    lookout: Lookout,
    pool: Pool,
    reports: Reports,
    requests: UnboundedSender<Request>,
    /// Locked by [`JobStore::run`]. The API's budgets limit the number of queued requests.
    queued: Mutex<UnboundedReceiver<Request>>,
}

// === impl PostgresStore ===

impl PostgresStore {
    /// Creates the store without connecting to the database. The leader writes the totals of all
    /// jobs to `usage` and `metrics`.
    pub(crate) fn new(
        connector: Connector,
        member: Member,
        security: Option<Security>,
        usage: Arc<parking_lot::Mutex<Usage>>,
        metrics: Metrics,
    ) -> Self {
        let ready = member.health.target(HEALTH_TARGET);
        let roles = Roles::new(ready, member.pod_events.clone());
        let pool = || Pool::new(connector.clone(), roles.clone());
        let (requests, queued) = mpsc::unbounded_channel();
        Self {
            lookout: Lookout::new(security),
            pool: pool(),
            // Slow reports have their own connections, so that they delay no sidecar.
            reports: Reports {
                pool: pool(),
                roles: roles.clone(),
                usage,
                metrics,
            },
            connector,
            member,
            roles,
            requests,
            queued: Mutex::new(queued),
        }
    }

    /// Registers the metrics of the connection and the lease.
    pub(crate) fn register(&self, registry: &mut Registry) {
        self.roles.register(registry);
    }

    pub(crate) fn reports(&self) -> Reports {
        self.reports.clone()
    }

    /// Executes operations in the session's next transaction.
    async fn submit(&self, operations: Vec<Operation>) -> Result<Vec<Reply>, Status> {
        let (replies, response) = oneshot::channel();
        // The receiver is a field of `self`, so sending cannot fail.
        let _ = self.requests.send(Request {
            operations,
            replies,
        });
        response.await.map_err(|_| Cause::Unreachable.status())?
    }

    async fn submit_one(&self, operation: Operation) -> Result<Reply, Status> {
        let reply = self.submit(vec![operation]).await?.pop();
        reply.ok_or_else(|| Cause::Other.status())
    }

    /// Executes an operation that only the leader may execute. A standby fails with `CANCELLED`,
    /// because only that status code makes sidecars repeat the call.
    async fn write(&self, operation: Operation) -> Result<Reply, Status> {
        let write = async |role| {
            if role == Role::Leader {
                let reply = self.submit_one(operation).await?;
                if reply.outcome != Outcome::NotLeader {
                    return Ok(reply);
                }
            }
            sleep(REDIRECT_DELAY).await;
            Err(Status::cancelled("this replica is not the leader"))
        };
        self.roles.while_available(write).await
    }
}

#[tonic::async_trait]
impl JobStore for PostgresStore {
    async fn create(&self, name: &str, record: Bytes, priority: Priority) -> Result<bool, Status> {
        let bytes = size(name, &record);
        let is_stored =
            self.write(Operation::create(name, record)).await?.outcome == Outcome::Applied;
        if is_stored {
            self.reports.count_new_job(name, bytes, priority);
        }
        Ok(is_stored)
    }

    async fn replace(&self, name: &str, record: Bytes, priority: Priority) -> Result<(), Status> {
        let bytes = size(name, &record);
        self.write(Operation::replace(name, record)).await?;
        self.reports.count_new_job(name, bytes, priority);
        Ok(())
    }

    async fn get(&self, name: &str) -> Result<Option<Bytes>, Status> {
        let statement =
            "SELECT (SELECT record FROM trilby.list($1, $1 || decode('00', 'hex'), 1, 1))";
        let rows = self
            .pool
            .query(statement, &[(&name.as_bytes(), Type::BYTEA)])
            .await?;
        Ok(value::<Option<Vec<u8>>>(rows)?.map(Bytes::from))
    }

    async fn delete(&self, name: &str) -> Result<(), Status> {
        self.write(Operation::delete(name)).await.map(drop)
    }

    fn list(&self, prefix: &str) -> Batches {
        rows::list(self.pool.clone(), prefix)
    }

    fn export(&self) -> Batches {
        self.list("")
    }

    /// A standby waits until it is the leader, because only then can it use the mark.
    async fn mark(&self) -> Result<Mark, Status> {
        self.roles.wait_for(|role| role == Role::Leader).await;
        let rows = self
            .pool
            .query("SELECT nextval('trilby.revisions')", &[])
            .await?;
        Ok(Mark(value(rows)?))
    }

    /// Each page is a separate operation, so that other writes go between the pages.
    async fn delete_prefix(&self, prefix: &str, up_to: Option<Mark>) -> Result<usize, Status> {
        let mut mark = up_to.map(|Mark(revision)| revision);
        let mut next = Some(prefix.to_owned());
        let mut deleted = 0;
        while let Some(first) = next {
            let page = Operation::delete_range(&first, rows::end_of(prefix), mark);
            let reply = self.write(page).await?;
            mark = Some(reply.revision);
            next = reply.data.as_deref().map(rows::text);
            deleted += reply.deleted.len();
        }
        Ok(deleted)
    }

    async fn advance(&self, writes: &[Write]) -> Result<Vec<WriteResult>, Status> {
        self.roles.wait_for(Role::is_available).await;
        let replies = self
            .submit(writes.iter().map(Operation::advance).collect())
            .await?;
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
        Ok(state.and_then(|state| Restore::decode(&*state).ok()))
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
                    (&next.map(|next| next.id.cast_signed()), Type::INT8),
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
        let import = |_| self.submit_one(Operation::import(restore, job));
        Ok(match self.roles.while_available(import).await?.outcome {
            Outcome::Applied => Import::Stored,
            Outcome::Exists => Import::NameTaken,
            _ => Import::RestoreEnded,
        })
    }

    async fn confirm_hosts(&self) {
        if self.roles.current() == Role::Standby {
            sleep(lookout::REACTION_TIME).await;
        }
    }

    async fn isolated(&self) {
        self.roles.lasting_outage().await;
    }

    async fn run(&self, subscribers: Subscribers, stopping: CancellationToken) {
        self.roles.set(Role::Starting);
        let mut requests = self.queued.lock().await;
        let censuses = self.reports.take_censuses(subscribers.dispatcher.clone());
        let lookout = self
            .lookout
            .run(subscribers.hosts.clone(), &self.member.address);
        let session = Session {
            connector: &self.connector,
            requests: &mut requests,
            dispatcher: subscribers.dispatcher.source(),
            leadership: Leadership::new(
                self.member.clone(),
                subscribers,
                self.roles.clone(),
                &self.lookout,
            ),
            pod_events: &self.member.pod_events,
            is_full: false,
        };
        tokio::select! {
            () = session.run(&stopping) => {}
            never = censuses => match never {},
            never = lookout => match never {},
        }
    }
}

/// Returns the result of a statement that returns one row with one column.
fn value<T: FromSqlOwned>(rows: Vec<Row>) -> Result<T, Fault> {
    Ok(only(rows)?.try_get(0)?)
}
