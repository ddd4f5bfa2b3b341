//! Carries the messages of one replica to a stream of the app.

use std::{future::pending, net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{StreamExt, stream};
use http::HeaderMap;
use hyper::body::Frame;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout},
};
use trilby_proxy_core::resume::{Kind, framing::framed};

use super::{Session, State};
use crate::{
    body::{Body, ReplayBody},
    messages::Messages,
    relay::{CALL_TIMEOUT, replica::Replica},
};

/// How long a replaced upstream stays open after the app's last result, which is still on its way.
const FLUSH_TIME: Duration = Duration::from_secs(1);

/// A stream to one replica.
#[derive(Debug)]
pub(super) struct Upstream {
    pub(super) replica: Arc<Replica>,
    /// The app's messages. Unfinished work bounds their number, and a frozen replica must not block
    /// those for another one.
    pub(super) results: mpsc::UnboundedSender<Bytes>,
    /// True if daprd has confirmed the request, or confirms no requests of this kind.
    is_accepted: bool,
}

/// How an upstream has closed.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    pub(super) upstream: u64,
    /// True if the upstream has carried a message.
    pub(super) was_served: bool,
    pub(super) trailers: HeaderMap,
}

impl Session {
    /// Returns a new upstream that starts with `request`, and the future that runs it.
    pub(super) fn open(
        self: &Arc<Self>,
        number: u64,
        replica: &Arc<Replica>,
        request: &Bytes,
    ) -> (Upstream, impl Future<Output = Outcome> + use<>) {
        let (results, mut queued) = mpsc::unbounded_channel();
        let body = if self.kind.is_bidirectional() {
            let rest = stream::poll_fn(move |context| queued.poll_recv(context));
            let messages = stream::iter([framed(request)]).chain(rest);
            ReplayBody::new(Body::from_stream(messages.map(Ok::<_, !>)))
        } else {
            framed(request).into()
        };
        let upstream = Upstream {
            replica: replica.clone(),
            results,
            is_accepted: !self.kind.has_confirmation(),
        };
        let run = self
            .clone()
            .run(number, replica.address, request.clone(), body);
        (upstream, run)
    }

    async fn run(
        self: Arc<Self>,
        number: u64,
        to: SocketAddr,
        request: Bytes,
        body: ReplayBody,
    ) -> Outcome {
        let mut outcome = Outcome {
            upstream: number,
            ..Outcome::default()
        };
        if number > 1 {
            tracing::debug!(replica = %to, kind = ?self.kind, "reopening a stream");
        }
        tokio::select! {
            () = self.receive(to, &request, body, &mut outcome) => {}
            () = self.retired(number) => {}
            () = self.abandoned(number) => {}
        }
        self.change(|state| {
            state.upstreams.remove(&number);
            state.ledger.close(number, Instant::now().into_std());
        });
        outcome
    }

    async fn receive(
        &self,
        to: SocketAddr,
        request: &Bytes,
        body: ReplayBody,
        outcome: &mut Outcome,
    ) {
        let number = outcome.upstream;
        let is_configuration = self.kind == Kind::Configuration;
        if is_configuration && !self.state.borrow().is_confirmed {
            self.read_initial_items(to, request).await;
        }
        let Ok(response) = self.pool.send(to, self.head.clone(), body).await else {
            return;
        };
        let mut messages = Messages::of_response(response);
        let mut is_resumed = false;
        if self.kind.has_confirmation()
            && let Some(confirmation) = messages.next().await
        {
            outcome.was_served = true;
            is_resumed = self.confirm(number, confirmation).await;
        }
        let deliver = async {
            while let Some(message) = messages.next().await {
                outcome.was_served = true;
                self.deliver(number, message).await;
            }
        };
        let catch_up = async {
            if is_configuration && is_resumed {
                self.send_missed_items(to, request).await;
            }
            pending::<()>().await;
        };
        tokio::select! {
            () = deliver => {}
            () = catch_up => {}
        }
        outcome.trailers = messages.trailers;
    }

    /// Passes on the first confirmation of the session. Returns true for any later one.
    async fn confirm(&self, number: u64, confirmation: Bytes) -> bool {
        let permit = self.to_app.reserve().await;
        self.change(|state| {
            if let Some(upstream) = state.upstreams.get_mut(&number) {
                upstream.is_accepted = true;
            }
            if let (false, Ok(permit)) = (state.is_confirmed, permit) {
                permit.send(Frame::data(framed(&self.prepare(confirmation))));
            }
            std::mem::replace(&mut state.is_confirmed, true)
        })
    }

    async fn deliver(&self, number: u64, message: Bytes) {
        let (work, message) = self.kind.work(number, message);
        if let Some(work) = &work {
            let is_clear = self.until(|state| !state.ledger.is_ambiguous(number, work));
            if timeout(CALL_TIMEOUT, is_clear).await.is_err() {
                tracing::debug!("the app has not finished the work of an earlier replica");
            }
        }
        // The app must get each piece of work that the ledger has, even if this future is dropped.
        if let Ok(permit) = self.to_app.reserve().await {
            if let Some(work) = &work {
                self.change(|state| state.ledger.begin(number, work));
            }
            permit.send(Frame::data(framed(&self.prepare(message))));
        }
    }

    fn prepare(&self, message: Bytes) -> Bytes {
        if self.kind == Kind::Configuration {
            self.subscriber.record(&message)
        } else {
            message
        }
    }

    /// Waits until another upstream has taken over, and this one has no work left.
    async fn retired(&self, number: u64) {
        let is_replaced = |state: &State| {
            let current = state.upstreams.get(&state.current);
            state.current != number && current.is_some_and(|current| current.is_accepted)
        };
        let is_done = |state: &State| is_replaced(state) && state.ledger.is_idle(number);
        loop {
            self.until(is_replaced).await;
            sleep(self.kind.overlap()).await;
            self.until(is_done).await;
            if self.kind != Kind::Configuration {
                sleep(FLUSH_TIME).await;
            }
            if is_done(&self.state.borrow()) {
                return;
            }
        }
    }

    /// Waits until daprd no longer serves its API, and the app has had the time to finish its work. An
    /// open stream would keep daprd from exiting, and so the only replica from restarting it.
    async fn abandoned(&self, number: u64) {
        let replica = || Some(self.state.borrow().upstreams.get(&number)?.replica.clone());
        while let Some(watched) = replica() {
            watched.gone().await;
            let idle = self.until(|state| state.ledger.is_idle(number));
            timeout(CALL_TIMEOUT, idle).await.ok();
            sleep(FLUSH_TIME).await;
            if replica().is_some_and(|now| Arc::ptr_eq(&now, &watched)) {
                return;
            }
        }
        // The app has closed its half.
        pending::<()>().await;
    }

    async fn until(&self, holds: impl FnMut(&State) -> bool) {
        // The channel stays open, because `self` has its sender.
        self.state.subscribe().wait_for(holds).await.ok();
    }
}
