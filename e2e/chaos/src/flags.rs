//! Command-line flags.

use std::{path::PathBuf, time::Duration};

use anyhow::{Context, Result, ensure};
use clap::{Args, Parser};
use trilby_testbed::{DatabaseSetup, JobStore, Node, Setup};

use crate::catalog::{Attack, Kind, Selectable, Step, Store};

/// The actor state store. daprd does not host actors without one.
const STATE_STORE: &str = "\
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: statestore}
spec:
  type: state.in-memory
  version: v1
  metadata: [{name: actorStateStore, value: 'true'}]
";
/// The flag of placement and the scheduler that keeps an actor from running twice.
const HOLD_FLAG: &str = "--unreachable-host-timeout=2m";
/// The scheduler's flags for the hostile-tenant run. The small quota fills within seconds.
const LIMIT_FLAGS: [&str; 2] = ["--tenant-limits", "--namespace-space-quota=64Mi"];
/// The chart's shutdown delay. The chart's other flags for etcd equal the scheduler's defaults.
const SHUTDOWN_DELAY_FLAG: &str = "--shutdown-delay-duration=3s";
/// PostgreSQL's settings for the scale benchmark. The buffers hold the indexes of ten million jobs.
const SCALE_SETTINGS: [&str; 2] = ["shared_buffers = 3GB", "wal_keep_size = 0"];
/// Keeps the WAL of the fault `long-transaction` from filling the small volume.
const WAL_SETTING: &str = "max_wal_size = 256MB";

/// Test real replicas with faults or a hostile tenant, or measure them with a million jobs
#[derive(Debug, Parser)]
#[command(name = "chaos")]
pub(crate) struct Flags {
    /// Inject faults or run attacks for this many minutes [default: 20, or 10 with --hostile-tenant]
    #[arg(long)]
    minutes: Option<f64>,
    /// Inject each selected fault once, however long that takes
    #[arg(long, conflicts_with_all = ["minutes", "hostile_tenant"])]
    pub(crate) once: bool,
    /// Set the seed that selects the order and the targets of faults [default: random]
    #[arg(long, conflicts_with = "hostile_tenant")]
    pub(crate) seed: Option<u64>,
    /// Inject only these faults, comma-separated [default: all]
    #[arg(long, value_delimiter = ',', conflicts_with = "hostile_tenant")]
    pub(crate) faults: Vec<Kind>,
    /// Hold each fault for this many seconds [default: 70 for scheduler faults, 40 for other
    /// faults]
    #[arg(long, conflicts_with = "hostile_tenant")]
    pub(crate) fault_seconds: Option<u64>,
    /// Store the jobs in PostgreSQL instead of etcd
    #[arg(long, conflicts_with = "hostile_tenant")]
    postgres: bool,
    /// Run a hostile tenant against the scheduler instead of injecting faults
    #[arg(long)]
    pub(crate) hostile_tenant: bool,
    /// Run only these attacks, comma-separated [default: all]
    #[arg(long, value_delimiter = ',', requires = "hostile_tenant")]
    pub(crate) attacks: Vec<Attack>,
    /// Test the sentry, scheduler, placement and trilby programs in this directory
    #[arg(long, value_name = "DIR", default_value = "target/release")]
    pub(crate) programs: PathBuf,
    /// Use the daprd and scheduler/etcd binaries in this directory
    #[arg(long, value_name = "DIR", default_value = ".cache/bin")]
    tools: PathBuf,
    /// Write logs and the history to this directory, replacing the files of the previous run
    #[arg(long, value_name = "DIR", default_value = "target/chaos")]
    pub(crate) output: PathBuf,
    /// Pass an additional flag to each scheduler; can be repeated
    #[arg(long, value_name = "FLAG", allow_hyphen_values = true)]
    scheduler_flag: Vec<String>,
    /// Pass an additional flag to each placement replica; can be repeated
    #[arg(long, value_name = "FLAG", allow_hyphen_values = true)]
    placement_flag: Vec<String>,
    #[command(flatten)]
    pub(crate) scale: ScaleFlags,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Scale benchmark")]
pub(crate) struct ScaleFlags {
    /// Measure restarts, backups and a recovery with many jobs instead of injecting faults
    #[arg(long = "scale", id = "scale", conflicts_with_all = [
        "minutes", "once", "seed", "faults", "fault_seconds", "hostile_tenant", "placement_flag"])]
    pub(crate) is_selected: bool,
    /// Store this many jobs
    #[arg(long, default_value_t = 1_000_000, requires = "scale")]
    pub(crate) jobs: u64,
    /// Make this many jobs due at once in the steps `backlog` and `outage-backlog`
    #[arg(long, default_value_t = 300_000, requires_all = ["scale", "postgres"])]
    pub(crate) backlog_jobs: usize,
    /// Run only these steps, comma-separated. Without `restore`, use the volume that an earlier run
    /// has saved [default: all]
    #[arg(long, value_delimiter = ',', requires = "scale")]
    pub(crate) steps: Vec<Step>,
    /// Wait at most this many minutes for a start, a restart, a rolling update or a command
    #[arg(long, default_value_t = 15, requires = "scale")]
    pub(crate) timeout_minutes: u16,
    /// Compare with the binaries of Dapr's control plane in this directory
    #[arg(
        long,
        value_name = "DIR",
        default_value = ".cache/bin/original",
        requires = "scale"
    )]
    pub(crate) dapr: PathBuf,
}

impl Flags {
    /// Returns the settings of the testbed for the selected test.
    pub(crate) fn setup(&self) -> Setup {
        let mut setup = Setup {
            programs: self.programs.clone(),
            tools: self.tools.clone(),
            output: self.output.clone(),
            state_store: STATE_STORE.into(),
            ..Setup::default()
        };
        if self.postgres {
            setup.job_store = JobStore::Postgres(self.database_setup());
        }
        if self.hostile_tenant {
            setup.scheduler_flags = LIMIT_FLAGS.map(Into::into).into();
        } else if self.scale.is_selected {
            setup.scheduler_flags.push(SHUTDOWN_DELAY_FLAG.into());
            setup.has_admin_sockets = true;
        } else {
            setup.placements = Node::PLACEMENTS.into();
            setup.placement_flags.push(HOLD_FLAG.into());
            setup.scheduler_flags.push(HOLD_FLAG.into());
        }
        setup
            .scheduler_flags
            .extend_from_slice(&self.scheduler_flag);
        setup
            .placement_flags
            .extend_from_slice(&self.placement_flag);
        setup
    }

    /// Returns the store in which the schedulers keep their jobs.
    pub(crate) fn store(&self) -> Store {
        if self.postgres {
            Store::Postgres
        } else {
            Store::Etcd
        }
    }

    /// Returns the selected faults or steps. If none is selected, returns all that work with the
    /// store.
    pub(crate) fn for_store<T: Selectable>(&self, selected: &[T]) -> Result<Vec<T>> {
        let works = |value: &T| value.store().is_none_or(|store| store == self.store());
        for value in selected {
            let relation = if self.postgres {
                "conflicts with"
            } else {
                "requires"
            };
            ensure!(works(value), "{} {relation} --postgres", name(value));
        }
        Ok(or_all(selected).iter().copied().filter(works).collect())
    }

    fn database_setup(&self) -> DatabaseSetup {
        let mut setup = DatabaseSetup::default();
        if self.scale.is_selected {
            setup.settings = SCALE_SETTINGS.map(Into::into).into();
        } else {
            setup.settings.push(WAL_SETTING.into());
            setup.has_standby = true;
            setup.is_in_memory = true;
        }
        setup
    }

    /// Returns how long the test keeps injecting faults or running attacks.
    pub(crate) fn duration(&self) -> Result<Duration> {
        let default = if self.hostile_tenant { 10.0 } else { 20.0 };
        let seconds = self.minutes.unwrap_or(default) * 60.0;
        Duration::try_from_secs_f64(seconds).context("--minutes is out of range")
    }
}

/// Returns the selected values of an option, or all values if none is selected.
pub(crate) fn or_all<T: clap::ValueEnum>(selected: &[T]) -> &[T] {
    if selected.is_empty() {
        T::value_variants()
    } else {
        selected
    }
}

/// Returns the name that a value has on the command line.
pub(crate) fn name(value: &impl clap::ValueEnum) -> String {
    let value = value.to_possible_value();
    value.map_or_else(String::new, |value| value.get_name().to_owned())
}
