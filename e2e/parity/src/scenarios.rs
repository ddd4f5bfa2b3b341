//! The list of scenarios, with their settings.

mod changes;
mod faults;
mod loads;

use std::fmt;

use anyhow::Result;
use clap::ValueEnum;
use serde_json::json;
use trilby_testbed::Setup;

use crate::{
    outcome::{Allowance, Outcome},
    run::Run,
};

const KIB: usize = 1024;

/// A workload, and the faults that occur during it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Scenario {
    /// 300 workflows with three activities of 1 KiB
    #[value(name = "inputs-1k")]
    Inputs1k,
    /// 200 workflows with three activities of 20 KiB
    #[value(name = "inputs-20k")]
    Inputs20k,
    /// 100 workflows with three activities of 200 KiB
    #[value(name = "inputs-200k")]
    Inputs200k,
    /// 40 workflows with two activities of 1 MiB
    #[value(name = "inputs-1m")]
    Inputs1m,
    /// 400 long activities of 200 KiB, and a small workflow meanwhile
    LongActivities,
    /// 80 workflows with five parallel long activities of 200 KiB, and a small workflow meanwhile
    LongFanOuts,
    /// One workflow with 500 parallel activities
    WideFanOut,
    /// 20 workflows with ten child workflows each
    ChildWorkflows,
    /// 200 concurrent jobs of 400 kB
    LargeJobs,
    /// 200 concurrent jobs of 1.5 MiB
    HugeJobs,
    /// 200 concurrent jobs; then all schedulers get SIGKILL, and Dapr's take over their volumes
    CrashAndRollback,
    /// 100 workflows with timers, while one scheduler replica gets SIGKILL and restarts
    SchedulerCrash,
    /// Two workflows per second with parallel activities, during a rolling restart of the scheduler
    RollingRestart,
    /// 500 workflows with parallel activities and slow steps, during restarts and cut connections
    SlowSteps,
    /// 1,000 parents and 1,000 children with slow steps and timers, during the same faults
    SlowFamilies,
    /// 10 workflows whose timers fire while the state store hangs and connections are cut
    InterruptedTimers,
    /// Jobs and workflows, while a scheduler replica joins and leaves every two seconds
    Churn,
    /// 40 reminders that are due after one host froze and another was replaced
    FrozenHost,
    /// 40 reminders that are due after one host froze and the only firing scheduler got SIGKILL
    CrashDuringHold,
    /// 40 reminders that are due while one host is frozen and placement's leader changes three times
    ProlongedHold,
    /// 200 reminders that are due while a host gets SIGKILL
    KilledHost,
    /// The scenario frozen-host, with Trilby's holds turned off
    FrozenHostWithoutHold,
    /// Fan-outs that exceed a small quota, with Trilby enforcing tenant limits
    FullQuotaWithLimits,
}

impl Scenario {
    /// The scenarios that `cargo xtask test` runs.
    pub(crate) const QUICK: &[Self] = &[Self::LongFanOuts, Self::CrashAndRollback];

    /// Runs the scenario to its end.
    pub(crate) async fn play(self, run: &mut Run) -> Result<Outcome> {
        let chain = |count, steps, size| json!({"name": "chain", "count": count, "steps": steps, "size": size});
        let jobs = |size| json!({"name": "job", "count": 200, "size": size, "due_seconds": 10});
        let (kind, batch) = match self {
            Self::Inputs1k => ("workflows", chain(300, 3, KIB)),
            Self::Inputs20k => ("workflows", chain(200, 3, 20 * KIB)),
            Self::Inputs200k => ("workflows", chain(100, 3, 200 * KIB)),
            Self::Inputs1m => ("workflows", chain(40, 2, 1024 * KIB)),
            Self::WideFanOut => (
                "workflows",
                json!({"name": "wide", "count": 1, "width": 500}),
            ),
            Self::ChildWorkflows => (
                "workflows",
                json!({"name": "parent", "count": 20, "children": 10}),
            ),
            Self::LargeJobs => ("jobs", jobs(400_000)),
            Self::HugeJobs => ("jobs", jobs(1536 * KIB)),
            Self::LongActivities => return loads::long_activities(run, 400, 1).await,
            Self::LongFanOuts => return loads::long_activities(run, 80, 5).await,
            Self::FullQuotaWithLimits => return loads::growing_backlog(run).await,
            Self::CrashAndRollback => return faults::crash_and_rollback(run).await,
            Self::SchedulerCrash => return faults::scheduler_crash(run).await,
            Self::RollingRestart => return changes::rolling_restart(run).await,
            Self::SlowSteps => return changes::slow_steps(run).await,
            Self::SlowFamilies => return changes::slow_families(run).await,
            Self::InterruptedTimers => return changes::interrupted_timers(run).await,
            Self::Churn => return changes::churn(run).await,
            Self::FrozenHost | Self::FrozenHostWithoutHold => {
                return faults::frozen_host(run).await;
            }
            Self::CrashDuringHold => return faults::crash_during_hold(run).await,
            Self::ProlongedHold => return faults::prolonged_hold(run).await,
            Self::KilledHost => return faults::killed_host(run).await,
        };
        run.submit(kind, batch).await?;
        run.finish().await
    }

    /// Enables the opt-in feature of Trilby that the scenario tests, if any.
    pub(crate) fn opt_in(self, mut setup: Setup) -> Setup {
        match self {
            Self::FrozenHostWithoutHold => {
                let flag = "--unreachable-host-timeout=0s";
                setup.placement_flags.push(flag.into());
                setup.scheduler_flags.push(flag.into());
            }
            Self::FullQuotaWithLimits => {
                let flags = ["--tenant-limits", "--namespace-space-quota=32Mi"];
                setup.scheduler_flags.extend(flags.map(Into::into));
            }
            _ => {}
        }
        setup
    }

    /// Returns the differences from Dapr that the scenario accepts. A safeguard may cost time, but
    /// must not lose or repeat anything.
    pub(crate) fn allowance(self) -> Allowance {
        Allowance {
            repeats: match self {
                Self::SchedulerCrash | Self::KilledHost => 30,
                // Dapr's scheduler delivers on both sides, and repeats jobs while its replicas join.
                Self::CrashAndRollback => 200,
                _ => 0,
            },
            may_refuse: self == Self::FullQuotaWithLimits,
            may_pause: matches!(self, Self::SlowSteps | Self::SlowFamilies),
            is_timed: !matches!(
                self,
                Self::InterruptedTimers
                    | Self::FrozenHost
                    | Self::CrashDuringHold
                    | Self::ProlongedHold
                    | Self::FullQuotaWithLimits
            ),
        }
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = self.to_possible_value().ok_or(fmt::Error)?;
        f.write_str(value.get_name())
    }
}
