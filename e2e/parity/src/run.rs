//! One control plane with its sidecars and apps, for the duration of one scenario.

use std::{
    fs,
    path::{self, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use trilby_test_http::Http;
use trilby_test_process::{Process, Wait};
use trilby_testbed::{Node, Setup, Testbed, eventually, port};

use crate::{
    outcome::{Outcome, unfinished},
    paths::Paths,
};

const APP_DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/app");
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A scenario gives up when nothing new has run for this long.
const PATIENCE: Duration = Duration::from_mins(1);
/// Timeout for submitting a batch. It must exceed the longest `submit_seconds` plus the app's
/// `SUBMIT_TIMEOUT`, so that a request that hangs counts as refused and does not abort the suite.
const BATCH_TIMEOUT: Duration = Duration::from_mins(7);
/// Time after the last completion in which a repeated execution can still arrive.
const SETTLE_TIME: Duration = Duration::from_secs(2);

/// A running control plane with the replica counts of the Helm chart, a Redis as the actor state
/// store, and the apps.
#[derive(Debug)]
pub(crate) struct Run {
    /// Redis and the apps. They run outside the nodes, so no fault affects them.
    helpers: Vec<Process>,
    pub(crate) testbed: Testbed,
    /// The directory of Dapr's binaries.
    pub(crate) dapr: PathBuf,
    python: PathBuf,
    http: Http,
    /// The start of the measured time.
    since: Instant,
}

impl Run {
    /// Starts the control plane and the first app, and waits until a workflow has completed.
    pub(crate) async fn start(paths: &Paths, setup: Setup) -> Result<Self> {
        let placements = setup.placements.clone();
        let mut run = Self {
            helpers: Vec::new(),
            testbed: Testbed::create(setup)?,
            dapr: paths.dapr.clone(),
            python: path::absolute(&paths.python)?,
            http: Http::with_timeout(BATCH_TIMEOUT),
            since: Instant::now(),
        };
        let mut redis = Command::new("redis-server");
        redis.args(["--save", "", "--protected-mode", "no"]);
        run.spawn("redis", redis)?;
        run.testbed.start(&[Node::Sentry]).await?;
        let services = [run.testbed.schedulers(), &placements].concat();
        run.testbed.start(&services).await?;
        run.add_host(Node::Sidecar(0)).await?;
        run.warm_up().await?;
        Ok(run)
    }

    /// Starts a replica of the app with its sidecar.
    pub(crate) async fn add_host(&mut self, sidecar: Node) -> Result<()> {
        let mut app = Command::new(&self.python);
        app.args(["-B", "-u", "-m", "uvicorn", "main:app", "--no-access-log"]);
        app.args(["--host=0.0.0.0", &format!("--port={}", sidecar.app_port())]);
        app.current_dir(APP_DIRECTORY);
        app.env("DAPR_GRPC_ENDPOINT", sidecar.address(port::SIDECAR_GRPC));
        app.env("DAPR_HTTP_ENDPOINT", sidecar.url(port::SIDECAR_HTTP, ""));
        app.env("JOURNAL", self.journal());
        app.env("RELEASE_FILE", self.release_file());
        self.spawn(&format!("app-of-{sidecar}"), app)?;
        self.testbed.start(&[sidecar]).await?;
        let url = app_url(sidecar, "worker");
        self.http.post(&url, &json!({})).await.map(drop)
    }

    /// Submits a batch of `workflows`, `jobs` or `reminders` through the first app. The class `Batch`
    /// of the app describes the fields.
    pub(crate) async fn submit(&self, kind: &str, batch: Value) -> Result<()> {
        let url = app_url(Node::Sidecar(0), kind);
        self.http.post(&url, &batch).await.map(drop)
    }

    /// Raises an event for each named workflow that has not completed.
    pub(crate) async fn revive_workflows(&self) -> Result<()> {
        for instance in unfinished(&self.read_journal()?) {
            let path = format!("/v1.0/workflows/dapr/{instance}/raiseEvent/revive");
            let url = Node::Sidecar(0).url(port::SIDECAR_HTTP, &path);
            self.http.call("POST", &url, "").await?;
        }
        Ok(())
    }

    /// Starts the measured time again.
    pub(crate) fn reset_clock(&mut self) {
        self.since = Instant::now();
    }

    /// Lets the blocked activities finish.
    pub(crate) fn release_activities(&self) -> Result<()> {
        Ok(fs::write(self.release_file(), "")?)
    }

    /// Waits until the journal satisfies `is_done`, or until nothing new has run for [`PATIENCE`].
    pub(crate) async fn wait_until(&self, is_done: impl Fn(&Outcome) -> bool) -> Result<Outcome> {
        let mut ran = 0;
        let progress = Wait::new("more work runs", PATIENCE).every(POLL_INTERVAL);
        loop {
            let changed = progress.find(async || match self.outcome() {
                Ok(outcome) if !is_done(&outcome) && outcome.ran <= ran => None,
                changed => Some(changed),
            });
            match changed.await {
                Ok(Ok(outcome)) if !is_done(&outcome) => ran = outcome.ran,
                Ok(outcome) => return outcome,
                // The outcome reports the remaining work as lost.
                Err(_) => return self.outcome(),
            }
        }
    }

    /// Waits until all accepted work has completed, and returns the outcome.
    pub(crate) async fn finish(&self) -> Result<Outcome> {
        let completed = self.wait_until(|outcome| outcome.lost == 0).await?;
        sleep(SETTLE_TIME).await;
        let mut outcome = self.outcome()?;
        outcome.duration = completed.duration;
        Ok(outcome)
    }

    /// Returns the lines that the apps have recorded. `e2e/parity/app/main.py` describes them.
    pub(crate) fn read_journal(&self) -> Result<String> {
        Ok(fs::read_to_string(self.journal())?)
    }

    async fn warm_up(&mut self) -> Result<()> {
        eventually(async || {
            fs::write(self.journal(), "")?;
            self.submit("workflows", json!({"name": "warm-up", "count": 6}))
                .await?;
            let outcome = self.finish().await?;
            ensure!(
                outcome.ran == 12,
                "the first workflows did not complete: {outcome}"
            );
            Ok(())
        })
        .await?;
        fs::write(self.journal(), "")?;
        self.reset_clock();
        Ok(())
    }

    fn outcome(&self) -> Result<Outcome> {
        let mut outcome = Outcome::of(&self.read_journal()?);
        outcome.duration = self.since.elapsed();
        Ok(outcome)
    }

    fn spawn(&mut self, name: &str, mut command: Command) -> Result<()> {
        let process = Process::start(&mut command, &self.testbed.log(name))?;
        self.helpers.push(process);
        Ok(())
    }

    fn journal(&self) -> PathBuf {
        self.testbed.log("journal")
    }

    fn release_file(&self) -> PathBuf {
        self.testbed.log("released")
    }
}

fn app_url(sidecar: Node, path: &str) -> String {
    format!("http://127.0.0.1:{}/{path}", sidecar.app_port())
}
