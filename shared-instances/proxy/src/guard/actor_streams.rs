//! Makes the pods that host actors over a stream register again when one of them leaves.
//!
//! When such a stream closes, daprd unregisters its actor types, even if another stream has them too
//! (Dapr: `pkg/api/grpc/actorcallbacks.go`). The streams of a replica therefore close together, and
//! relays reopen them. A new stream waits until daprd has finished with all old ones.

use std::{future::ready, sync::Arc, time::Duration};

use futures::{StreamExt, stream};
use parking_lot::Mutex;
use tokio::{sync::mpsc, time::sleep};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::{
    body::{Body, ReplayBody},
    messages::{self, Item, Messages},
    replicas::Sent,
    response::{GRPC_STATUS, Rejection},
};

/// Maximum time for which new streams wait until daprd has closed an old one.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The actor streams of all pods.
#[derive(Debug, Default)]
pub(super) struct ActorStreams(Mutex<Arc<Generation>>);

/// The streams that close together.
#[derive(Debug, Default)]
struct Generation {
    closing: CancellationToken,
    open: TaskTracker,
}

impl ActorStreams {
    /// Opens a stream with `send`.
    pub(super) async fn open<F: Future<Output = Sent>>(
        &self,
        body: ReplayBody,
        send: impl FnOnce(ReplayBody) -> F,
    ) -> Sent {
        let generation = self.current().await;
        let is_open = generation.open.token();
        // daprd responds to the end of the request only after it has unregistered the types.
        let closing = generation.closing.clone();
        let requests = Body::new(body).into_data_stream();
        let requests = requests.take_while(|data| ready(data.is_ok()));
        let requests = requests.take_until(closing.clone().cancelled_owned());
        // daprd may have registered the types of a request that is dropped.
        let closes_all = closing.clone().drop_guard();
        let response = send(ReplayBody::new(Body::from_stream(requests))).await?;
        if response.headers().contains_key(GRPC_STATUS) {
            closes_all.disarm();
            return Ok(response);
        }
        let (head, body) = response.into_parts();
        let (to_app, mut items) = mpsc::channel(1);
        #[expect(clippy::disallowed_methods, reason = "the task ends with the stream")]
        tokio::spawn(async move {
            let mut calls = Messages::new(body);
            let status = tokio::select! {
                biased;
                () = closing.cancelled() => None,
                () = to_app.closed() => None,
                () = pass(&mut calls, &to_app) => Some(calls.status()),
            };
            drop(closes_all);
            let status = status.unwrap_or_else(|| {
                Rejection::Unavailable.grpc_status("another pod has closed its actor stream")
            });
            tokio::select! {
                () = async { while calls.next().await.is_some() {} } => {}
                () = sleep(CLOSE_TIMEOUT) => {}
            }
            drop(is_open);
            to_app.send(Err(status)).await.ok();
        });
        let items = stream::poll_fn(move |context| items.poll_recv(context));
        Ok(http::Response::from_parts(head, messages::body(items)))
    }

    /// Returns the generation that takes new streams.
    async fn current(&self) -> Arc<Generation> {
        loop {
            let generation = self.0.lock().clone();
            if !generation.closing.is_cancelled() {
                return generation;
            }
            generation.open.close();
            generation.open.wait().await;
            let mut current = self.0.lock();
            if Arc::ptr_eq(&current, &generation) {
                *current = Arc::default();
            }
        }
    }
}

/// Passes daprd's calls on to the app, until daprd closes the stream.
async fn pass(calls: &mut Messages, to_app: &mpsc::Sender<Item>) {
    while let Some(call) = calls.next().await {
        to_app.send(Ok(call)).await.ok();
    }
}
