//! Starts, observes and administers the replicas of one part of the benchmark.

use std::{path::Path, time::Duration};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tokio::{
    process::Command,
    time::{Instant, timeout},
};
use trilby_test_process::Wait;
use trilby_testbed::{
    Node, Testbed, port,
    workload::{Event, History},
};

use super::{
    bulk,
    figures::Figures,
    flags::Flags,
    memory, report,
    steady::{self, SIDECAR, SteadyLoad},
};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The scheduler replicas under test, with sentry and one sidecar.
#[derive(Debug)]
pub(super) struct Cluster<'a> {
    pub(super) flags: &'a Flags,
    pub(super) testbed: &'a Testbed,
    pub(super) history: &'a History,
    /// The size that each replica reports when it has loaded the bulk jobs. `None` for Dapr's
    /// scheduler, which has no such metric, and with PostgreSQL, from which they are not loaded.
    pub(super) bulk_bytes: Option<u64>,
}

impl Cluster<'_> {
    /// Starts all nodes, and waits until they are ready.
    pub(super) async fn start(&self) -> Result<()> {
        let schedulers = self.testbed.schedulers();
        self.testbed.start(&[Node::Sentry]).await?;
        self.testbed.launch(schedulers)?;
        let is_ready = async || self.testbed.check_ready(schedulers).await;
        self.wait(self.deadline(), is_ready).await?;
        self.testbed.launch(&[SIDECAR])
    }

    /// Starts all nodes on volumes that contain the restored jobs. Returns when the load is steady.
    pub(super) async fn start_under_load(&self) -> Result<SteadyLoad> {
        let start = Instant::now();
        let deadline = self.deadline();
        self.start().await?;
        self.wait(deadline, async || self.check_due_job()).await?;
        report::time(
            "from the first start until a restored job fired",
            start.elapsed(),
        );
        let load = SteadyLoad::start(self.history).await?;
        self.settle(deadline).await?;
        Ok(load)
    }

    /// Waits until all replicas have loaded the jobs and the load is steady.
    pub(super) async fn settle(&self, deadline: Instant) -> Result<()> {
        self.wait(deadline, async || {
            steady::check_steady(self.history)?;
            self.check_loaded().await
        })
        .await
    }

    /// Stops the schedulers, so that their volumes can be moved.
    pub(super) async fn stop(&self, load: SteadyLoad) -> Result<()> {
        load.stop().await?;
        let schedulers = self.testbed.schedulers().iter();
        let exits = schedulers.map(|&node| self.testbed.terminate(node));
        futures::future::try_join_all(exits).await.map(drop)
    }

    /// Returns the deadline for an operation that begins now.
    pub(super) fn deadline(&self) -> Instant {
        Instant::now() + self.timeout()
    }

    /// Repeats `check` until it succeeds. Fails at the deadline, or if the host runs out of memory.
    pub(super) async fn wait<T>(
        &self,
        deadline: Instant,
        mut check: impl AsyncFnMut() -> Result<T>,
    ) -> Result<T> {
        let timeout = deadline.saturating_duration_since(Instant::now());
        let wait = Wait::new("the check passes", timeout).every(POLL_INTERVAL);
        // A lack of memory is the inner error, which is not retried.
        let guarded = async || match memory::check_available() {
            Ok(()) => check().await.map(Ok),
            Err(error) => Ok(Err(error)),
        };
        wait.finish_last_probe().retry(guarded).await?
    }

    /// Fails unless every replica that can report it has loaded all bulk jobs.
    pub(super) async fn check_loaded(&self) -> Result<()> {
        let Some(expected) = self.bulk_bytes else {
            return Ok(());
        };
        let prefix = format!(
            "trilby_scheduler_namespace_used_bytes{{job_namespace=\"{}",
            bulk::NAMESPACE_PREFIX
        );
        for node in self.testbed.schedulers() {
            let metrics = self.testbed.http.get(&node.url(port::METRICS, "/")).await?;
            let series = metrics.lines().filter(|line| line.starts_with(&prefix));
            let values = series.filter_map(|line| line.rsplit_once(' ')?.1.parse::<u64>().ok());
            let bytes: u64 = values.sum();
            ensure!(
                bytes == expected,
                "{node} has loaded {bytes} of {expected} bytes"
            );
        }
        Ok(())
    }

    /// Runs `trilby scheduler` against a replica, and returns its report.
    pub(super) async fn trilby(
        &self,
        node: Node,
        arguments: &[&str],
        file: Option<&Path>,
    ) -> Result<Value> {
        let mut command = Command::new(self.flags.programs.join("trilby"));
        command.arg("scheduler").args(arguments).args(file);
        command.args(["--output=json", "--data-dir"]);
        command.arg(self.testbed.admin_directory(node));
        let failure = || format!("failed to run trilby scheduler {}", arguments.join(" "));
        let output = timeout(self.timeout(), command.kill_on_drop(true).output()).await;
        let output = output.with_context(failure)?.with_context(failure)?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{}: {}", failure(), errors.trim());
        serde_json::from_slice(&output.stdout).with_context(failure)
    }

    /// Returns the figures of the period from `since` until now.
    pub(super) fn figures(&self, since: Duration) -> Figures {
        let now = self.history.now();
        self.history
            .read(|entries| Figures::new(entries, since, now))
    }

    /// Returns the time that has passed since a time of the history.
    pub(super) fn elapsed(&self, since: Duration) -> Duration {
        self.history.now().saturating_sub(since)
    }

    pub(super) fn report_memory(&self) -> Result<()> {
        let mut schedulers = self.testbed.schedulers().iter();
        schedulers.try_for_each(|&node| self.report_memory_of(node))
    }

    pub(super) fn report_memory_of(&self, node: Node) -> Result<()> {
        for line in memory::describe(self.testbed.member(node)?.pid()?)? {
            report::figure(&format!("resident memory of {node}"), line);
        }
        Ok(())
    }

    fn check_due_job(&self) -> Result<()> {
        let is_delivery =
            |event: &_| matches!(event, Event::Delivered { job, .. } if job == bulk::DUE_JOB);
        let has_fired = self
            .history
            .read(|entries| entries.iter().any(|(_, event)| is_delivery(event)));
        ensure!(has_fired, "the restored job that is due has not fired");
        Ok(())
    }

    fn timeout(&self) -> Duration {
        Duration::from_mins(self.flags.timeout_minutes.into())
    }
}
