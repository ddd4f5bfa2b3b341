//! The mechanisms that inject and remove a fault.

use std::{fmt, time::Duration};

use anyhow::{Context, Result};
use jiff::SignedDuration;
use tokio::{
    time::{Instant, sleep},
    try_join,
};
use trilby_test_process::{Signal, signal};
use trilby_testbed::{
    Link, Node, Testbed,
    workload::{Event, History, Impact},
};

use super::{
    clock,
    database::DatabaseFault,
    host::{cut, fill, isolate},
    power,
    slow::{degrade_links, delay_syncs},
    transaction::{hold_snapshot, lock_row},
};

/// How often etcd is killed. The interval is shorter than the time that etcd needs to start.
const KILL_INTERVAL: Duration = Duration::from_millis(100);
/// The time for which a slow link is cut. It is long enough for one request to time out.
const PAUSE: Duration = Duration::from_millis(600);

/// A fault with its targets.
#[derive(Debug)]
pub(super) enum Fault {
    Kill(Node),
    Freeze(Node),
    KillEtcd(Node),
    FreezeEtcd(Node),
    FillDisk(Node),
    /// Delays each fsync of these nodes.
    SlowDisks(Vec<Node>, Duration),
    /// Degrades the links between these nodes, and briefly cuts the first node off from the others.
    SlowLinks([Node; 3], Link),
    PowerFailure,
    /// Moves the wall clock of a node.
    ClockStep(Node, SignedDuration),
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
            Self::PowerFailure | Self::Database(..) | Self::Isolate(Node::Database(_)) => {
                Impact::Outage
            }
            _ => Impact::Degraded,
        }
    }

    /// Returns true if the two faults cannot be injected at the same time, because one would remove
    /// the process or the device that the other uses.
    pub(super) fn conflicts_with(&self, other: &Self) -> bool {
        let others = other.controlled_nodes();
        let is_shared = |node| others.contains(node);
        matches!((self, other), (Self::SlowLinks(..), Self::SlowLinks(..)))
            || self.controlled_nodes().iter().any(is_shared)
    }

    /// Returns the nodes whose processes or volumes the fault manipulates.
    fn controlled_nodes(&self) -> &[Node] {
        match self {
            Self::Kill(node)
            | Self::Freeze(node)
            | Self::KillEtcd(node)
            | Self::FreezeEtcd(node)
            | Self::FillDisk(node)
            | Self::ClockStep(node, _) => std::slice::from_ref(node),
            Self::SlowDisks(nodes, _) => nodes,
            Self::PowerFailure => &Node::SCHEDULERS,
            Self::Database(..) | Self::LongTransaction(_) | Self::LockedRow(_) => &Node::DATABASES,
            Self::SlowLinks(..) | Self::Isolate(_) | Self::Cut(..) => &[],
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
            Self::SlowDisks(ref nodes, delay) => delay_syncs(testbed, nodes, delay, duration).await,
            Self::SlowLinks(nodes, link) => {
                let pause = async {
                    sleep(duration / 5).await;
                    cut(nodes[0], &nodes[1..], PAUSE).await
                };
                try_join!(degrade_links(testbed, &nodes, link, duration), pause).map(drop)
            }
            Self::PowerFailure => power::fail(testbed, duration).await,
            Self::ClockStep(node, offset) => clock::step(testbed, node, offset, duration).await,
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
            | Self::ClockStep(node, _)
            | Self::LongTransaction(node)
            | Self::Isolate(node) => write!(f, "{node}"),
            Self::LockedRow(job) => write!(f, "{job}"),
            Self::PowerFailure => f.write_str(&names(&Node::SCHEDULERS)),
            Self::SlowDisks(nodes, _) => f.write_str(&names(nodes)),
            Self::SlowLinks(nodes, _) => f.write_str(&names(nodes)),
            Self::Cut(node, others) => write!(f, "{node} from {}", names(others)),
        }
    }
}

fn names(nodes: &[Node]) -> String {
    let names: Vec<_> = nodes.iter().map(Node::to_string).collect();
    names.join(", ")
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
