//! The arguments of `trilby scheduler`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use jiff::Timestamp;
use trilby_cli_support::{KubeconfigFlags, Output};

/// The arguments of `trilby scheduler`.
#[derive(Debug, Args)]
pub struct Flags {
    #[command(subcommand)]
    pub(crate) command: Command,
    /// Namespace of the control plane
    #[arg(long, short, global = true, default_value = "dapr-system")]
    pub(crate) namespace: String,
    /// Use the `trilby server` on this host instead of Kubernetes. The value is its data directory,
    /// usually /var/lib/trilby
    #[arg(long, global = true, value_name = "FOLDER",
          conflicts_with_all = ["namespace", "context", "kubeconfig"])]
    pub(crate) data_dir: Option<PathBuf>,
    /// Output format
    #[arg(long, short, global = true, value_enum, default_value_t = Output::Text)]
    pub(crate) output: Output,
    #[command(flatten)]
    pub(crate) cluster: KubeconfigFlags,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Write all jobs and reminders, with their progress, to a file
    ///
    /// Jobs keep firing during a backup. The file contains the data of all jobs, and is not
    /// encrypted.
    Backup(BackupFlags),
    /// Store the jobs and reminders of a backup
    ///
    /// The command first shows what it would do. If that can lose or repeat work, it refuses and names
    /// the flags to choose from. The restored jobs begin to fire when all of them are stored. Other
    /// jobs keep firing. If the command is interrupted, run it again.
    Restore(RestoreFlags),
    /// Delete the jobs that the last restore has stored
    ///
    /// Jobs that apps have created or overwritten are kept.
    AbortRestore(AbortFlags),
    /// Rebuild the scheduler's etcd from one replica after most replicas have lost their volumes
    ///
    /// Start the other replicas first. The command shows the state of each replica and the age of
    /// its data, and changes nothing without --accept-data-as-of. It works on a copy of the
    /// surviving replica's data, and keeps the original.
    Recover(RecoverFlags),
    /// List the scheduled backups (Kubernetes only)
    ListBackups,
    /// Copy a scheduled backup to a local file (Kubernetes only)
    Download {
        /// Name of the backup, as shown by `list-backups`
        name: String,
        /// File to create [default: the name of the backup]
        file: Option<PathBuf>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct BackupFlags {
    /// File to create
    pub(crate) file: PathBuf,
    /// Read the volume of this replica, which has no quorum. The backup gets the time at which the
    /// replica last had a quorum
    #[arg(long, value_name = "REPLICA")]
    pub(crate) from: Option<String>,
    /// Read all jobs and show the size of the backup, but create no file
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(crate) struct RestoreFlags {
    /// Backup to restore
    pub(crate) file: PathBuf,
    /// Restore only the jobs of this namespace; can be repeated [default: all namespaces]
    #[arg(
        long = "only-namespace",
        value_name = "NAMESPACE",
        value_delimiter = ','
    )]
    pub(crate) namespaces: Vec<String>,
    /// Restore into namespaces that already have jobs. Existing jobs are kept. Jobs that finished or
    /// were deleted after the backup come back
    #[arg(long)]
    pub(crate) merge: bool,
    /// Make the selected namespaces equal to the backup, by overwriting and deleting existing jobs.
    /// The scheduler must be paused
    #[arg(long, conflicts_with = "merge")]
    pub(crate) replace: bool,
    /// Let --replace delete up to this number of existing jobs
    #[arg(long, value_name = "JOBS", default_value_t = 0, requires = "replace")]
    pub(crate) max_deleted: u64,
    /// Skip the ticks that were due up to this time, such as 2027-01-15T08:00:00Z. Pass the time at
    /// which jobs stopped firing. Later ticks are delivered, unless --missed-ticks is set
    #[arg(long, value_name = "TIME")]
    pub(crate) delivered_until: Option<Timestamp>,
    /// Choose how many overdue ticks each job and actor reminder delivers. If any tick is overdue,
    /// this flag or --delivered-until is required
    #[arg(long, value_enum, value_name = "CHOICE")]
    pub(crate) missed_ticks: Option<MissedTicks>,
    /// Choose what happens to the activities that were running when the backup was taken; required
    /// if the backup has any
    #[arg(long, value_enum, value_name = "CHOICE")]
    pub(crate) workflow_steps: Option<WorkflowSteps>,
    /// Name the workflow instances that apps have started again since the backup, and leave out their
    /// reminders; required if the backup has workflows. The file has one instance per line, in the
    /// form of --list-workflows
    #[arg(long, value_name = "none|all|FILE")]
    pub(crate) reused_workflow_ids: Option<String>,
    /// Write the instance, kind and fate of each affected workflow reminder to this file, even if the
    /// restore is refused
    #[arg(long, value_name = "FILE")]
    pub(crate) list_workflows: Option<PathBuf>,
    /// Restore a backup of another control plane
    #[arg(long)]
    pub(crate) other_installation: bool,
    /// Restore into a paused scheduler although the backup is older than the pause
    #[arg(long)]
    pub(crate) from_before_pause: bool,
    /// Resume an interrupted restore although apps were running meanwhile. Jobs of the backup that
    /// they have deleted or finished come back
    #[arg(long)]
    pub(crate) resume: bool,
    /// Restore the backup although the last restore has already restored it
    #[arg(long)]
    pub(crate) again: bool,
    /// Make all checks and show the plan, but change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct AbortFlags {
    /// Delete up to this number of jobs; required if the restore has finished or used --replace
    #[arg(long, value_name = "JOBS", default_value_t = 0)]
    pub(crate) max_deleted: u64,
    /// Make all checks and show the plan, but delete nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum MissedTicks {
    /// Deliver none. Jobs without a future tick, such as overdue one-shot jobs, are left out
    Skip,
    /// Deliver only the latest overdue tick of each job
    Once,
    /// Deliver all. Use this if no job has fired since the backup
    All,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum WorkflowSteps {
    /// Run them again. Use this if the workflows have not advanced since the backup
    Restore,
    /// Leave them out. Use this if apps kept running after the backup
    Skip,
}

#[derive(Debug, Args)]
pub(crate) struct RecoverFlags {
    /// Accept data that is as old as this time, such as 2027-01-15T08:00:00Z; required. Changes
    /// after the time of the data are lost, and every delivery since then becomes due, even if
    /// another replica has already made it
    #[arg(long, value_name = "TIME")]
    pub(crate) accept_data_as_of: Option<Timestamp>,
    /// Keep the data of this replica [default: the replica that has the newest data]
    #[arg(long, value_name = "REPLICA")]
    pub(crate) from: Option<String>,
    /// Confirm that the data of these unreachable replicas is destroyed (comma-separated). If they
    /// are in fact running, jobs fire twice and their newer jobs are lost
    #[arg(long, value_name = "REPLICAS", value_delimiter = ',')]
    pub(crate) lost: Vec<String>,
    /// Make all checks and show the plan, but change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
}
