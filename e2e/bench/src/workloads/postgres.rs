//! Measures the scheduler with PostgreSQL as its job store (docs/testing/postgresql.md).

mod churn;
mod recovery;

use std::{fs, path::Path};

use anyhow::{Context, Result};

use super::{compare_schedulers, control_plane::ControlPlane};
use crate::{
    figures::Row,
    flags::{Flags, PostgresTest},
    report,
};

/// How many times each comparison is repeated.
const ROUNDS: usize = 5;

/// Runs one of the measurements. With `--quick`, the measurement only shows that it works.
pub(crate) async fn run(flags: &Flags, test: PostgresTest) -> Result<()> {
    let workspace =
        fs::canonicalize(&flags.workspace).context("failed to open the workspace directory")?;
    match test {
        PostgresTest::Workflows => compare(&workspace, if flags.quick { 1 } else { ROUNDS }).await,
        PostgresTest::Churn => churn::run(&workspace, if flags.quick { 4 } else { 60 }).await,
        PostgresTest::Recovery => recovery::run(&workspace, if flags.quick { 1 } else { 10 }).await,
    }
}

/// Compares one database server with one replica of Dapr's scheduler. Then compares two setups that
/// survive the loss of a host: a server with a synchronous standby, and three replicas.
async fn compare(workspace: &Path, rounds: usize) -> Result<()> {
    use ControlPlane::{Dapr, TrilbyOnPostgres, TrilbyOnReplicatedPostgres};

    let mut rows = Vec::new();
    let mut load_averages = vec![report::load_average()?];
    for (group, control_planes) in [
        ("single", [Dapr(1), TrilbyOnPostgres]),
        ("replicated", [Dapr(3), TrilbyOnReplicatedPostgres]),
    ] {
        let [dapr, trilby] = compare_schedulers(workspace, control_planes, rounds).await?;
        rows.extend(Row::pair(group, trilby, &dapr)?);
        load_averages.push(report::load_average()?);
    }
    report::print(&rows, &load_averages);
    Ok(())
}
