//! The mechanisms that inject and remove a fault.

use std::{fmt, fs, path::Path, process::Command, time::Duration};

use anyhow::{Context, Result};
use tokio::time::{Instant, sleep};
use trilby_test_process::{Signal, output, signal};
use trilby_testbed::{
    Node, Testbed,
    workload::{Event, History, Impact},
};

use super::{
    database::DatabaseFault,
    host::{cut, fill, isolate},
    transaction::{hold_snapshot, lock_row},
};

/// The size of a scheduler's volume. The volume is stored in memory, so filling it uses this much
/// of the host's memory.
const VOLUME_SIZE: &str = "size=1g";
/// How often etcd is killed. The interval is shorter than the time that etcd needs to start.
const KILL_INTERVAL: Duration = Duration::from_millis(100);

/// A fault with its targets.
#[derive(Debug)]
pub(super) enum Fault {
    Kill(Node),
    Freeze(Node),
    KillEtcd(Node),
    FreezeEtcd(Node),
    FillDisk(Node),
    Isolate(Node),
    /// Drops the packets between the first node and each node in the list.
    Cut(Node, Vec<Node>),
    Database(Node, DatabaseFault),
    LongTransaction(Node),
    /// Locks the row of the job with this name.
    LockedRow(String),
}

impl Fault {
    pub(super) fn impact(&self) -> Impact {
        match self {
            Self::LongTransaction(_) => Impact::Harmless { exempt_job: None },
            Self::LockedRow(job) => Impact::Harmless {
                exempt_job: Some(job.clone()),
            },
            _ => Impact::Outage,
        }
    }

    /// Injects the fault, and removes it after `duration`.
    pub(super) async fn hold(
        &self,
        duration: Duration,
        testbed: &Testbed,
        history: &History,
    ) -> Result<()> {
        let databases = || testbed.databases().context("the fault needs --postgres");
        match *self {
            Self::Kill(node) => {
                testbed.member(node)?.kill()?;
                sleep(duration).await;
                // Record the exit only now, because the app can still receive calls that were
                // sent before the kill.
                history.record(Event::Exited { node });
                testbed.member(node)?.restart()
            }
            Self::Freeze(node) => {
                let pid = testbed.member(node)?.pid()?;
                freeze(pid, duration).await
            }
            Self::KillEtcd(node) => keep_killing_etcd(testbed, node, duration).await,
            Self::FreezeEtcd(node) => freeze(testbed.etcd_pid(node)?, duration).await,
            Self::FillDisk(node) => fill(&testbed.volume(node), duration).await,
            Self::Isolate(node) => isolate(node, duration).await,
            Self::Cut(node, ref others) => cut(node, others, duration).await,
            Self::Database(node, fault) => fault.hold(node, duration, databases()?).await,
            Self::LongTransaction(_) => {
                hold_snapshot(duration, testbed, databases()?, history).await
            }
            Self::LockedRow(ref job) => lock_row(job, duration, databases()?).await,
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kill(node)
            | Self::Freeze(node)
            | Self::KillEtcd(node)
            | Self::FreezeEtcd(node)
            | Self::FillDisk(node)
            | Self::Database(node, _)
            | Self::LongTransaction(node)
            | Self::Isolate(node) => write!(f, "{node}"),
            Self::LockedRow(job) => write!(f, "{job}"),
            Self::Cut(node, others) => {
                let others: Vec<_> = others.iter().map(Node::to_string).collect();
                write!(f, "{node} from {}", others.join(", "))
            }
        }
    }
}

/// Creates a directory that [`Fault::FillDisk`] can fill.
pub(super) fn mount_small_volume(path: &Path) -> Result<()> {
    fs::create_dir(path)?;
    let options = ["-t", "tmpfs", "-o", VOLUME_SIZE, "tmpfs"];
    output(Command::new("mount").args(options).arg(path)).map(drop)
}

async fn freeze(pid: u32, duration: Duration) -> Result<()> {
    signal(pid, Signal::STOP)?;
    sleep(duration).await;
    signal(pid, Signal::CONT)
}

async fn keep_killing_etcd(testbed: &Testbed, node: Node, duration: Duration) -> Result<()> {
    let end = Instant::now() + duration;
    signal(testbed.etcd_pid(node)?, Signal::KILL)?;
    while Instant::now() < end {
        sleep(KILL_INTERVAL).await;
        if let Ok(pid) = testbed.etcd_pid(node) {
            signal(pid, Signal::KILL)?;
        }
    }
    Ok(())
}
