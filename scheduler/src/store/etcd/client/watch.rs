//! A stream of the changes to a range of keys.

use bytes::Bytes;
use futures::{FutureExt, StreamExt, stream, stream::BoxStream};
use tokio::sync::oneshot;
use tonic::Status;
use trilby_proto::etcd::{
    Event, WatchCreateRequest, WatchRequest, WatchResponse, watch_client::WatchClient,
    watch_request::RequestUnion,
};

use super::Client;

/// Maximum size of a watch response, in bytes. It is effectively unlimited, because one response
/// contains all changes of a revision, or of up to 1,000 revisions if the watch has fallen behind.
/// A rejected response would make the replica reload its jobs and repeat the running ones.
const MAX_RESPONSE_BYTES: usize = i32::MAX as usize;
/// Target number of changes per batch. A batch can be larger, because a watch response is never
/// split between batches.
const BATCH_SIZE: usize = 100;

/// An open etcd watch. Its methods fail if the connection is lost or the revision is compacted.
pub(crate) struct Watch {
    etcd: Client,
    responses: BoxStream<'static, Result<WatchResponse, Status>>,
}

// === impl Watch ===

impl Watch {
    /// Watches the keys from `start` up to but not including `end`. The watch reports only changes
    /// that are newer than revision `after`.
    ///
    /// `after` must be a revision that the caller has just read. To catch up, etcd copies the
    /// values of all keys that were written since then, even outside the range, and blocks writes
    /// meanwhile (`syncWatchers` in `server/mvcc/watchable_store.go`).
    pub(crate) async fn open(
        etcd: &Client,
        start: &str,
        end: Bytes,
        after: i64,
    ) -> Result<Self, Status> {
        let create = WatchCreateRequest {
            key: start.to_owned().into(),
            range_end: end,
            start_revision: after + 1,
            progress_notify: true,
            ..WatchCreateRequest::default()
        };
        let responses = match &etcd.in_process {
            Some(store) => store.watch(create).map(Ok).boxed(),
            None => open_stream(etcd, create).await?,
        };
        Ok(Self {
            etcd: etcd.clone(),
            responses,
        })
    }

    /// Waits for at least one change, and returns it together with other changes that have already
    /// arrived. This method is cancel safe.
    pub(crate) async fn next(&mut self) -> Result<Vec<Event>, Status> {
        let mut changes = self.receive().await?;
        changes.append(&mut self.ready()?);
        Ok(changes)
    }

    /// Returns a batch of the changes that have already arrived, without waiting.
    fn ready(&mut self) -> Result<Vec<Event>, Status> {
        let mut changes = Vec::new();
        while changes.len() < BATCH_SIZE
            && let Some(received) = self.receive().now_or_never()
        {
            changes.append(&mut received?);
        }
        Ok(changes)
    }

    async fn receive(&mut self) -> Result<Vec<Event>, Status> {
        loop {
            let response = self.responses.next().await.transpose()?;
            let response = response.ok_or_else(|| Status::aborted("etcd closed the watch"))?;
            if response.canceled {
                let reason = match response.compact_revision {
                    0 => response.cancel_reason,
                    revision => format!("the history before revision {revision} was compacted"),
                };
                return Err(Status::aborted(reason));
            }
            if !response.events.is_empty() {
                self.etcd.observe(response.header);
                return Ok(response.events);
            }
        }
    }
}

async fn open_stream(
    etcd: &Client,
    create: WatchCreateRequest,
) -> Result<BoxStream<'static, Result<WatchResponse, Status>>, Status> {
    let request_union = Some(RequestUnion::CreateRequest(create));
    // etcd keeps sending until the request stream is closed.
    let (open, closed) = oneshot::channel::<!>();
    let until_closed = stream::once(closed).filter_map(async |_| None);
    let requests = stream::iter([WatchRequest { request_union }]).chain(until_closed);
    let mut client =
        WatchClient::new(etcd.channel.clone()).max_decoding_message_size(MAX_RESPONSE_BYTES);
    let responses = client.watch(requests).await?.into_inner();
    let keep_open = move |_: &_| {
        let _ = &open;
    };
    Ok(responses.inspect(keep_open).boxed())
}
