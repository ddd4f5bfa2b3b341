//! Runs the suite's schedulers on PostgreSQL, through the wrapper in `e2e/conformance`.

use std::{fs, path::Path};

use anyhow::Result;
use trilby_test_postgres::{Options, Postgres, ROLE};
use trilby_test_tools::Progress;

use super::StagingDir;
use crate::build::{self, Profile};

/// Default filter, which selects the test cases that use a scheduler.
pub(super) const DEFAULT: &str =
    "^(scheduler|actors|daprd/(workflow|jobs|scheduler|metadata/scheduler|actors))/";
const WRAPPER: &str = "on-postgres";
const SKIPPED: &str = include_str!("skipped-with-postgres.txt");

/// Starts a server, and puts the wrapper in the place of the staged scheduler.
pub(super) fn start(workspace: &Path, staging: &StagingDir) -> Result<Postgres> {
    let label = "the scheduler's wrapper";
    build::programs(workspace, Profile::Release, label, &[WRAPPER], Progress)?;
    let options = Options {
        // Each case drops its database, which forces a checkpoint.
        settings: vec!["fsync = off".into(), "max_connections = 300".into()],
        ..Options::default()
    };
    let server = Postgres::start_with(workspace, options)?;
    server.sql(&format!("ALTER ROLE {ROLE} CREATEDB"))?;
    let folder = staging.folder.join("served");
    fs::create_dir(folder.join("postgres"))?;
    fs::write(folder.join("postgres/url"), server.url())?;
    fs::rename(folder.join("scheduler"), folder.join("postgres/scheduler"))?;
    staging.copy(&server.ca_file(), "served/postgres/ca.crt")?;
    let wrapper = Profile::Release.folder(workspace).join(WRAPPER);
    staging.copy(&wrapper, "served/scheduler")?;
    Ok(server)
}

/// Returns the test cases and groups that do not apply to PostgreSQL.
pub(super) fn skipped() -> impl Iterator<Item = &'static str> {
    let is_case = |line: &&str| !line.is_empty() && !line.starts_with('#');
    SKIPPED.lines().filter(is_case)
}
