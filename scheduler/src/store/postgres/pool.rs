//! The connections for statements that need no order with the leader's writes.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio_postgres::Row;
use tonic::Status;

use super::{
    connection::{Connection, Connector, Parameters, TIMEOUT},
    fault::Fault,
    role::{Role, Roles},
};

/// Maximum number of connections of one pool.
const MAX_CONNECTIONS: usize = 4;

/// Connections that are opened on demand. Clones share them.
#[derive(Clone, Debug)]
pub(super) struct Pool(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    connector: Connector,
    roles: Roles,
    permits: Semaphore,
    /// Each idle connection, with the number of outages before it was opened. After an outage, a
    /// connection may lead to a server that is no longer the primary.
    idle: Mutex<Vec<(Connection, u64)>>,
}

// === impl Pool ===

impl Pool {
    pub(super) fn new(connector: Connector, roles: Roles) -> Self {
        Self(Arc::new(Shared {
            connector,
            roles,
            permits: Semaphore::new(MAX_CONNECTIONS),
            idle: Mutex::default(),
        }))
    }

    /// Executes one statement. Fails with `UNAVAILABLE` if the database is unusable.
    pub(super) async fn query(
        &self,
        statement: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, Status> {
        self.query_within(TIMEOUT, statement, parameters).await
    }

    /// Like [`Self::query`], with another deadline.
    pub(super) async fn query_within(
        &self,
        limit: Duration,
        statement: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, Status> {
        let Shared { roles, permits, .. } = &*self.0;
        let query = async {
            let _permit = permits.acquire().await;
            let result = self.execute(limit, statement, parameters).await;
            Ok(result.inspect_err(|fault| tracing::warn!(%fault, "failed to query PostgreSQL"))?)
        };
        roles.while_available(|_: Role| query).await
    }

    async fn execute(
        &self,
        limit: Duration,
        statement: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, Fault> {
        let outages = self.0.roles.outages();
        let connection = match self.take_idle(outages) {
            Some(connection) => connection,
            None => self.0.connector.connect().await?,
        };
        let rows = connection
            .query_within(limit, statement, parameters)
            .await?;
        self.0.idle.lock().push((connection, outages));
        Ok(rows)
    }

    fn take_idle(&self, outages: u64) -> Option<Connection> {
        let mut idle = self.0.idle.lock();
        idle.retain(|(connection, before)| *before == outages && !connection.is_closed());
        idle.pop().map(|(connection, _)| connection)
    }
}
