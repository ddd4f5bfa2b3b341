//! Command-line flags of the scale benchmark.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use trilby_testbed::{DatabaseSetup, JobStore, SHUTDOWN_DELAY_FLAG, Setup, workload::STATE_STORE};

/// PostgreSQL's settings. The buffers hold the indexes of ten million jobs.
const DATABASE_SETTINGS: [&str; 2] = ["shared_buffers = 3GB", "wal_keep_size = 0"];

/// The size, the steps and the programs of the scale benchmark.
#[derive(Clone, Debug, Args)]
#[group(skip)]
pub(crate) struct Flags {
    /// Store this many jobs
    #[arg(long, default_value_t = 1_000_000)]
    pub(super) jobs: u64,
    /// Store the jobs in PostgreSQL instead of etcd
    #[arg(long)]
    pub(super) postgres: bool,
    /// Make this many jobs due at once in the steps `backlog` and `outage-backlog`
    #[arg(long, default_value_t = 300_000, requires = "postgres")]
    pub(super) backlog_jobs: usize,
    /// Run only these steps, comma-separated. Without `restore`, use the volume that an earlier run
    /// has saved [default: all]
    #[arg(long, value_delimiter = ',')]
    steps: Vec<Step>,
    /// Wait at most this many minutes for a start, a restart, a rolling update or a command
    #[arg(long, default_value_t = 15)]
    pub(super) timeout_minutes: u16,
    /// Measure the sentry, scheduler and trilby programs in this directory
    #[arg(long, value_name = "DIR", default_value = "target/release")]
    pub(super) programs: PathBuf,
    /// Compare with the binaries of Dapr's control plane in this directory
    #[arg(long, value_name = "DIR", default_value = ".cache/bin/original")]
    pub(super) dapr: PathBuf,
    /// Use the daprd and scheduler/etcd binaries in this directory
    #[arg(long, value_name = "DIR", default_value = ".cache/bin")]
    tools: PathBuf,
    /// Write logs, histories and volumes to this directory
    #[arg(long, value_name = "DIR", default_value = "target/scale")]
    pub(super) output: PathBuf,
    /// Pass an additional flag to each of Trilby's schedulers; can be repeated
    #[arg(long, value_name = "FLAG", allow_hyphen_values = true)]
    scheduler_flag: Vec<String>,
}

/// A step of the scale benchmark. The steps run in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Step {
    /// Restore a generated backup into one replica, and save its volume for the other steps
    Restore,
    /// Restart one replica
    Restart,
    /// Take a backup from one replica
    Backup,
    /// Restart one replica of Dapr's scheduler
    DaprRestart,
    /// Restart three replicas, or two with --postgres, one at a time
    RollingUpdate,
    /// Destroy two of three replicas and their volumes, and recover
    Recover,
    /// Restart three replicas of Dapr's scheduler, one at a time
    DaprRollingUpdate,
    /// Kill the leader of two replicas that use PostgreSQL
    KillLeader,
    /// Deliver a backlog of restored jobs from PostgreSQL
    Backlog,
    /// Deliver a backlog of jobs from PostgreSQL that became due while their app was down
    OutageBacklog,
}

// === impl Flags ===

impl Flags {
    /// Returns the settings of a testbed with Trilby's scheduler.
    pub(super) fn setup(&self) -> Setup {
        let mut setup = Setup {
            programs: self.programs.clone(),
            tools: self.tools.clone(),
            output: self.output.clone(),
            has_admin_sockets: true,
            scheduler_flags: vec![SHUTDOWN_DELAY_FLAG.into()],
            state_store: STATE_STORE.into(),
            ..Setup::default()
        };
        setup
            .scheduler_flags
            .extend_from_slice(&self.scheduler_flag);
        if self.postgres {
            setup.job_store = JobStore::Postgres(DatabaseSetup {
                settings: DATABASE_SETTINGS.map(Into::into).into(),
                ..DatabaseSetup::default()
            });
        }
        setup
    }

    /// Returns the selected steps, or all steps if none is selected. Fails if a selected step needs
    /// the other store.
    pub(super) fn steps(&self) -> Result<&[Step]> {
        for step in &self.steps {
            match step {
                Step::Restore | Step::Restart | Step::RollingUpdate => {}
                Step::KillLeader | Step::Backlog | Step::OutageBacklog => {
                    ensure!(self.postgres, "the step {step:?} requires --postgres");
                }
                Step::Backup | Step::DaprRestart | Step::Recover | Step::DaprRollingUpdate => {
                    ensure!(
                        !self.postgres,
                        "the step {step:?} conflicts with --postgres"
                    );
                }
            }
        }
        if self.steps.is_empty() {
            return Ok(Step::value_variants());
        }
        Ok(&self.steps)
    }
}
