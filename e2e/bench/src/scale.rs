//! The benchmark of restarts, backups and recovery with many jobs (docs/testing/method.md).
//!
//! ```text
//! restore ─► saved volume ─┬─ copy ─► Trilby, one replica: restart, backup
//!                          ├─ copy ─► Dapr, one replica: restart
//!                          └─ copy ─► Trilby, three replicas: rolling update, recovery
//!                                       └─ volumes ─► Dapr, three replicas: rolling update
//! ```
//!
//! [`postgres`] has the parts that run with `--postgres`.

mod bulk;
mod cluster;
mod figures;
mod flags;
mod memory;
mod postgres;
mod report;
mod steady;
mod steps;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result};
use trilby_test_process::output;
use trilby_testbed::{Node, Setup, workload::on_testbed};

pub(crate) use self::flags::Flags;
use self::{cluster::Cluster, flags::Step, steady::SteadyLoad};

/// The file in the saved volume that holds the size of the bulk jobs.
const SIZE_FILE: &str = "bulk-bytes";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scheduler {
    Trilby,
    Dapr,
}

#[derive(Debug)]
struct Benchmark<'a> {
    flags: &'a Flags,
    steps: &'a [Step],
    /// The volume of one replica right after the restore. It is kept for later runs.
    saved_volume: PathBuf,
}

/// Runs the selected steps. Returns true if all of them finished, except Dapr's rolling update.
pub(crate) async fn run(flags: &Flags) -> Result<bool> {
    println!("logs and history: {}", flags.output.display());
    report::header();
    let volume = if flags.postgres { "postgres" } else { "volume" };
    let benchmark = Benchmark {
        flags,
        steps: flags.steps()?,
        saved_volume: flags.output.join(format!("{volume}-{}", flags.jobs)),
    };
    if flags.postgres {
        return benchmark.run_on_postgres().await;
    }
    if benchmark.includes(&[Step::Restore]) {
        benchmark.restore().await?;
    }
    let mut passed = true;
    if benchmark.includes(&[Step::Restart, Step::Backup]) {
        passed &= has_finished(benchmark.one_replica().await);
    }
    if benchmark.includes(&[Step::DaprRestart]) {
        passed &= has_finished(benchmark.one_dapr_replica().await);
    }
    if benchmark.includes(&[Step::RollingUpdate, Step::Recover, Step::DaprRollingUpdate]) {
        let volumes = flags.output.join("volumes");
        passed &= has_finished(benchmark.three_replicas(&volumes).await);
        if volumes.exists() && benchmark.includes(&[Step::DaprRollingUpdate]) {
            // A timeout is a result here: three of Dapr's replicas can overload a small host.
            has_finished(benchmark.three_dapr_replicas(&volumes).await);
        }
        remove(&volumes)?;
    }
    Ok(passed)
}

impl Benchmark<'_> {
    async fn restore(&self) -> Result<()> {
        let jobs = self.flags.jobs;
        remove(&self.saved_volume)?;
        fs::create_dir_all(&self.flags.output)?;
        let file = self.flags.output.join("generated-backup");
        let bytes = bulk::write_backup(&file, jobs).context("failed to generate the backup")?;
        let setup = self.setup(Scheduler::Trilby, 1, "restore");
        let restored = self.on_cluster(setup, Some(bytes), async |cluster| {
            cluster.start().await?;
            let load = SteadyLoad::start(cluster.history).await?;
            steps::restore(cluster, &file).await?;
            cluster.stop(load).await?;
            fs::rename(
                cluster.testbed.volume(Node::Scheduler(0)),
                &self.saved_volume,
            )?;
            Ok(fs::write(
                self.saved_volume.join(SIZE_FILE),
                bytes.to_string(),
            )?)
        });
        let restored = restored.await;
        fs::remove_file(&file)?;
        restored
    }

    async fn one_replica(&self) -> Result<()> {
        let setup = self.setup(Scheduler::Trilby, 1, "trilby-1");
        self.on_cluster(setup, Some(self.bulk_bytes()?), async |cluster| {
            let _load = self.start_from_saved_volume(cluster).await?;
            if self.includes(&[Step::Restart]) {
                steps::restart(cluster, Scheduler::Trilby).await?;
            }
            if self.includes(&[Step::Backup]) {
                steps::backup(cluster).await?;
            }
            Ok(())
        })
        .await
    }

    async fn one_dapr_replica(&self) -> Result<()> {
        let setup = self.setup(Scheduler::Dapr, 1, "dapr-1");
        self.on_cluster(setup, None, async |cluster| {
            let _load = self.start_from_saved_volume(cluster).await?;
            steps::restart(cluster, Scheduler::Dapr).await
        })
        .await
    }

    /// Lets two empty replicas join the saved one. Afterward, moves their volumes to `volumes`.
    async fn three_replicas(&self, volumes: &Path) -> Result<()> {
        remove(volumes)?;
        let setup = self.setup(Scheduler::Trilby, 3, "trilby-3");
        self.on_cluster(setup, Some(self.bulk_bytes()?), async |cluster| {
            let load = self.start_from_saved_volume(cluster).await?;
            if self.includes(&[Step::RollingUpdate]) {
                steps::restart(cluster, Scheduler::Trilby).await?;
            }
            if self.includes(&[Step::Recover]) {
                steps::recover(cluster).await?;
            }
            cluster.stop(load).await?;
            fs::create_dir(volumes)?;
            for node in Node::SCHEDULERS {
                fs::rename(cluster.testbed.volume(node), volumes.join(node.to_string()))?;
            }
            Ok(())
        })
        .await
    }

    async fn three_dapr_replicas(&self, volumes: &Path) -> Result<()> {
        let setup = self.setup(Scheduler::Dapr, 3, "dapr-3");
        self.on_cluster(setup, None, async |cluster| {
            for node in Node::SCHEDULERS {
                fs::rename(volumes.join(node.to_string()), cluster.testbed.volume(node))?;
            }
            let load = cluster.start_under_load().await;
            // The memory is also of interest if the start has timed out.
            cluster.report_memory()?;
            let _load = load?;
            steps::restart(cluster, Scheduler::Dapr).await
        })
        .await
    }

    fn includes(&self, steps: &[Step]) -> bool {
        steps.iter().any(|step| self.steps.contains(step))
    }

    /// Announces a part of the benchmark, and returns its settings. `name` names its directory.
    fn setup(&self, scheduler: Scheduler, replicas: u8, name: &str) -> Setup {
        report::heading(format!("{scheduler:?}, replicas: {replicas}"));
        let mut setup = self.flags.setup();
        setup.output.push(name);
        setup.has_single_scheduler = replicas == 1;
        if scheduler == Scheduler::Dapr {
            setup.programs.clone_from(&self.flags.dapr);
            // The defaults of Dapr's scheduler equal those of its chart.
            setup.scheduler_flags.clear();
            setup.has_admin_sockets = false;
        }
        setup
    }

    async fn on_cluster(
        &self,
        setup: Setup,
        bulk_bytes: Option<u64>,
        part: impl AsyncFnOnce(&Cluster<'_>) -> Result<()>,
    ) -> Result<()> {
        on_testbed(setup, async |testbed, history| {
            let cluster = Cluster {
                flags: self.flags,
                testbed,
                history,
                bulk_bytes,
            };
            part(&cluster).await
        })
        .await
    }

    async fn start_from_saved_volume(&self, cluster: &Cluster<'_>) -> Result<SteadyLoad> {
        let volume = cluster.testbed.volume(Node::Scheduler(0));
        output(
            Command::new("cp")
                .arg("-a")
                .args([&self.saved_volume, &volume]),
        )?;
        // Otherwise, the writeback of the copy would delay etcd's writes.
        output(Command::new("sync").arg("--file-system").arg(volume))?;
        cluster.start_under_load().await
    }

    fn bulk_bytes(&self) -> Result<u64> {
        let file = self.saved_volume.join(SIZE_FILE);
        let failure = || {
            format!(
                "failed to read {}; run the step `restore` first",
                file.display()
            )
        };
        Ok(fs::read_to_string(&file).with_context(failure)?.parse()?)
    }
}

/// Prints the error of a part, so that the other parts can still run.
fn has_finished(result: Result<()>) -> bool {
    result
        .inspect_err(|error| report::figure("not finished", format!("{error:#}")))
        .is_ok()
}

fn remove(directory: &Path) -> Result<()> {
    if directory.exists() {
        let removed = fs::remove_dir_all(directory);
        removed.with_context(|| format!("failed to delete {}", directory.display()))?;
    }
    Ok(())
}
