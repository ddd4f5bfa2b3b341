//! The parts of the benchmark that run with PostgreSQL.
//!
//! ```text
//! restore ─► saved data ─┬─► one replica: restart, backlogs
//!                        └─► two replicas: rolling update, loss of the leader
//! ```
//!
//! The data directory is too large to copy, so each part moves it into its server and back.

mod backlog;
mod steps;

use std::{fs, path::PathBuf};

use anyhow::{Context, Result, ensure};
use trilby_test_postgres::Postgres;
use trilby_testbed::{Databases, JOB_PREFIX};

use super::{
    Benchmark, Scheduler, bulk, cluster::Cluster, flags::Step, has_finished, remove, report,
    steady::SteadyLoad,
};

impl Benchmark<'_> {
    /// Runs the selected steps. Returns true if all of them finished.
    pub(super) async fn run_on_postgres(&self) -> Result<bool> {
        if self.includes(&[Step::Restore]) {
            self.fill_database().await?;
        }
        let mut passed = true;
        if self.includes(&[Step::Restart, Step::Backlog, Step::OutageBacklog]) {
            let part = self.on_saved_data(1, async |cluster| self.one_replica_steps(cluster).await);
            passed &= has_finished(part.await);
        }
        if self.includes(&[Step::RollingUpdate, Step::KillLeader]) {
            let part = self.on_saved_data(2, async |cluster| self.two_replica_steps(cluster).await);
            passed &= has_finished(part.await);
        }
        Ok(passed)
    }

    async fn fill_database(&self) -> Result<()> {
        remove(&self.saved_volume)?;
        let setup = self.setup(Scheduler::Trilby, 1, "postgres-restore");
        self.on_cluster(setup, None, async |cluster| {
            cluster.start().await?;
            let load = SteadyLoad::start(cluster.history).await?;
            // Each checkpoint would otherwise add most pages of the indexes to the WAL.
            sql(cluster, "ALTER SYSTEM SET full_page_writes = off").await?;
            sql(cluster, "SELECT pg_reload_conf()").await?;
            steps::restore(cluster).await?;
            cluster.stop(load).await?;
            // A table that has grown over time has been vacuumed.
            sql(cluster, "VACUUM ANALYZE").await?;
            sql(cluster, "ALTER SYSTEM RESET full_page_writes").await?;
            let checked = check_bulk_jobs(cluster).await;
            self.save_data(cluster).await.and(checked)
        })
        .await
    }

    async fn one_replica_steps(&self, cluster: &Cluster<'_>) -> Result<()> {
        if self.includes(&[Step::Restart]) {
            super::steps::restart(cluster, Scheduler::Trilby).await?;
        }
        if self.includes(&[Step::Backlog]) {
            backlog::after_restore(cluster).await?;
        }
        if self.includes(&[Step::OutageBacklog]) {
            backlog::after_outage(cluster).await?;
        }
        Ok(())
    }

    async fn two_replica_steps(&self, cluster: &Cluster<'_>) -> Result<()> {
        if self.includes(&[Step::RollingUpdate]) {
            super::steps::restart(cluster, Scheduler::Trilby).await?;
        }
        if self.includes(&[Step::KillLeader]) {
            steps::kill_leader(cluster).await?;
        }
        Ok(())
    }

    /// Runs `steps` under load, on a database with the saved data.
    async fn on_saved_data(
        &self,
        replicas: u8,
        steps: impl AsyncFnOnce(&Cluster<'_>) -> Result<()>,
    ) -> Result<()> {
        let name = format!("postgres-{replicas}");
        let setup = self.setup(Scheduler::Trilby, replicas, &name);
        self.on_cluster(setup, None, async |cluster| {
            self.load_data(cluster).await?;
            let measured = under_load(cluster, steps).await;
            self.save_data(cluster).await.and(measured)
        })
        .await
    }

    /// Replaces the data of the server with the saved data.
    async fn load_data(&self, cluster: &Cluster<'_>) -> Result<()> {
        let data = stop_server(cluster).await?;
        remove(&data)?;
        fs::rename(&self.saved_volume, data).with_context(|| {
            let saved = self.saved_volume.display();
            format!("failed to move {saved}; run the step `restore` first")
        })?;
        let databases = databases(cluster)?;
        databases.with(databases.primary(), Postgres::restart).await
    }

    async fn save_data(&self, cluster: &Cluster<'_>) -> Result<()> {
        Ok(fs::rename(stop_server(cluster).await?, &self.saved_volume)?)
    }
}

async fn under_load(
    cluster: &Cluster<'_>,
    steps: impl AsyncFnOnce(&Cluster<'_>) -> Result<()>,
) -> Result<()> {
    // An earlier part may have failed before it deleted the jobs of its load.
    let app = format!("name >= '{JOB_PREFIX}' AND name < '{JOB_PREFIX}~'");
    let due_job = format!("name = '{JOB_PREFIX}{}'", bulk::DUE_JOB);
    let delete = format!("DELETE FROM trilby.jobs WHERE {app} AND NOT {due_job}");
    sql(cluster, &delete).await?;
    let load = cluster.start_under_load().await?;
    super::steps::rest(cluster).await;
    cluster.report_memory()?;
    steps(cluster).await?;
    cluster.stop(load).await
}

/// Stops PostgreSQL. Returns the path of its data directory outside the mount point of its volume,
/// because a directory cannot be moved between mounts.
async fn stop_server(cluster: &Cluster<'_>) -> Result<PathBuf> {
    let databases = databases(cluster)?;
    let node = databases.primary();
    let stop = |server: &mut Postgres| server.stop().map(|()| server.data_directory());
    let data = databases.with(node, stop).await?;
    let relative = data.strip_prefix(Databases::mount_point(node))?;
    Ok(cluster.testbed.volume(node).join(relative))
}

/// Fails unless the database contains all bulk jobs.
async fn check_bulk_jobs(cluster: &Cluster<'_>) -> Result<()> {
    let size = "SELECT pg_size_pretty(pg_total_relation_size('trilby.jobs'))";
    report::figure(
        "size of the table and its indexes",
        sql(cluster, size).await?,
    );
    let prefix = bulk::NAMESPACE_PREFIX;
    let count = format!("SELECT count(*) FROM trilby.jobs WHERE name LIKE '%||{prefix}%'");
    let found: u64 = sql(cluster, &count).await?.parse()?;
    let expected = cluster.flags.jobs;
    report::figure("bulk jobs in the table", format!("{found} of {expected}"));
    ensure!(found == expected, "the table has a wrong number of jobs");
    Ok(())
}

async fn sql(cluster: &Cluster<'_>, statement: &str) -> Result<String> {
    databases(cluster)?.run(statement).await
}

fn databases<'a>(cluster: &Cluster<'a>) -> Result<&'a Databases> {
    cluster
        .testbed
        .databases()
        .context("the step needs --postgres")
}
