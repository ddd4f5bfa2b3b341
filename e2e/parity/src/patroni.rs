//! Tests that Patroni can move the PostgreSQL primary while workflows and jobs run
//! (docs/testing/method.md). Nothing is reconfigured or restarted for the schedulers.

mod pauses;

use std::{fs, path::Path, time::Duration};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tokio::{task::spawn_blocking, time::sleep};
use trilby_test_postgres::Patroni;
use trilby_test_process::summary;
use trilby_testbed::{JobStore, Node, eventually, port};

use self::pauses::Pauses;
use crate::{outcome::Outcome, paths::Paths, run::Run, setup::with_trilby};

/// The pause between two batches of the same kind.
const BATCH_INTERVAL: Duration = Duration::from_millis(250);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The load is steady when this many more workflows and this many more jobs were accepted.
const STEADY_COUNT: usize = 50;
/// The kinds of work. Each is an endpoint of the app, and the start of its keys.
const KINDS: [&str; 2] = ["workflows", "jobs"];

/// A way in which the primary moves.
#[derive(Clone, Copy, Debug)]
enum Move {
    Switchover,
    Failover,
}

/// Prints a Markdown table with the outcomes. Returns true if all accepted work has completed.
pub(crate) async fn test(paths: &Paths, environment: &Path) -> Result<bool> {
    let mut setup = with_trilby(paths, "patroni");
    let logs = setup.output.join("database-logs");
    if logs.exists() {
        fs::remove_dir_all(&logs)?;
    }
    fs::create_dir_all(&logs)?;
    let etcd = paths.tools.join("scheduler/etcd");
    let address = Node::Sentry.gateway();
    let mut patroni = Patroni::start(Path::new(""), environment, &etcd, address, &logs)?;
    setup.job_store = JobStore::ExternalPostgres {
        url: patroni.url(),
        ca_file: patroni.ca_file(),
    };
    let run = Run::start(paths, setup).await?;
    summary::table(
        "moves",
        "| Move | Work | Accepted | Executions | None accepted for | None executed for |\n\
         |---|---|--:|---|--:|--:|",
    );
    let mut passed = true;
    for step in [Move::Switchover, Move::Failover] {
        let mut pauses = Pauses::default();
        patroni = tokio::select! {
            Err(error) = step.submit(&run, KINDS[0]) => Err(error),
            Err(error) = step.submit(&run, KINDS[1]) => Err(error),
            Err(error) = step.observe(&run, &mut pauses) => Err(error),
            moved = step.perform_under_load(&run, patroni) => moved,
        }?;
        run.finish().await?;
        passed &= step.report(&run, &pauses)?;
        step.check_completed(&run).await?;
        // A scheduler that has exited is not restarted, so it fails this check.
        eventually(async || run.testbed.check_ready(&run.testbed.nodes()).await).await?;
    }
    Ok(passed)
}

impl Move {
    /// Moves the primary. The load must be steady before and after that.
    async fn perform_under_load(self, run: &Run, mut patroni: Patroni) -> Result<Patroni> {
        self.await_steady_load(run).await?;
        let moved = spawn_blocking(move || self.perform(&mut patroni).map(|()| patroni));
        let patroni = moved.await??;
        let resumed = self.await_steady_load(run).await;
        resumed.with_context(|| format!("the work did not resume after the {self:?}"))?;
        Ok(patroni)
    }

    fn perform(self, patroni: &mut Patroni) -> Result<()> {
        let previous = patroni.await_primary()?;
        match self {
            Self::Switchover => patroni.switch_over()?,
            Self::Failover => patroni.kill_primary()?,
        }
        let current = patroni.await_primary()?;
        ensure!(current != previous, "{previous} is still the primary");
        Ok(())
    }

    /// Keeps submitting work that takes a few seconds, so that the move interrupts some of it.
    async fn submit(self, run: &Run, kind: &str) -> Result<!> {
        let mut batch = json!({
            "count": 2, "steps": 3, "due_seconds": 1, "spread_seconds": 8, "named": true,
        });
        let mut index = 0;
        loop {
            index += 1;
            batch["name"] = format!("{}{index}", self.prefix(kind)).into();
            run.submit(kind, batch.clone()).await?;
            sleep(BATCH_INTERVAL).await;
        }
    }

    async fn observe(self, run: &Run, pauses: &mut Pauses) -> Result<!> {
        loop {
            for kind in KINDS {
                let journal = self.journal(run, kind)?;
                pauses.observe(kind, "accepted", accepted(&journal).count());
                pauses.observe(kind, "executed", Outcome::of(&journal).ran);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn await_steady_load(self, run: &Run) -> Result<()> {
        let count = |kind| anyhow::Ok(accepted(&self.journal(run, kind)?).count());
        let before = [count(KINDS[0])?, count(KINDS[1])?];
        eventually(async || {
            for (kind, before) in KINDS.into_iter().zip(before) {
                let added = count(kind)? - before;
                ensure!(added >= STEADY_COUNT, "only {added} {kind} were accepted");
            }
            Ok(())
        })
        .await
    }

    /// Prints a row for each kind of work. Returns true if nothing was lost or corrupted.
    fn report(self, run: &Run, pauses: &Pauses) -> Result<bool> {
        let mut passed = true;
        for kind in KINDS {
            let journal = self.journal(run, kind)?;
            let outcome = Outcome::of(&journal);
            let row = format!(
                "| {self:?} | {kind} | {} | {} ran{} | {:.1?} | {:.1?} |",
                accepted(&journal).count(),
                outcome.ran,
                outcome.faults(),
                pauses.longest(kind, "accepted"),
                pauses.longest(kind, "executed"),
            );
            summary::table("moves", row);
            summary::outcome(format!("{self:?}: {} {kind} lost.", outcome.lost));
            passed &= outcome.lost == 0 && outcome.corrupt == 0;
        }
        Ok(passed)
    }

    /// Fails unless daprd reports each accepted workflow as completed. The journal shows only that
    /// its last activity has run.
    async fn check_completed(self, run: &Run) -> Result<()> {
        for instance in accepted(&self.journal(run, KINDS[0])?) {
            let path = format!("/v1.0/workflows/dapr/{instance}");
            let url = Node::Sidecar(0).url(port::SIDECAR_HTTP, &path);
            eventually(async || {
                let state: Value = serde_json::from_str(&run.testbed.http.get(&url).await?)?;
                let status = &state["runtimeStatus"];
                ensure!(status == "COMPLETED", "workflow {instance} is {status}");
                Ok(())
            })
            .await?;
        }
        Ok(())
    }

    /// Returns the lines of the journal about one kind of work during this move.
    fn journal(self, run: &Run, kind: &str) -> Result<String> {
        let prefix = self.prefix(kind);
        let journal = run.read_journal()?;
        let lines = journal.split_inclusive('\n');
        Ok(lines.filter(|line| line.contains(&prefix)).collect())
    }

    fn prefix(self, kind: &str) -> String {
        format!("{kind}-{self:?}-")
    }
}

/// Returns the keys of the work that Dapr has accepted.
fn accepted(journal: &str) -> impl Iterator<Item = &str> {
    let lines = journal.lines();
    lines.filter_map(|line| line.strip_prefix("expected "))
}
