//! Command-line flags.

use std::{path::PathBuf, time::Duration};

use anyhow::{Context, Result, ensure};
use clap::Parser;
use trilby_test_tools::DaprRelease;
use trilby_testbed::{DatabaseSetup, JobStore, Node, Setup, workload::STATE_STORE};

use crate::catalog::{Attack, Kind};

/// The scheduler's flags for the hostile-tenant run. The small quota fills within seconds.
const LIMIT_FLAGS: [&str; 2] = ["--tenant-limits", "--namespace-space-quota=64Mi"];
/// Keeps the WAL of the fault `long-transaction` from filling the small volume.
const WAL_SETTING: &str = "max_wal_size = 256MB";

/// Test real replicas with faults or a hostile tenant
#[derive(Debug, Parser)]
#[command(name = "chaos")]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Flags {
    /// Inject faults or run attacks for this many minutes [default: 20, or 10 with --hostile-tenant]
    #[arg(long)]
    minutes: Option<f64>,
    /// Inject each selected fault once, however long that takes
    #[arg(long, conflicts_with_all = ["minutes", "hostile_tenant"])]
    pub(crate) once: bool,
    /// Add a second, random fault to each fault
    #[arg(long, conflicts_with_all = ["postgres", "hostile_tenant"])]
    pub(crate) combine: bool,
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
    /// Do not tell placement the version of daprd. Dapr's programs need this flag, because they have
    /// no leases
    #[arg(long, conflicts_with = "hostile_tenant")]
    no_leases: bool,
    /// Store the jobs in PostgreSQL instead of etcd
    #[arg(long, conflicts_with = "hostile_tenant")]
    postgres: bool,
    /// Run a hostile tenant against the scheduler instead of injecting faults
    #[arg(long)]
    pub(crate) hostile_tenant: bool,
    /// Run only these attacks, comma-separated [default: all]
    #[arg(long, value_delimiter = ',', requires = "hostile_tenant")]
    pub(crate) attacks: Vec<Attack>,
    /// Test the sentry, scheduler and placement programs in this directory
    #[arg(long, value_name = "DIR", default_value = "target/release")]
    programs: PathBuf,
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
            setup.job_store = JobStore::Postgres(DatabaseSetup {
                settings: vec![WAL_SETTING.into()],
                has_standby: true,
                is_in_memory: true,
                ..DatabaseSetup::default()
            });
        }
        if self.hostile_tenant {
            setup.scheduler_flags = LIMIT_FLAGS.map(Into::into).into();
        } else {
            setup.placements = Node::PLACEMENTS.into();
            if !self.no_leases {
                setup.placement_flags = vec![DaprRelease::Baseline.lease_flag()];
            }
        }
        setup
            .scheduler_flags
            .extend_from_slice(&self.scheduler_flag);
        setup
            .placement_flags
            .extend_from_slice(&self.placement_flag);
        setup
    }

    /// Returns the selected faults. If none is selected, returns all that work with the store.
    pub(crate) fn selected_faults(&self) -> Result<Vec<Kind>> {
        let works = |kind: &Kind| kind.works_with(self.postgres);
        for kind in &self.faults {
            let relation = if self.postgres {
                "conflicts with"
            } else {
                "requires"
            };
            ensure!(works(kind), "{} {relation} --postgres", name(kind));
        }
        Ok(or_all(&self.faults).iter().copied().filter(works).collect())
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
