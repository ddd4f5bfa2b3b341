//! Restarts of the operator and of the API server while all sidecars run.

use std::{process, time::Duration};

use anyhow::{Context, Result, ensure};
use futures::future::OptionFuture;
use kube::runtime::watcher;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};
use trilby_test_process::usage;

use super::{
    AS_FAST_AS_DAPR, Cluster, Installation, PROMPT, components, has_status, seconds_until,
    seconds_until_true,
};
use crate::large_cluster::{audit::Class, journal::Kind, objects, verdict::Goal};

/// The name of the Component that is created after the operator's restart.
const NEW_COMPONENT: &str = "new-store";
/// How long the API server's port refuses connections. A starting API server opens its port at
/// once, and lets requests wait.
const DOWNTIME: Duration = Duration::from_secs(3);
/// How long the scenario observes the control plane after the API server is ready again. It is
/// longer than the 30 s for which client-go's watches back off at most.
const RECOVERY_TIME: Duration = Duration::from_secs(40);
/// The interval at which sidecars start while the API server restarts.
const START_INTERVAL: Duration = Duration::from_millis(500);
const READY_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Sentry cannot validate a token without the API server. The number of failed requests therefore
/// depends on the length of the outage, which varies by a few seconds.
const CERTIFICATE_GOAL: Goal = Goal::like_dapr(10.0);

impl Cluster {
    /// Terminates the operator, and measures from the start of the next process.
    pub(super) async fn restart_operator(&mut self, installation: &Installation) -> Result<()> {
        let operator = &installation.operator;
        operator.restart().await?;
        let start = Instant::now();
        for sidecar in &installation.sidecars {
            sidecar.is_synced.set(false);
        }
        let cpu_before = self.cpu_of_environment()?;
        let synced = async {
            let seconds = installation.seconds_until_synced(start).await;
            Ok((seconds, operator.cpu()?, self.cpu_of_environment()?))
        };
        let ready = async {
            operator.await_ready().await?;
            let seconds = start.elapsed().as_secs_f64();
            anyhow::Ok((seconds, Box::pin(self.create_component()).await?))
        };
        let ((synced, cpu, cpu_after), (ready, status)) = tokio::try_join!(synced, ready)?;
        let mut record = |measure: &str, seconds, goal| {
            self.results
                .seconds(&format!("Operator restart: {measure}"), seconds, goal);
        };
        record("the operator is ready", ready, Goal::NONE);
        let goal = AS_FAST_AS_DAPR.times_dapr(0.5);
        record("all sidecars have their Components", synced, goal);
        record("CPU time of the operator", cpu.as_secs_f64(), Goal::NONE);
        for ((name, before), (_, after)) in cpu_before.into_iter().zip(cpu_after) {
            record(&format!("CPU time of {name}"), after - before, Goal::NONE);
        }
        if let Some(seconds) = status {
            record("a new Component has its status", seconds, PROMPT);
        }
        self.settle().await?;
        let (requests, _) = self.end_phase("Operator restart", installation)?;
        let results = &mut self.results;
        let total = requests.count(&Class::ALL);
        results.count("Operator restart: requests", total, Goal::NONE);
        let writes = requests.without(NEW_COMPONENT).count(&Class::WRITES);
        results.count("Operator restart: writes", writes, Goal::ZERO);
        Ok(())
    }

    /// Returns the CPU seconds of the processes that compete with the operator for the cores.
    fn cpu_of_environment(&self) -> Result<[(&'static str, f64); 2]> {
        let cpu = |pid| usage::cpu_without_children(pid).map(|time| time.as_secs_f64());
        Ok([
            ("the API server", cpu(self.server.pid())?),
            ("the simulated sidecars", cpu(process::id())?),
        ])
    }

    /// Creates a Component for an app that does not run yet. Returns the seconds until the
    /// Component has a status, if the control plane writes statuses.
    async fn create_component(&self) -> Result<Option<f64>> {
        let workload = self.size.workloads().last().context("no workload exists")?;
        let secret = objects::secret(&workload, NEW_COMPONENT, 0);
        self.admin.create(&secret).await?;
        let component = objects::component(&workload, NEW_COMPONENT);
        self.admin.create(&component).await?;
        let selection =
            watcher::Config::default().fields(&format!("metadata.name={NEW_COMPONENT}"));
        let components = components();
        let status = self
            .admin
            .await_objects(&components, selection, 1, has_status);
        let status = self
            .writes_statuses()
            .then(|| seconds_until(Instant::now(), status));
        Ok(OptionFuture::from(status).await)
    }

    /// Kills the API server and starts it again, while sidecars of existing pods keep starting.
    pub(super) async fn restart_api_server(&mut self, installation: &Installation) -> Result<()> {
        self.server.kill()?;
        let mut starts = JoinSet::new();
        let outage = tokio::select! {
            outage = self.await_recovery() => outage?,
            () = keep_starting(installation, &mut starts) => 0.0,
        };
        // Every attempt of a start has a timeout.
        starts.join_all().await;
        let (requests, calls) = self.end_phase("API server restart", installation)?;
        let results = &mut self.results;
        results.seconds(
            "API server restart: the API server is ready",
            outage,
            Goal::NONE,
        );
        let certificates = calls.failures(Kind::Certificate);
        for (measure, count, goal) in [
            (
                "failed certificate requests",
                certificates,
                CERTIFICATE_GOAL,
            ),
            (
                "starts that failed at the operator",
                calls.failures(Kind::Start),
                Goal::ZERO,
            ),
            ("failed lists", calls.failures(Kind::List), Goal::ZERO),
            (
                "status writes",
                requests.count(&[Class::StatusWrite]),
                Goal::ZERO,
            ),
            ("Events", requests.count(&[Class::Event]), Goal::ZERO),
            ("requests", requests.count(&Class::ALL), Goal::NONE),
        ] {
            results.count(&format!("API server restart: {measure}"), count, goal);
        }
        let seconds = self.rotate_secret(installation, 2).await?;
        let measure = "API server restart: a Secret that is rotated afterwards is listed";
        self.results.seconds(measure, seconds, PROMPT);
        Ok(())
    }

    /// Starts the killed API server, and returns [`RECOVERY_TIME`] after it is ready. Returns the
    /// seconds until the API server was ready.
    async fn await_recovery(&mut self) -> Result<f64> {
        let start = Instant::now();
        sleep(DOWNTIME).await;
        self.server.start_again()?;
        let is_ready = async || self.admin.is_ready().await.unwrap_or_default();
        let outage = seconds_until_true(start, READY_POLL_INTERVAL, is_ready).await;
        ensure!(outage.is_finite(), "timed out waiting for the API server");
        self.pause(RECOVERY_TIME).await;
        Ok(outage)
    }
}

/// Repeats the start of one sidecar after another, and never returns. The requests to the operator
/// do not wait for sentry, so that each service is measured separately.
async fn keep_starting(installation: &Installation, starts: &mut JoinSet<()>) {
    for (sidecar, token) in installation.restarting.iter().cloned().cycle() {
        starts.spawn_local(async move {
            tokio::join!(sidecar.request_certificate(&token), sidecar.load());
        });
        sleep(START_INTERVAL).await;
    }
}
