//! Restores a database that holds both workflow state and jobs to random points in time, and counts
//! the unfinished workflows that complete afterward.
//!
//! daprd stores a new workflow before the job that starts it, so a restore can lack that job. Such a
//! workflow needs a read of its status (docs/guides/postgresql-operations.md). All other workflows
//! must complete before that read. The test observes them only through SQL, because a call to daprd
//! could wake them up.

use std::{collections::BTreeSet, fs, path::Path, time::Duration};

use anyhow::{Context, Result, ensure};
use base64::{Engine, prelude::BASE64_STANDARD};
use dapr_durabletask_proto::{
    GetInstanceRequest, HistoryEvent, ListInstanceIDsRequest, OrchestrationStatus,
    history_event::EventType,
};
use prost::Message;
use tempfile::TempDir;
use tokio::time::Instant;
use trilby_test_postgres::{Options, Postgres};
use trilby_test_process::{Wait, summary};
use trilby_test_tools::Progress;

use crate::{
    flags::Flags,
    poll,
    workloads::{
        control_plane::RunningControlPlane,
        sidecar::{Sidecar, StateStore},
        workflows,
    },
};

/// Duration of the load from which the points in time are chosen.
const LOAD_TIME: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Returns the ID of each workflow and its last history event, which is empty before the workflow's
/// first step. daprd's keys have the form `app||actor type||workflow ID||history-000001`.
const LAST_EVENTS: &str = r"
    SELECT DISTINCT ON (id) split_part(key, '||', 3) AS id,
        CASE WHEN key LIKE '%||history-%' THEN translate(encode(value, 'base64'), E'\n', '') END
    FROM state WHERE key LIKE '%.workflow||%'
    ORDER BY id, key LIKE '%||history-%' DESC, key DESC";
/// Returns the ID of each workflow that has neither a history nor a job. The names of jobs have the
/// form `actorreminder||namespace||actor type||workflow ID||reminder`.
const WITHOUT_START_JOB: &str = "
    SELECT split_part(key, '||', 3) FROM state WHERE key LIKE '%.workflow||%'
    GROUP BY 1 HAVING NOT bool_or(key LIKE '%||history-%')
    EXCEPT SELECT split_part(convert_from(name, 'UTF8'), '||', 4) FROM trilby.jobs";

/// The counts of workflows after one restore.
struct Resumed {
    /// Workflows that stayed pending until their status was read.
    needed_read: usize,
    /// Workflows that did not complete in time.
    stalled: usize,
}

/// All processes that use a database. Dropping this value kills them.
struct Installation {
    sidecar: Sidecar,
    _control_plane: RunningControlPlane,
    _directory: TempDir,
}

/// Prints a Markdown table with a row for each restore. Fails if a workflow stalls.
pub(crate) async fn run(flags: &Flags) -> Result<()> {
    let workspace = fs::canonicalize(&flags.workspace);
    let workspace = &workspace.context("failed to open the workspace directory")?;
    let count = if flags.quick { 1 } else { 10 };
    let source = Postgres::start_archived(workspace, database_options())?;
    let points = run_load(workspace, &source, count).await?;
    summary::table(
        "restores",
        "| Restored to | Jobs | Unfinished workflows | Needed a status read | Completed | Time |\n\
         |---|--:|--:|--:|--:|--:|",
    );
    let mut needed_read = 0;
    let mut stalled = 0;
    for point in points.lines() {
        let restored = source.restore_to(point, database_options())?;
        let resumed = resume(workspace, &restored, point).await?;
        needed_read += resumed.needed_read;
        stalled += resumed.stalled;
    }
    summary::outcome(format!(
        "{stalled} workflows stalled in {count} restores. {needed_read} new workflows stayed pending \
         until their status was read."
    ));
    ensure!(stalled == 0, "{stalled} workflows did not complete");
    Ok(())
}

/// Runs workflows, and returns `count` lines with random points in time during that load.
async fn run_load(workspace: &Path, database: &Postgres, count: usize) -> Result<String> {
    Progress.note("running workflows");
    let installation = Installation::start(workspace, database).await?;
    workflows::warm_up(&installation.sidecar).await?;
    let start = database.sql("SELECT now()")?;
    workflows::run_mixed(&installation.sidecar, LOAD_TIME).await?;
    let seconds = LOAD_TIME.as_secs();
    database.sql(&format!(
        "SELECT timestamptz '{start}' + random() * interval '{seconds} s' \
         FROM generate_series(1, {count}) ORDER BY 1"
    ))
}

/// Starts all processes on a restored database, and waits for the unfinished workflows.
async fn resume(workspace: &Path, database: &Postgres, point: &str) -> Result<Resumed> {
    let jobs = database.sql("SELECT count(*) FROM trilby.jobs")?;
    let all = unfinished(database)?;
    let total = all.len();
    ensure!(total > 0, "no workflow was running at {point}");
    let without_job = database.sql(WITHOUT_START_JOB)?;
    let without_job: BTreeSet<String> = without_job.lines().map(str::to_owned).collect();

    let start = Instant::now();
    let installation = Installation::start(workspace, database).await?;
    let timeout = (2 * poll::DEADLINE).saturating_sub(start.elapsed());
    let mut stalled = await_completion(database, &all - &without_job, timeout).await;

    let pending = &without_job & &unfinished(database)?;
    let needed_read = pending.len();
    read_all_statuses(&installation.sidecar).await?;
    stalled.extend(await_completion(database, pending, poll::DEADLINE).await);

    let completed = total - stalled.len();
    let seconds = start.elapsed().as_secs();
    let row = format!("| {point} | {jobs} | {total} | {needed_read} | {completed} | {seconds} s |");
    summary::table("restores", row);
    for id in &stalled {
        eprintln!("workflow {id} stalled, with {}", describe(database, id)?);
    }
    Ok(Resumed {
        needed_read,
        stalled: stalled.len(),
    })
}

/// Waits for the workflows with these IDs, and returns those that did not complete in time.
async fn await_completion(
    database: &Postgres,
    mut remaining: BTreeSet<String>,
    timeout: Duration,
) -> BTreeSet<String> {
    let wait = Wait::new("all workflows complete", timeout);
    let finished = wait.every(POLL_INTERVAL).poll(async || {
        remaining = &remaining & &unfinished(database)?;
        Ok(remaining.is_empty().then_some(()))
    });
    if let Err(error) = finished.await {
        eprintln!("{error:#}");
    }
    remaining
}

/// Lists the workflows through daprd and reads the status of each, as `trilby check --workflows` does
/// in Kubernetes. daprd then creates each missing start job (Dapr: `redriveOverduePendingStart`).
async fn read_all_statuses(sidecar: &Sidecar) -> Result<()> {
    let mut client = sidecar.workflows();
    // Without a page size, one response has all IDs.
    let listed = client.list_instance_i_ds(ListInstanceIDsRequest::default());
    let listed = listed.await.context("failed to list the workflows")?;
    for instance_id in listed.into_inner().instance_ids {
        let read = client.get_instance(GetInstanceRequest {
            instance_id,
            ..GetInstanceRequest::default()
        });
        read.await.context("failed to read a workflow")?;
    }
    Ok(())
}

/// Returns the IDs of the workflows that have not completed successfully.
fn unfinished(database: &Postgres) -> Result<BTreeSet<String>> {
    let mut ids = BTreeSet::new();
    for row in database.sql(LAST_EVENTS)?.lines() {
        let (id, event) = row.split_once('|').context("expected two columns")?;
        let event = HistoryEvent::decode(&*BASE64_STANDARD.decode(event)?)?;
        let has_completed = matches!(
            event.event_type,
            Some(EventType::ExecutionCompleted(end))
                if end.workflow_status() == OrchestrationStatus::Completed
        );
        if !has_completed {
            ids.insert(id.to_owned());
        }
    }
    Ok(ids)
}

/// Lists the state keys and the jobs of a workflow.
fn describe(database: &Postgres, id: &str) -> Result<String> {
    let keys = database.sql(&format!(
        "SELECT string_agg(split_part(key, '||', 4), ' ' ORDER BY key) FROM state \
         WHERE split_part(key, '||', 3) = '{id}'"
    ))?;
    let jobs = database.sql(&format!(
        r"SELECT string_agg(job, ' ') FROM trilby.jobs, convert_from(name, 'UTF8') AS job
          WHERE job ~ '\|\|{id}[|:]'"
    ))?;
    Ok(format!("state [{keys}] and jobs [{jobs}]"))
}

/// Returns the options of a database server that has PostgreSQL's default settings.
fn database_options() -> Options {
    Options {
        settings: vec!["shared_buffers = 128MB".into()],
        ..Options::default()
    }
}

// === impl Installation ===

impl Installation {
    async fn start(workspace: &Path, database: &Postgres) -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let path = directory.path();
        let control_plane = RunningControlPlane::on(database, workspace, path).await?;
        let state_store = StateStore::Postgres(database);
        Ok(Self {
            sidecar: Sidecar::start(workspace, path, &control_plane, state_store, true).await?,
            _control_plane: control_plane,
            _directory: directory,
        })
    }
}
