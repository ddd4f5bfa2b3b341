//! The statements that read and change the lease.

use std::time::Duration;

use tokio_postgres::{Row, types::Type};
use trilby_scheduler_core::election::{Lease, TERM};

use super::{
    connection::{Connection, Parameters, Timeouts, only},
    fault::Fault,
};

/// The leader's writes wait for its renewal, so a renewal must not wait long for a lock.
const TIMEOUTS: Timeouts = Timeouts {
    lock: Duration::from_secs(1),
    ..Timeouts::DEFAULT
};

/// The columns of a [`Record`]. A dump or a logical replica assigns new OIDs, but a standby keeps
/// them. A dispute counts until the second renewal after it.
const COLUMNS: &str = "*, coalesce(last_dispute >= renewals - 2, false) AS is_disputed,
    (SELECT changes FROM trilby.restore) AS restore_changes,
    'trilby.lease'::regclass::oid AS table_oid";

/// The lease, and what is read along with it.
#[derive(Debug)]
pub(super) struct Record {
    pub(super) lease: Lease,
    /// True if a replica has recently reported that it cannot reach the holder.
    pub(super) is_disputed: bool,
    /// The number of changes to the unfinished restore.
    pub(super) restore_changes: i64,
}

/// Proves to the database that a statement comes from the holder of the lease. It does not match in
/// a copy of the database that lacks the last renewal.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fence {
    /// The [`Lease::renewals`] that this process has last seen, or `None` on a standby.
    pub(super) renewals: Option<i64>,
    /// Identifies this process.
    pub(super) token: i64,
}

pub(super) async fn read(connection: &Connection) -> Result<Record, Fault> {
    let row = only(select(connection, "trilby.lease", &[]).await?)?;
    Record::parse(connection, &row)
}

/// Takes the lease, unless it has changed since `fence.renewals`. The database then counts as newer
/// than the renewal `watermark`.
pub(super) async fn acquire(
    connection: &Connection,
    fence: Fence,
    address: &str,
    watermark: i64,
) -> Result<Option<Record>, Fault> {
    let parameters: Parameters = &[
        (&fence.renewals, Type::INT8),
        (&fence.token, Type::INT8),
        (&address, Type::TEXT),
        (&watermark, Type::INT8),
    ];
    change(connection, "trilby.acquire($1, $2, $3, $4)", parameters).await
}

/// Renews the lease, or releases it if `address` is `None`. Returns `None` if the lease has changed.
pub(super) async fn renew(
    connection: &Connection,
    fence: Fence,
    address: Option<&str>,
    has_written: bool,
) -> Result<Option<Record>, Fault> {
    let parameters: Parameters = &[
        (&fence.renewals, Type::INT8),
        (&fence.token, Type::INT8),
        (&address, Type::TEXT),
        (&has_written, Type::BOOL),
    ];
    change(connection, "trilby.renew($1, $2, $3, $4)", parameters).await
}

/// Reports to the holder of `lease` that this replica cannot reach it.
pub(super) async fn dispute(connection: &Connection, lease: &Lease) -> Result<(), Fault> {
    let statement = "UPDATE trilby.lease SET last_dispute = renewals WHERE epoch = $1";
    let parameters: Parameters = &[(&lease.epoch, Type::INT8)];
    let updated = connection.query_within(TIMEOUTS, statement, parameters);
    updated.await.map(drop)
}

/// Terminates the transactions of schedulers that have vanished in the middle of a request. No
/// timeout of the server applies to such a transaction, so it would keep its locks for hours.
pub(super) async fn terminate_abandoned(connection: &Connection) -> Result<(), Fault> {
    let statement = "
        SELECT pid, pg_terminate_backend(pid) FROM pg_stat_activity
        WHERE datname = current_database() AND usename = current_user
          AND application_name = current_setting('application_name')
          AND backend_xid IS NOT NULL AND wait_event_type = 'Client'
          AND xact_start < now() - make_interval(secs => $1)";
    let parameters: Parameters = &[(&TERM.as_secs_f64(), Type::FLOAT8)];
    for row in connection.query(statement, parameters).await? {
        let pid: i32 = row.try_get("pid")?;
        tracing::warn!(pid, "terminated an abandoned transaction of a scheduler");
    }
    Ok(())
}

async fn change(
    connection: &Connection,
    function: &str,
    parameters: Parameters<'_>,
) -> Result<Option<Record>, Fault> {
    let rows = select(connection, function, parameters).await?;
    let record = rows.first().map(|row| Record::parse(connection, row));
    record.transpose()
}

async fn select(
    connection: &Connection,
    source: &str,
    parameters: Parameters<'_>,
) -> Result<Vec<Row>, Fault> {
    let statement = format!("SELECT {COLUMNS} FROM {source}");
    connection
        .query_within(TIMEOUTS, &statement, parameters)
        .await
}

// === impl Record ===

impl Record {
    fn parse(connection: &Connection, row: &Row) -> Result<Self, Fault> {
        let table_oid: u32 = row.try_get("table_oid")?;
        Ok(Self {
            lease: Lease {
                installation: row.try_get("installation")?,
                location: format!("{}#{table_oid}", connection.target),
                epoch: row.try_get("epoch")?,
                renewals: row.try_get("renewals")?,
                last_write: row.try_get("last_write")?,
                token: row.try_get("token")?,
                address: row.try_get("address")?,
            },
            is_disputed: row.try_get("is_disputed")?,
            restore_changes: row.try_get("restore_changes")?,
        })
    }
}
