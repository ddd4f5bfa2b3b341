//! Read-only access to the schedulers' etcd servers. The keys and values use the same format as
//! Dapr's scheduler.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::{StreamExt, stream};
use tokio::time::sleep;
use trilby_proto::etcd::{
    KeyValue, RangeRequest, WatchCreateRequest, WatchRequest, event::EventType,
    kv_client::KvClient, watch_client::WatchClient, watch_request::RequestUnion,
};
use trilby_testbed::{
    JOB_PREFIX, Node,
    schedulers::connect_to_etcd,
    workload::{Event, History},
};

use super::{stored_count, unreadable};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Watches the etcd member of `scheduler`, and records every write to a job's counter. Continues to
/// watch after the member restarts.
pub(super) async fn watch_counters(scheduler: Node, history: History) {
    let mut next_revision = 1;
    loop {
        // Faults interrupt this watch. The watches on the other members continue meanwhile.
        if let Err(error) = watch(scheduler, &history, &mut next_revision).await {
            history.record(unreadable(&error.context(scheduler)));
        }
        sleep(RETRY_INTERVAL).await;
    }
}

async fn watch(scheduler: Node, history: &History, next_revision: &mut i64) -> Result<()> {
    let prefix = format!("dapr/counters/{JOB_PREFIX}");
    let request = WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(WatchCreateRequest {
            key: prefix.clone().into(),
            range_end: range_end(&prefix).into(),
            start_revision: *next_revision,
            ..WatchCreateRequest::default()
        })),
    };
    let requests = stream::iter([request]).chain(stream::pending());
    let mut client = WatchClient::new(connect_to_etcd(scheduler).await?);
    let mut responses = client.watch(requests).await?.into_inner();
    while let Some(response) = responses.message().await? {
        *next_revision = response.compact_revision.max(*next_revision);
        ensure!(!response.canceled, "the watch was canceled");
        let events = response.events.into_iter();
        let puts = events.filter(|event| event.r#type() == EventType::Put);
        for counter in puts.filter_map(|event| event.kv) {
            *next_revision = counter.mod_revision + 1;
            history.record(counted(&counter, &prefix)?);
        }
    }
    Ok(())
}

fn counted(counter: &KeyValue, prefix: &str) -> Result<Event> {
    let key = String::from_utf8_lossy(&counter.key);
    Ok(Event::Counted {
        job: key.trim_start_matches(prefix).to_owned(),
        revision: counter.mod_revision,
        count: stored_count(&counter.value)?,
    })
}

/// Checks two conditions through the etcd of the node `scheduler`. etcd must have a quorum, and
/// every scheduler replica must be registered as an owner of jobs.
pub(crate) async fn check_membership(scheduler: Node) -> Result<()> {
    let prefix = "dapr/leadership/";
    let request = RangeRequest {
        key: prefix.into(),
        range_end: range_end(prefix).into(),
        count_only: true,
        ..RangeRequest::default()
    };
    let mut client = KvClient::new(connect_to_etcd(scheduler).await?);
    let replicas = client.range(request).await?.into_inner().count;
    ensure!(
        usize::try_from(replicas) == Ok(Node::SCHEDULERS.len()),
        "only {replicas} replicas are registered to own jobs"
    );
    Ok(())
}

/// Returns the end key for an etcd range query by prefix. The end key is greater than every ASCII
/// key that starts with `prefix`.
fn range_end(prefix: &str) -> String {
    format!("{prefix}\u{7f}")
}
