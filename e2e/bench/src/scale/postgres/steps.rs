//! The measurements that are specific to PostgreSQL.

use anyhow::Result;
use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use tokio::time::{sleep, timeout_at};
use trilby_proto::backup::v1::{BeginRequest, ImportRequest, Job, restores_client::RestoresClient};
use trilby_testbed::schedulers::leader;

use crate::scale::{
    bulk,
    cluster::Cluster,
    report,
    steps::{FIRST_REPLICA, ONE_SHOT_HORIZON, REST},
};

/// The number of jobs in one request, as in `trilby scheduler restore`.
const BATCH_JOBS: usize = 2_000;
/// The number of requests that are sent concurrently.
const CONCURRENT_IMPORTS: usize = 6;

/// Restores the bulk jobs without a backup file, which would need half as much disk as the table.
pub(super) async fn restore(cluster: &Cluster<'_>) -> Result<()> {
    let now = Timestamp::now();
    let jobs = (0..cluster.flags.jobs).map(|index| bulk::bulk_job(index, now));
    let start = cluster.history.now();
    import(cluster, jobs.chain([bulk::due_job(now)])).await?;
    report::time("duration of the restore", cluster.elapsed(start));
    report::delays("during the restore", &cluster.figures(start));
    cluster.report_memory()
}

/// Kills the leader, and starts it again only after the standby has taken over.
pub(super) async fn kill_leader(cluster: &Cluster<'_>) -> Result<()> {
    report::heading("Loss of the leader");
    let testbed = cluster.testbed;
    let node = leader(testbed).await?;
    let start = cluster.history.now();
    testbed.member(node)?.kill()?;
    // The deliveries from before the kill must not count as a steady load.
    sleep(REST).await;
    cluster.settle(cluster.deadline()).await?;
    sleep(ONE_SHOT_HORIZON).await;
    let figures = cluster.figures(start);
    report::losses(&figures);
    figures.ensure_no_loss()?;
    testbed.member(node)?.restart()?;
    let is_ready = async || testbed.check_ready(&[node]).await;
    cluster.wait(cluster.deadline(), is_ready).await?;
    cluster.report_memory()
}

/// Stores jobs through the API that `trilby scheduler restore` uses.
pub(super) async fn import(
    cluster: &Cluster<'_>,
    jobs: impl Iterator<Item = Result<Job>>,
) -> Result<()> {
    let socket = cluster.testbed.admin_socket(FIRST_REPLICA);
    let endpoint = trilby_net::http2::endpoint(format!("unix://{}", socket.display()))?;
    let mut client = RestoresClient::new(endpoint.connect().await?);
    let begin = BeginRequest {
        source: "the scale benchmark".into(),
        ..BeginRequest::default()
    };
    let restore = client.begin(begin).await?.into_inner().restore;
    let batches = stream::iter(jobs).chunks(BATCH_JOBS).map(Ok);
    let imports = batches.try_for_each_concurrent(CONCURRENT_IMPORTS, |jobs| async {
        let request = ImportRequest {
            restore: restore.clone(),
            jobs: jobs.into_iter().collect::<Result<_>>()?,
            obsolete: Vec::new(),
        };
        client.clone().import(request).await?;
        anyhow::Ok(())
    });
    timeout_at(cluster.deadline(), imports).await??;
    client.finish(restore.unwrap_or_default()).await?;
    Ok(())
}
