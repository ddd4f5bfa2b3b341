//! Runs one control plane through all phases of the scenario.

mod changes;
mod install;
mod restarts;

use std::{fs, iter::once, path::Path, rc::Rc, time::Duration};

use anyhow::Result;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use trilby_test_process::Wait;
use trilby_test_tools::ApiServer;

use super::{
    Paths,
    admin::Admin,
    audit::{AuditLog, Class, Requests},
    journal::{Calls, Kind},
    layout::Size,
    seed,
    sidecar::{Fleet, Sidecar},
    supervisor::Supervised,
    verdict::{Goal, Measurement, TIMED_OUT},
};
use crate::{figures::Figure, service::Implementation};

/// The time after which a measured wait counts as timed out. The scenario then continues.
const DEADLINE: Duration = Duration::from_mins(3);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The control plane has finished the work of a phase if it writes nothing for this long.
const SETTLE_TIME: Duration = Duration::from_secs(8);
/// Longer than a minute, so that every sidecar lists its Components.
const IDLE_TIME: Duration = Duration::from_secs(70);
/// The goal of a duration in seconds that must not be longer than Dapr's.
const AS_FAST_AS_DAPR: Goal = Goal::like_dapr(1.0);
/// The goal of a duration in seconds that a user waits for.
const PROMPT: Goal = Goal::NONE.at_most(5.0);

/// A seeded cluster, and the measurements so far.
struct Cluster {
    size: Size,
    implementation: Implementation,
    server: ApiServer,
    admin: Admin,
    audit: AuditLog,
    results: Results,
}

/// A running control plane and its sidecars.
struct Installation {
    operator: Supervised,
    other_services: Vec<Supervised>,
    fleet: Rc<Fleet>,
    /// The sidecars, ordered by app.
    sidecars: Vec<Rc<Sidecar>>,
    /// The sidecars that start again while the API server restarts, with their tokens for sentry.
    restarting: Vec<(Rc<Sidecar>, String)>,
    tasks: JoinSet<()>,
}

#[derive(Default)]
struct Results(Vec<Measurement>);

/// Measures a control plane in a copy of `seed`. Prints the requests of each phase.
pub(super) async fn run(
    paths: &Paths,
    folder: &Path,
    seed: &Path,
    size: Size,
    implementation: Implementation,
) -> Result<Vec<Measurement>> {
    seed::copy(seed, folder)?;
    let (audit, mut flags) = AuditLog::create(folder)?;
    flags.push("--authorization-mode=RBAC".into());
    let flags: Vec<_> = flags.iter().map(String::as_str).collect();
    let server = ApiServer::start_with_flags(&paths.workspace, folder, &flags)?;
    let mut cluster = Cluster {
        size,
        implementation,
        admin: Admin::connect(&server).await?,
        server,
        audit,
        results: Results::default(),
    };
    let mut installation = cluster.install(paths, folder).await?;
    cluster.idle(&installation).await?;
    cluster.change_configurations(&installation).await?;
    cluster.restart_operator(&installation).await?;
    cluster.restart_api_server(&installation).await?;
    cluster.results.record_services(&installation);
    installation.tasks.shutdown().await;
    drop((installation, cluster.server));
    // The next control plane needs the ports. A task kills its process only when it runs again.
    sleep(POLL_INTERVAL).await;
    fs::remove_dir_all(ApiServer::data_directory(folder))?;
    Ok(cluster.results.0)
}

// === impl Cluster ===

impl Cluster {
    async fn idle(&mut self, installation: &Installation) -> Result<()> {
        let started_at = Instant::now();
        self.pause(IDLE_TIME).await;
        let (requests, calls) = self.end_phase("Idle", installation)?;
        let rate = number(requests.count(&Class::ALL)) / started_at.elapsed().as_secs_f64();
        let figure = Figure::new("Idle: requests", "/s", rate);
        self.results.record(figure, Goal::NONE.at_most(2.0));
        let failed = calls.failures(Kind::List);
        self.results.count("Idle: failed lists", failed, Goal::ZERO);
        Ok(())
    }

    /// Waits until the control plane stops writing, so that its writes count in the phase that has
    /// caused them. Gives up after [`DEADLINE`].
    async fn settle(&mut self) -> Result<()> {
        let started_at = Instant::now();
        let mut writes = None;
        while started_at.elapsed() < DEADLINE {
            let so_far = self.audit.peek()?.count(&Class::WRITES);
            if writes.replace(so_far) == Some(so_far) {
                break;
            }
            self.pause(SETTLE_TIME).await;
        }
        Ok(())
    }

    /// Prints and returns the requests and calls since the end of the previous phase.
    fn end_phase(&mut self, phase: &str, installation: &Installation) -> Result<(Requests, Calls)> {
        let requests = self.audit.take()?;
        let calls = installation.fleet.journal.take();
        println!("\n### {phase}\n\n{requests}\n{calls}");
        Ok((requests, calls))
    }

    async fn pause(&self, time: Duration) {
        sleep(if self.size == Size::Tiny {
            time / 5
        } else {
            time
        })
        .await;
    }

    /// Returns true if the control plane writes the status of Components.
    fn writes_statuses(&self) -> bool {
        self.implementation == Implementation::Trilby
    }
}

// === impl Installation ===

impl Installation {
    fn services(&self) -> Vec<&Supervised> {
        once(&self.operator).chain(&self.other_services).collect()
    }

    /// Returns the seconds from `start` until all sidecars have listed their Components.
    async fn seconds_until_synced(&self, start: Instant) -> f64 {
        let are_synced = async || self.sidecars.iter().all(|sidecar| sidecar.is_synced.get());
        seconds_until_true(start, POLL_INTERVAL, are_synced).await
    }
}

// === impl Results ===

impl Results {
    fn record(&mut self, figure: Figure, goal: Goal) {
        let measurement = Measurement { figure, goal };
        eprintln!("{}: {measurement}", measurement.figure.measure);
        self.0.push(measurement);
    }

    fn seconds(&mut self, measure: &str, seconds: f64, goal: Goal) {
        self.record(Figure::new(measure, "s", seconds), goal);
    }

    fn count(&mut self, measure: &str, count: usize, goal: Goal) {
        self.record(Figure::new(measure, "", number(count)), goal);
    }

    fn record_services(&mut self, installation: &Installation) {
        let services = installation.services();
        let crashes = services.iter().map(|service| service.crashes()).sum();
        self.count("Unexpected exits of services", crashes, Goal::ZERO);
        for service in &services {
            let measure = format!("Peak memory: {}", service.service.name());
            self.record(Figure::bytes(measure, service.peak_memory()), Goal::NONE);
        }
        let total = services.iter().map(|service| service.peak_memory()).sum();
        let goal = Goal::like_dapr(0.0).times_dapr(0.15);
        self.record(Figure::bytes("Peak memory: total", total), goal);
    }
}

/// Returns the seconds from `start` until `event` completes, or [`TIMED_OUT`].
async fn seconds_until(start: Instant, event: impl Future) -> f64 {
    let result = timeout(DEADLINE.saturating_sub(start.elapsed()), event).await;
    result.map_or(TIMED_OUT, |_| start.elapsed().as_secs_f64())
}

/// Returns the seconds from `start` until `condition` is true, or [`TIMED_OUT`].
async fn seconds_until_true(
    start: Instant,
    interval: Duration,
    condition: impl AsyncFnMut() -> bool,
) -> f64 {
    let wait = Wait::new(
        "the measured event",
        DEADLINE.saturating_sub(start.elapsed()),
    );
    let result = wait.every(interval).holds(condition).await;
    result.map_or(TIMED_OUT, |()| start.elapsed().as_secs_f64())
}

fn number(count: usize) -> f64 {
    u32::try_from(count).map_or(f64::MAX, f64::from)
}

fn components() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("dapr.io", "v1alpha1", "Component"))
}

fn has_status(object: &DynamicObject) -> bool {
    object.data["status"]["conditions"].is_array()
}
