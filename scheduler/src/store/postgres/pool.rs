//! The connections for statements that need no order with the leader's writes.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{sync::Semaphore, time::Instant};
use tokio_postgres::Row;
use tonic::Status;

use super::{
    connection::{Connection, Parameters, Timeouts},
    database::Database,
    fault::Fault,
    role::{Role, Roles},
};

/// Age after which a connection is not used again. The network may have dropped it while it was
/// idle, and only a new connection shows that the URL leads to another database.
const MAX_AGE: Duration = Duration::from_mins(1);

/// Connections that are opened on demand. Clones share them.
#[derive(Clone, Debug)]
pub(super) struct Pool(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    database: Database,
    roles: Roles,
    permits: Semaphore,
    idle: Mutex<Vec<Pooled>>,
}

#[derive(Debug)]
struct Pooled {
    connection: Connection,
    opened: Instant,
    /// The number of outages before the connection was opened. After an outage, a connection may
    /// lead to a server that is no longer the primary.
    outages: u64,
}

// === impl Pool ===

impl Pool {
    pub(super) fn new(database: &Database, roles: &Roles, max_connections: usize) -> Self {
        Self(Arc::new(Shared {
            database: database.clone(),
            roles: roles.clone(),
            permits: Semaphore::new(max_connections),
            idle: Mutex::default(),
        }))
    }

    /// Executes one statement, which must be safe to repeat. Fails with `UNAVAILABLE` if the
    /// database is unusable or rejects the statement.
    pub(super) async fn query(
        &self,
        statement: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, Status> {
        self.query_within(Timeouts::DEFAULT, statement, parameters)
            .await
    }

    /// Like [`Self::query`], with other timeouts.
    pub(super) async fn query_within(
        &self,
        timeouts: Timeouts,
        statement: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, Status> {
        let Shared { roles, permits, .. } = &*self.0;
        let query = async {
            let _permit = permits.acquire().await;
            let result = self.execute(timeouts, statement, parameters).await;
            Ok(result.inspect_err(|fault| self.report(fault))?)
        };
        roles.while_available(|_: Role| query).await
    }

    /// Tries an idle connection first. If that connection is broken, a new one is used.
    async fn execute(
        &self,
        timeouts: Timeouts,
        statement: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, Fault> {
        let query = async |pooled: Pooled| {
            let result = pooled
                .connection
                .query_within(timeouts, statement, parameters)
                .await;
            if result.as_ref().err().is_none_or(Fault::is_rejection) {
                self.0.idle.lock().push(pooled);
            }
            result
        };
        if let Some(pooled) = self.take_idle() {
            match query(pooled).await {
                Err(fault) if !fault.is_rejection() => {
                    tracing::debug!(%fault, "failed to use an idle connection; opening another");
                    self.0.idle.lock().clear();
                }
                result => return result,
            }
        }
        query(self.connect().await?).await
    }

    async fn connect(&self) -> Result<Pooled, Fault> {
        Ok(Pooled {
            outages: self.0.roles.outages(),
            opened: Instant::now(),
            connection: self.0.database.connect_again().await?,
        })
    }

    fn take_idle(&self) -> Option<Pooled> {
        let outages = self.0.roles.outages();
        let mut idle = self.0.idle.lock();
        idle.retain(|pooled| {
            pooled.outages == outages
                && pooled.opened.elapsed() < MAX_AGE
                && !pooled.connection.is_closed()
        });
        idle.pop()
    }

    /// Reports a statement that has failed.
    pub(super) fn report(&self, fault: &Fault) {
        if fault.is_rejection() {
            self.0.roles.reject(fault);
        } else {
            tracing::warn!(%fault, "failed to query PostgreSQL");
        }
    }
}
