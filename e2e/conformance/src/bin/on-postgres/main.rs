//! A wrapper that runs the scheduler on PostgreSQL in Dapr's integration suite.
//!
//! The wrapper gives each etcd cluster of a test case its own database, and then replaces itself
//! with the scheduler. A helper process remains. It answers the suite's reads on etcd's port, and
//! drops the database when the case has ended.
//!
//! The directory `postgres` next to the wrapper must contain these files:
//!
//! - `scheduler`: the real scheduler
//! - `url`: the URL of any database, for a role that may create databases
//! - `ca.crt`: the CA certificate of the server

mod database;
mod etcd;

use std::{
    env, fs,
    os::unix::process::{CommandExt, parent_id},
    path::Path,
    process::{self, Command, Stdio},
    time::Duration,
};

use anyhow::{Context, Result};
use tokio::time::sleep;

use crate::database::Database;

/// The variable that makes this program run as the helper. Its value is the scheduler's process ID.
const HELPER_OF: &str = "ON_POSTGRES_HELPER_OF";
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let files = env::current_exe()?.with_file_name("postgres");
    let url = fs::read_to_string(files.join("url")).context("failed to read the server's URL")?;
    // The suite creates the data directory within a directory that it removes after the case.
    let data_directory = flag("--etcd-data-dir")?;
    let case = Path::new(&data_directory).parent();
    let case = case.context("the data directory has no parent")?;
    let database = Database::new(&url, (case, flag("--etcd-initial-cluster")?))?;
    match env::var(HELPER_OF) {
        Ok(scheduler) => help(scheduler.parse()?, case, database).await,
        Err(_) => run_scheduler(&files, case, &database).await,
    }
}

async fn run_scheduler(files: &Path, case: &Path, database: &Database) -> Result<()> {
    database.create().await?;
    let url_file = case.join(format!("postgres-url-{}", process::id()));
    fs::write(&url_file, database.url())?;
    let mut helper = Command::new(env::current_exe()?);
    helper.args(env::args_os().skip(1));
    helper.env(HELPER_OF, process::id().to_string());
    // The suite waits until the scheduler's output is closed.
    helper.stdout(Stdio::null()).stderr(Stdio::null());
    helper.spawn().context("failed to start the helper")?;
    let mut scheduler = Command::new(files.join("scheduler"));
    scheduler.args(env::args_os().skip(1));
    scheduler.arg("--postgres-url-file").arg(url_file);
    scheduler
        .arg("--postgres-ca-file")
        .arg(files.join("ca.crt"));
    Err(scheduler.exec()).context("failed to start the scheduler")
}

async fn help(scheduler: u32, case: &Path, database: Database) -> Result<()> {
    let port = flag("--etcd-client-port")?.parse()?;
    tokio::select! {
        served = etcd::serve(port, flag("--id")?, &database) => served?,
        () = wait_while(|| parent_id() == scheduler) => {}
    }
    wait_while(|| case.exists()).await;
    database.remove().await
}

async fn wait_while(condition: impl Fn() -> bool) {
    while condition() {
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the value of a flag that the suite passes as `name=value`.
fn flag(name: &str) -> Result<String> {
    let value = |argument: String| Some(argument.strip_prefix(name)?.strip_prefix('=')?.to_owned());
    let value = env::args().find_map(value);
    value.with_context(|| format!("the flag {name} is missing"))
}
