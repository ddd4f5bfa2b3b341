//! Stores the timers that revive stalled workflows ([`trilby_scheduler_core::wake_up`]).

use std::{convert::Infallible, future::pending, time::Duration};

use bytes::Bytes;
use futures::{StreamExt, stream::poll_fn};
use prost::Message;
use tokio::{sync::mpsc::UnboundedReceiver, time::sleep};
use trilby_runtime::now;
use trilby_scheduler_core::{Priority, wake_up::WakeUp};

use crate::store::Store;

/// Leaves most of the store's capacity to the sidecars, which have just reconnected.
const MAX_CONCURRENT_WRITES: usize = 16;
const MAX_ATTEMPTS: u32 = 10;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Stores the timers of each workflow that the dispatcher reports.
pub(crate) async fn run(store: Store, mut wake_ups: UnboundedReceiver<WakeUp>) -> Infallible {
    let store = &store;
    let wake_ups = poll_fn(|context| wake_ups.poll_recv(context));
    let stored = wake_ups.for_each_concurrent(MAX_CONCURRENT_WRITES, |wake_up| async move {
        for (name, job) in wake_up.jobs(now(), rand::random) {
            write(store, &name, job.encode_to_vec().into()).await;
        }
    });
    stored.await;
    pending().await
}

async fn write(store: &Store, job: &str, record: Bytes) {
    for attempt in 1..=MAX_ATTEMPTS {
        let written = store.replace(job, record.clone(), Priority::WorkflowEvent);
        match written.await {
            Ok(()) => return tracing::debug!(job, "stored timer that revives a stalled workflow"),
            Err(_) if attempt < MAX_ATTEMPTS => sleep(RETRY_INTERVAL).await,
            Err(status) => {
                tracing::warn!(job, %status, "failed to store wake-up timer of workflow");
            }
        }
    }
}
