//! Creates and migrates the schema, and checks that the scheduler can use it.

use tokio_postgres::Row;

use super::{
    connection::{Connection, Timeouts, only},
    fault::{Cause, Fault},
};

/// The migration at index `i` produces version `i + 1`, and records that version.
///
/// Replicas of the previous release keep working during a rollout, so a migration only adds to the
/// schema. It may replace a function if the parameters and the meaning of the results stay the same.
/// Any other change needs a function with a new name. A migration has the usual timeouts, so it must
/// not scan or rewrite the table of jobs.
const MIGRATIONS: [&str; 1] = [include_str!("schema/0001.sql")];

/// Serializes the replicas' migrations. The number is "trilby" in ASCII. `CREATE SCHEMA IF NOT
/// EXISTS` would require the privilege to create a schema even if an administrator has created it.
const BEGIN_MIGRATION: &str = "
    SELECT pg_advisory_xact_lock(x'7472696c6279'::bigint);
    DO $$ BEGIN
      IF NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = 'trilby') THEN
        CREATE SCHEMA trilby;
      END IF;
    END $$";

/// Changes nothing, but needs the privileges that later writes need.
const PROBE_PRIVILEGES: &str = "
    INSERT INTO trilby.jobs SELECT * FROM trilby.jobs WHERE false;
    UPDATE trilby.jobs SET due = due WHERE false;
    DELETE FROM trilby.jobs WHERE false;
    UPDATE trilby.lease SET epoch = epoch WHERE false";

/// Finds tables that logical replication is still copying. The lease may arrive before the jobs.
const UNSYNCHRONIZED: &str = "
    SELECT FROM pg_subscription_rel JOIN pg_class ON pg_class.oid = srrelid
    WHERE relnamespace = 'trilby'::regnamespace AND srsubstate NOT IN ('s', 'r')";

/// Applies the missing migrations. If the database has no schema, `check_empty` decides whether it
/// gets one.
///
/// # Errors
/// Fails if the schema belongs to an incompatible release, is still being copied, or if the role
/// lacks a privilege. The connection is then unusable.
pub(super) async fn prepare(
    connection: &Connection,
    check_empty: impl FnOnce() -> Result<(), Fault>,
) -> Result<(), Fault> {
    connection.execute(&Timeouts::DEFAULT.begin()).await?;
    let found = version(connection).await?;
    if found == 0 {
        check_empty()?;
    }
    if found < MIGRATIONS.len() {
        connection.execute(BEGIN_MIGRATION).await?;
        for migration in MIGRATIONS.iter().skip(version(connection).await?) {
            connection.execute(migration).await?;
        }
    }
    connection.execute(PROBE_PRIVILEGES).await?;
    if !connection
        .query_in_transaction(UNSYNCHRONIZED)
        .await?
        .is_empty()
    {
        return Err(Fault::new(
            Cause::Synchronizing,
            "pg_subscription_rel lists its tables",
        ));
    }
    connection.execute("COMMIT").await
}

/// Returns why the database can lose an acknowledged job, if a reason is visible. Replication in
/// the storage layer, as in most managed services, is not visible.
pub(super) async fn durability_warning(
    connection: &Connection,
) -> Result<Option<&'static str>, Fault> {
    let query = "
        SELECT current_setting('fsync') = 'off',
          current_setting('synchronous_standby_names') = ''
            AND EXISTS (SELECT FROM pg_stat_replication)";
    let row = only(connection.query(query, &[]).await?)?;
    Ok(if row.try_get(0)? {
        Some("fsync is off, so a crash of its host can corrupt the jobs; set fsync to on")
    } else if row.try_get(1)? {
        Some(
            "all of its standbys are asynchronous, so promoting one loses the newest jobs; if you \
             fail over to a standby, add it to synchronous_standby_names",
        )
    } else {
        None
    })
}

/// Returns the version of the schema, or 0 if it does not exist.
async fn version(connection: &Connection) -> Result<usize, Fault> {
    let exists =
        "SELECT FROM pg_tables WHERE schemaname = 'trilby' AND tablename = 'schema_version'";
    if connection.query_in_transaction(exists).await?.is_empty() {
        return Ok(0);
    }
    let query = "SELECT version, min_version FROM trilby.schema_version";
    let row = only(connection.query_in_transaction(query).await?)?;
    let required = number(&row, "min_version")?;
    let known = MIGRATIONS.len();
    if required > known {
        let detail = format!("it requires version {required}, but this release has {known}");
        return Err(Fault::new(Cause::NewerSchema, detail));
    }
    number(&row, "version")
}

fn number(row: &Row, column: &str) -> Result<usize, Fault> {
    let number: i32 = row.try_get(column)?;
    Ok(number.try_into().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use trilby_test_postgres::Postgres;

    use super::*;

    const FILL: &str = "INSERT INTO trilby.jobs
        SELECT 0, n, 0, 0, 0, int4send(n), 'queue', NULL, '' FROM generate_series(1, 2000) n";

    #[test]
    #[ignore = "needs PostgreSQL"]
    fn a_deferred_page_looks_up_only_a_moved_job_by_name() {
        let postgres = Postgres::start(&Path::new(env!("CARGO_MANIFEST_DIR")).join("..")).unwrap();
        postgres
            .sql(&format!("CREATE SCHEMA trilby; {}", MIGRATIONS.concat()))
            .unwrap();
        postgres.sql(FILL).unwrap();
        let scans = postgres.sql(
            "SELECT count(*) || ' ' || pg_stat_get_xact_numscans('trilby.jobs_pkey'::regclass)
             FROM trilby.jobs_at('queue', '{0, 0, -1}', '{1, 2, 3}',
               ARRAY[int4send(1), int4send(2), int4send(3)])",
        );
        assert_eq!(scans.unwrap(), "3 1");
    }

    #[test]
    #[ignore = "needs PostgreSQL"]
    fn writes_find_their_job_by_name_after_an_empty_table_was_analyzed() {
        let postgres = Postgres::start(&Path::new(env!("CARGO_MANIFEST_DIR")).join("..")).unwrap();
        let schema = format!("CREATE SCHEMA trilby; {}", MIGRATIONS.concat());
        for statement in [
            &schema,
            FILL,
            "DELETE FROM trilby.jobs",
            "VACUUM ANALYZE",
            FILL,
        ] {
            postgres.sql(statement).unwrap();
        }
        let scans = postgres.sql(
            r"SELECT count(*) || ' ' || pg_stat_get_xact_numscans('trilby.jobs_by_due'::regclass)
              FROM trilby.write(0, 0, false, '{finish, count, delete}',
                ARRAY[int4send(1), int4send(2), int4send(3)], '{1, 2, 3}', '{0, 0, 0}', NULL,
                NULL, '{0, 0, 0}', '{0, 0, 0}', NULL, NULL)
              WHERE outcome IN ('deleted', 'counted')",
        );
        assert_eq!(scans.unwrap().trim(), "3 0");
    }
}
