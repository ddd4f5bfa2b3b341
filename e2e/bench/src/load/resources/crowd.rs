//! Simulated sidecars that watch for Component updates.

use anyhow::{Context, Result};
use futures::{
    StreamExt, TryStreamExt,
    future::{join_all, try_join_all},
    stream::{BoxStream, once},
};
use tokio::time::{Duration, timeout};
use tonic::{Response, Status};
use trilby_proto::operator::v1::{ComponentUpdateEvent, ComponentUpdateRequest};

use super::Sidecars;
use crate::service::NAMESPACE;

/// Time after which an update counts as lost.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a new stream must be silent before the benchmark treats the stream as ready for
/// updates.
const OPEN_TIME: Duration = Duration::from_secs(2);

/// The Component update streams of the simulated sidecars. Each stream has its own connection and
/// is opened when it is first polled. Opening a stream earlier would block, because Dapr's operator
/// responds only when it has an event to send.
pub(super) struct Crowd(Vec<BoxStream<'static, Result<ComponentUpdateEvent, Status>>>);

// === impl Crowd ===

impl Crowd {
    pub(super) async fn connect(sidecars: &Sidecars, size: usize) -> Result<Self> {
        let mut streams = Vec::new();
        for _ in 0..size {
            let mut client = sidecars.connect().await?;
            let namespace = NAMESPACE.to_owned();
            let request = ComponentUpdateRequest { namespace };
            let opened = async move { client.component_update(request).await };
            let events = once(opened).map_ok(Response::into_inner).try_flatten();
            streams.push(events.boxed());
        }
        let mut crowd = Self(streams);
        crowd.open().await;
        Ok(crowd)
    }

    /// Opens the streams and discards their initial events. The initial events do not represent
    /// updates.
    async fn open(&mut self) {
        let waits = self.0.iter_mut().map(async |stream| {
            while timeout(OPEN_TIME, stream.next())
                .await
                .is_ok_and(|event| event.is_some())
            {}
        });
        join_all(waits).await;
    }

    /// Waits until every stream has received `changes` updates.
    pub(super) async fn wait_for_updates(&mut self, changes: usize) -> Result<()> {
        let waits = self.0.iter_mut().map(async |stream| {
            for _ in 0..changes {
                stream
                    .next()
                    .await
                    .context("an update stream was closed")??;
            }
            Ok(())
        });
        let result = timeout(UPDATE_TIMEOUT, try_join_all(waits)).await;
        result
            .context("timed out waiting for the updates on all streams")?
            .map(drop)
    }
}
