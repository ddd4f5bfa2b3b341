//! Tests the frozen sample of the PostgreSQL schema (docs/reference/formats.md).

use std::fs::File;

use trilby_test_postgres::{DATABASE, ROLE};
use trilby_test_process::output;

use super::{backups::export, installation::Installation};
use crate::formats::{CHANGED, assert_is_whole, comparable, fill, sample};

/// Returns the definitions of all objects, the schema's version, and the columns that locate a job.
fn layout(database: &Installation) -> Vec<String> {
    let mut dump = database.postgres.client("pg_dump");
    let schema = output(dump.args(["--schema-only", "--no-owner", DATABASE])).unwrap();
    let rows = database.sql(
        "SELECT (version, min_version)::text FROM trilby.schema_version
         UNION ALL SELECT (name, queue, due)::text FROM trilby.jobs ORDER BY 1",
    );
    // Commands of psql contain a random key.
    let statements = schema.lines().filter(|line| !line.starts_with('\\'));
    statements.chain(rows.lines()).map(str::to_owned).collect()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn frozen_database_opens_whole_and_equals_a_new_one() {
    let frozen = Installation::new();
    let mut psql = frozen.postgres.session(DATABASE);
    psql.args(["--set=ON_ERROR_STOP=1", "--username", ROLE, "--file=-"]);
    let dump = File::open(sample("postgres-1-46bca5a3.sql")).unwrap();
    assert!(psql.stdin(dump).output().unwrap().status.success());
    let migrated = frozen.start().await;

    let new = Installation::new();
    let scheduler = new.start().await;
    fill(&scheduler, scheduler.admin_port).await;
    assert_eq!(layout(&new), layout(&frozen), "{CHANGED}");
    assert_eq!(
        comparable(export(scheduler.admin_port).await),
        comparable(export(migrated.admin_port).await),
        "{CHANGED}"
    );
    assert_is_whole(&migrated).await;
}
