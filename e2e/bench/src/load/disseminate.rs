//! Measures how fast placement disseminates its tables when a sidecar joins or leaves.

mod crowd;
mod http2;

use std::{
    fmt,
    time::{Duration, Instant},
};

use anyhow::Result;
use tokio::{task::LocalSet, time::sleep};
use trilby_test_tools::DaprRelease;

use self::crowd::{Crowd, Transport};
use crate::{
    dialer::Dialer,
    figures::{Figure, median},
    service::{Implementation, Service, Site},
    stage::Stage,
    usage,
};

/// The size of one test: the number of simulated sidecars, and how many times an extra sidecar
/// joins and leaves.
#[derive(Clone, Copy)]
struct Size {
    sidecars: usize,
    cycles: u32,
    /// True if the sidecars use mTLS. With mTLS, the simulation does as much work as the placement
    /// server that it measures.
    tls: bool,
}

const SIZES: [Size; 7] = [
    Size::plain(50, 20),
    Size::plain(500, 20),
    Size::plain(2_000, 5),
    Size::plain(3_000, 5),
    Size::plain(5_000, 2),
    Size::tls(500, 10),
    Size::tls(2_000, 3),
];
/// The test sizes for `--quick`.
const QUICK_SIZES: [Size; 1] = [Size::plain(500, 20)];
/// Pause after a sidecar joins or leaves, before the next join or leave.
const PAUSE: Duration = Duration::from_millis(20);
/// The time without changes, which covers three renewals of the leases.
const IDLE: Duration = Duration::from_secs(9);
/// The app ID of all sidecars that authenticate with mTLS.
const APP: &str = "shop";

/// Runs the test once for each cluster size, with a new placement process each time. If a table
/// dissemination times out, the results for that size are set to infinity.
pub(super) async fn run(
    stage: &Stage,
    implementation: Implementation,
    is_quick: bool,
) -> Result<Vec<Figure>> {
    let sizes: &[Size] = if is_quick { &QUICK_SIZES } else { &SIZES };
    let mut figures = Vec::new();
    for &size in sizes {
        let site = Site::new(&stage.folder("placement-load")?)?;
        let program = stage.binary(Service::Placement, implementation);
        let dependencies = size.tls.then_some(stage.dependencies());
        let mut launch = Service::Placement.launch(program, &site, dependencies);
        if implementation == Implementation::Trilby {
            launch.arguments.push(DaprRelease::Baseline.lease_flag());
        }
        let (running, _) = launch.start_healthy(site.healthz).await?;
        let transport = if size.tls {
            Transport::Tls(Dialer::for_app(stage, APP, "dapr-placement", site.port).await?)
        } else {
            Transport::Plain(site.port)
        };
        let measurement = measure(running.pid(), transport, size);
        figures.extend(LocalSet::new().run_until(measurement).await?);
        // Kill the process, because a graceful shutdown with thousands of closing connections is
        // not part of the measurement.
        drop(running);
    }
    Ok(figures)
}

/// Cumulative resource usage: placement's CPU time, the simulation's CPU time, and the bytes that
/// the sidecars received.
struct Usage {
    placement: Duration,
    simulation: Duration,
    bytes: u64,
}

async fn measure(pid: u32, transport: Transport, size: Size) -> Result<Vec<Figure>> {
    let crowd = Crowd::new(transport);
    let started_at = Instant::now();
    (0..size.sidecars).for_each(|_| crowd.join());
    let mut in_time = crowd.unlocked_above(0).await;
    let initial_join = started_at.elapsed();
    sleep(PAUSE).await;
    let before = Usage::now(pid, &crowd)?;
    let mut joins = Vec::new();
    let mut waited = Duration::ZERO;
    for _ in 0..size.cycles {
        for is_join in [true, false] {
            let version = crowd.version();
            let started_at = Instant::now();
            if is_join {
                crowd.join();
            } else {
                crowd.leave();
            }
            in_time = in_time && crowd.unlocked_above(version).await;
            waited += started_at.elapsed();
            if is_join {
                joins.push(started_at.elapsed());
            }
            sleep(PAUSE).await;
        }
    }
    let steps = 2 * size.cycles;
    let median_join = median(joins);
    let used = Usage::now(pid, &crowd)?.since(&before);
    let bytes_per_sidecar = used.bytes / u64::from(steps) / u64::try_from(size.sidecars)?;
    let memory = usage::memory(pid)?.resident * 1024;
    let before = usage::cpu(pid)?;
    sleep(IDLE).await;
    let idle = usage::cpu(pid)?.saturating_sub(before);
    let label = |measure: &str| format!("{size}: {measure}");
    let figures = [
        Figure::millis(
            label("time from start until all are unlocked"),
            initial_join,
        ),
        Figure::millis(
            label("time from one join until all are unlocked"),
            median_join,
        ),
        Figure::millis(label("CPU per step"), used.placement / steps),
        Figure::millis(
            label("CPU of the simulation per step"),
            used.simulation / steps,
        ),
        Figure::new(
            label("CPU share of the simulation"),
            "%",
            share(used.simulation, waited),
        ),
        Figure::new(
            label("data per sidecar and step"),
            "KiB",
            kibibytes(bytes_per_sidecar),
        ),
        Figure::new(
            label("CPU when idle"),
            "% core",
            100.0 * idle.div_duration_f64(IDLE),
        ),
        Figure::bytes(label("RSS"), memory),
        Figure::new(label("streams lost"), "", f64::from(crowd.lost())),
    ];
    Ok(figures
        .into_iter()
        .map(|figure| if in_time { figure } else { timed_out(figure) })
        .collect())
}

/// Returns `used` as a percentage of the CPU time that all cores provide during `time`.
fn share(used: Duration, time: Duration) -> f64 {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let whole = time * u32::try_from(processors).unwrap_or(u32::MAX);
    100.0 * used.as_secs_f64() / whole.as_secs_f64()
}

// === impl Size ===

impl Size {
    const fn plain(sidecars: usize, cycles: u32) -> Self {
        Self {
            sidecars,
            cycles,
            tls: false,
        }
    }

    const fn tls(sidecars: usize, cycles: u32) -> Self {
        Self {
            tls: true,
            ..Self::plain(sidecars, cycles)
        }
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffix = if self.tls { ", TLS" } else { "" };
        write!(f, "{} sidecars{suffix}", self.sidecars)
    }
}

// === impl Usage ===

impl Usage {
    fn now(placement: u32, crowd: &Crowd) -> Result<Self> {
        Ok(Self {
            placement: usage::cpu(placement)?,
            simulation: usage::cpu(std::process::id())?,
            bytes: crowd.bytes(),
        })
    }

    fn since(&self, before: &Self) -> Self {
        Self {
            placement: self.placement.saturating_sub(before.placement),
            simulation: self.simulation.saturating_sub(before.simulation),
            bytes: self.bytes - before.bytes,
        }
    }
}

/// Sets a measured value to infinity to mark a timeout. The count of lost streams is returned
/// unchanged. That count is the only value without a unit.
fn timed_out(figure: Figure) -> Figure {
    if figure.unit.is_empty() {
        return figure;
    }
    Figure {
        value: f64::INFINITY,
        ..figure
    }
}

#[expect(clippy::cast_precision_loss, reason = "sizes are far below 2^53 bytes")]
fn kibibytes(bytes: u64) -> f64 {
    bytes as f64 / 1024.0
}
