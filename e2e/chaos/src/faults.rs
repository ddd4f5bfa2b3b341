//! The fault test, which injects one or two faults at a time and waits for recovery after each.

mod clock;
mod database;
mod fault;
mod host;
mod kind;
mod power;
mod slow;
mod transaction;

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use rand::{
    RngExt, SeedableRng,
    rngs::StdRng,
    seq::{IndexedRandom, SliceRandom},
};
use tokio::{
    time::{Instant, sleep},
    try_join,
};
use trilby_test_process::summary;
use trilby_testbed::{
    Node, Testbed, eventually, placements, schedulers,
    workload::{Event, History, Impact},
};

use self::{fault::Fault, kind::Roles};
use crate::{
    catalog::Kind,
    check::check,
    flags::{Flags, name},
    workload::{Workload, etcd, postgres},
};

/// The interval of repeating jobs. The interval is shorter than a scheduler replica's 20 s lease.
/// When a replica fails, every job therefore becomes due at least once before the replica's lease
/// expires.
const PERIOD: Duration = Duration::from_secs(5);
/// How long the system must keep working to count as recovered. This time matches the maximum retry
/// backoff of 10 s, so that all writes delayed by the fault can arrive.
const STABLE_TIME: Duration = Duration::from_secs(10);
/// The longest time between the starts of two combined faults.
const MAX_OFFSET: Duration = Duration::from_secs(20);
/// The number of attempts to draw a second fault that does not conflict with the first one.
const MAX_DRAWS: usize = 100;

/// The state that all steps of a fault test share.
struct Run<'r> {
    flags: &'r Flags,
    testbed: &'r Testbed,
    history: &'r History,
    workload: Workload,
    random: StdRng,
}

/// Runs the fault test. Returns true if the history has no violations.
pub(crate) async fn run(flags: &Flags, testbed: &Testbed, history: &History) -> Result<bool> {
    let seed = flags.seed.unwrap_or_else(|| rand::random::<u32>().into());
    println!("seed: {seed}");
    let kinds = flags.selected_faults()?;
    let mut run = Run {
        flags,
        testbed,
        history,
        workload: start(testbed, history).await?,
        random: StdRng::seed_from_u64(seed),
    };
    run.inject_faults(kinds).await?;
    let report = run.workload.finish().await;
    summary::outcome(format!("{} faults.", report.counts.faults));
    report.publish();
    let has_counters = report.counts.counter_writes > 0;
    ensure!(has_counters, "failed to observe the stored counters");
    Ok(report.violations.is_empty())
}

async fn start(testbed: &Testbed, history: &History) -> Result<Workload> {
    power::create_volumes(testbed)?;
    testbed.start(&[Node::Sentry]).await?;
    let control_plane = [testbed.schedulers(), &Node::PLACEMENTS].concat();
    testbed.start(&control_plane).await?;
    testbed.start(&Node::SIDECARS).await?;
    let mut workload = Workload::start(testbed, history, &Node::SIDECARS, PERIOD).await?;
    eventually(async || workload.probe().await).await?;
    workload.start_actor_calls();
    sleep(PERIOD).await;
    Ok(workload)
}

impl Run<'_> {
    /// Injects the selected kinds of fault in random order. No kind is repeated until every kind
    /// has been injected.
    async fn inject_faults(&mut self, mut kinds: Vec<Kind>) -> Result<()> {
        let end = Instant::now() + self.flags.duration()?;
        loop {
            kinds.shuffle(&mut self.random);
            for &kind in &kinds {
                self.inject(kind, &kinds).await?;
                let is_over = || !self.flags.once && Instant::now() >= end;
                if !self.recover().await || is_over() {
                    return Ok(());
                }
            }
            if self.flags.once {
                return Ok(());
            }
        }
    }

    /// Injects a fault of this kind. With `--combine`, adds one of `kinds` at a random moment.
    async fn inject(&mut self, kind: Kind, kinds: &[Kind]) -> Result<()> {
        let fault = kind.fault(&self.draw_roles().await?);
        if !self.flags.combine {
            return self.hold(kind, &fault, fault.impact()).await;
        }
        let (second_kind, second) = self.draw_second(&fault, kinds).await?;
        let offset = MAX_OFFSET.mul_f64(self.random.random());
        let later = async {
            sleep(offset).await;
            self.hold(second_kind, &second, Impact::Outage).await
        };
        try_join!(self.hold(kind, &fault, Impact::Outage), later).map(drop)
    }

    async fn draw_second(&mut self, first: &Fault, kinds: &[Kind]) -> Result<(Kind, Fault)> {
        for _ in 0..MAX_DRAWS {
            let kind = *kinds.choose(&mut self.random).context("no faults")?;
            let fault = kind.fault(&self.draw_roles().await?);
            if !fault.conflicts_with(first) {
                return Ok((kind, fault));
            }
        }
        bail!("no selected fault can be combined with {first:?}")
    }

    async fn hold(&self, kind: Kind, fault: &Fault, impact: Impact) -> Result<()> {
        let seconds = self.flags.fault_seconds;
        let duration = seconds.map_or(kind.duration(), Duration::from_secs);
        if let Some(databases) = self.testbed.databases() {
            postgres::record_term(databases, self.history).await?;
        }
        self.history.announce(Event::Injected {
            fault: format!("{}: {fault}", name(&kind)),
            impact,
        });
        fault.hold(duration, self.testbed, self.history).await?;
        self.history.announce(Event::Healed);
        Ok(())
    }

    /// Selects random targets for the next fault. Placement faults target the leader, because
    /// followers serve no sidecars. With PostgreSQL, the same applies to the scheduler.
    async fn draw_roles(&mut self) -> Result<Roles> {
        let mut schedulers = Node::SCHEDULERS;
        schedulers.shuffle(&mut self.random);
        let databases = self.testbed.databases();
        if databases.is_some() {
            let leader = eventually(async || schedulers::leader(self.testbed).await).await?;
            schedulers.sort_by_key(|&replica| replica != leader);
        }
        let mut placements = Node::PLACEMENTS;
        placements.shuffle(&mut self.random);
        let leader = eventually(async || placements::leader(self.testbed).await).await?;
        placements.sort_by_key(|&replica| replica != leader);
        Ok(Roles {
            schedulers,
            placements,
            databases: databases.map_or(Node::DATABASES, |databases| {
                [databases.primary(), databases.standby()]
            }),
            sidecar: Node::SIDECARS[self.random.random_range(0..Node::SIDECARS.len())],
        })
    }

    /// Fails unless every sidecar is connected to the placement leader. Successful actor calls do
    /// not prove that a sidecar is connected. A disconnected sidecar keeps using its old placement
    /// table until it notices the closed stream.
    async fn check_placement_streams(&self) -> Result<()> {
        let leader = placements::leader(self.testbed).await?;
        let sidecars = placements::sidecars(self.testbed, leader).await?;
        ensure!(
            sidecars == Node::SIDECARS.len(),
            "{sidecars} sidecars are connected to {leader}"
        );
        Ok(())
    }

    /// Waits for the system to recover from a fault. Returns false if the system does not recover.
    /// In that case, the caller should inject no further faults, because they would overlap with
    /// the current fault.
    async fn recover(&self) -> bool {
        let recovered = eventually(async || {
            self.check_working().await?;
            sleep(STABLE_TIME).await;
            self.check_working().await
        });
        let recovered = recovered.await;
        self.history.announce(match &recovered {
            Ok(()) => Event::Recovered,
            Err(error) => Event::NotRecovered {
                reason: format!("{error:#}"),
            },
        });
        recovered.is_ok()
    }

    /// Fails unless all members of the store have rejoined.
    async fn check_store(&self) -> Result<()> {
        if let Some(databases) = self.testbed.databases() {
            postgres::record_term(databases, self.history).await?;
            schedulers::leader(self.testbed).await?;
            return postgres::check_standby(databases).await;
        }
        for scheduler in Node::SCHEDULERS {
            let joined = etcd::check_membership(scheduler).await;
            joined.with_context(|| format!("{scheduler} has not rejoined"))?;
        }
        Ok(())
    }

    async fn check_working(&self) -> Result<()> {
        self.testbed.check_ready(&self.testbed.nodes()).await?;
        self.check_store().await?;
        self.check_placement_streams().await?;
        self.workload.probe().await?;
        // The checker can detect a repeated delivery only after the job has caught up.
        let backlog = self.history.read(check).backlog;
        ensure!(backlog < PERIOD, "a repeating job is {backlog:.0?} overdue");
        Ok(())
    }
}
