//! Serves one stream of the app for as long as the app keeps it open.

mod configuration;
mod upstream;

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
};

use bytes::Bytes;
use futures::stream;
use http::{HeaderMap, HeaderValue, Response, request::Parts};
use http_body_util::StreamBody;
use hyper::body::Frame;
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use trilby_proxy_core::resume::{
    Attempts, Kind, RESUMED,
    framing::framed,
    ledger::{Ledger, Recipient},
    work::Key,
};

use crate::{
    body::{Body, ReplayBody},
    messages::Messages,
    relay::{
        CALL_TIMEOUT,
        replica::Replica,
        replicas::{INSTANCE_WAIT, Replicas},
        subscriber::Subscriber,
    },
    response::{self, GRPC_STATUS, Rejection, grpc_success},
    upstream::Pool,
};
use upstream::{Outcome, Upstream};

/// One stream of the app.
#[derive(Debug)]
pub(super) struct Session {
    kind: Kind,
    /// The head of the app's request, which each upstream repeats.
    head: Parts,
    pool: Pool,
    to_app: mpsc::Sender<Frame<Bytes>>,
    state: watch::Sender<State>,
    subscriber: Subscriber,
    replicas: Arc<Replicas>,
}

/// The open upstreams of a session, and their work.
#[derive(Debug, Default)]
struct State {
    upstreams: HashMap<u64, Upstream>,
    /// The number of the upstream that replaces all others.
    current: u64,
    /// The number of the newest upstream.
    newest: u64,
    /// True once the app has received daprd's confirmation.
    is_confirmed: bool,
    ledger: Ledger,
}

impl Session {
    /// Starts to serve a request, and returns its response. Dropping the response closes the session.
    pub(super) fn start(
        kind: Kind,
        parts: &Parts,
        body: &ReplayBody,
        pool: &Pool,
        replicas: &Arc<Replicas>,
    ) -> (Weak<Self>, Response<Body>) {
        let (to_app, mut frames) = mpsc::channel(1);
        let mut head = parts.clone();
        head.headers.insert(RESUMED, HeaderValue::from_static(""));
        head.headers.remove("grpc-accept-encoding");
        let session = Arc::new(Self {
            kind,
            head,
            // Behind a mesh, only the stream's connection leads a worker's results to its replica.
            pool: if kind == Kind::Worker {
                pool.with_lasting_http2()
            } else {
                pool.clone()
            },
            to_app,
            state: watch::Sender::default(),
            subscriber: Subscriber::default(),
            replicas: replicas.clone(),
        });
        let weak = Arc::downgrade(&session);
        let requests = Messages::new(Body::new(body.clone()));
        #[expect(clippy::disallowed_methods, reason = "the task ends with its response")]
        tokio::spawn(async move {
            let trailers = tokio::select! {
                trailers = session.serve(requests) => trailers,
                () = session.subscriber.canceled.cancelled() => grpc_success(),
                () = session.to_app.closed() => return,
            };
            session.to_app.send(Frame::trailers(trailers)).await.ok();
        });
        let frames = stream::poll_fn(move |context| {
            let polled = frames.poll_recv(context);
            polled.map(|frame| frame.map(Ok::<_, !>))
        });
        (weak, response::grpc(Body::new(StreamBody::new(frames))))
    }

    /// Returns the trailers for the app.
    async fn serve(self: &Arc<Self>, mut requests: Messages) -> HeaderMap {
        let Some(request) = requests.next().await else {
            return Rejection::Invalid.grpc_status("the stream has no initial request");
        };
        let mut upstreams = JoinSet::new();
        tokio::select! {
            biased;
            trailers = self.follow(&request, &mut upstreams) => return trailers,
            () = self.pass_results(requests), if self.kind.is_bidirectional() => {}
        }
        // The app has closed its half. daprd reads the last results, and then closes its own.
        self.state.send_modify(|state| state.upstreams.clear());
        let outcomes = timeout(CALL_TIMEOUT, upstreams.join_all()).await;
        let outcomes = outcomes.into_iter().flatten();
        let newest = outcomes.max_by_key(|outcome| outcome.upstream);
        let trailers = newest.map(|outcome| outcome.trailers);
        let trailers = trailers.filter(|trailers| trailers.contains_key(GRPC_STATUS));
        trailers.unwrap_or_else(grpc_success)
    }

    /// Keeps an upstream open on a replica that the relay has not left, until daprd refuses it.
    async fn follow(
        self: &Arc<Self>,
        request: &Bytes,
        upstreams: &mut JoinSet<Outcome>,
    ) -> HeaderMap {
        let mut attempts = Attempts::default();
        loop {
            let Some(replica) = self.replicas.current(Instant::now() + INSTANCE_WAIT).await else {
                if self.state.borrow().newest > 0 {
                    // Some SDKs would stop for good, so only the app ends this wait.
                    continue;
                }
                let message = format!("the relay failed to connect to {}", self.replicas.service());
                return Rejection::Unavailable.grpc_status(&message);
            };
            let number = self.move_to(&replica, request, upstreams);
            let Some(outcome) = outcome(number, &replica, upstreams).await else {
                attempts.left();
                continue;
            };
            let ending = self.kind.ending(&outcome.trailers, outcome.was_served);
            let now = Instant::now().into_std();
            match attempts.ended(ending, outcome.was_served, now) {
                Some(delay) => sleep(delay).await,
                None => return outcome.trailers,
            }
        }
    }

    /// Makes an upstream on `replica` the current one, and returns its number.
    ///
    /// A replica that has recovered keeps its upstream. When an actor stream closes, daprd unregisters
    /// its actor types, even if another stream has them too.
    fn move_to(
        self: &Arc<Self>,
        replica: &Arc<Replica>,
        request: &Bytes,
        upstreams: &mut JoinSet<Outcome>,
    ) -> u64 {
        self.change(|state| {
            let mut open = state.upstreams.iter_mut();
            if let Some((number, upstream)) =
                open.find(|(_, upstream)| upstream.replica.address == replica.address)
            {
                upstream.replica = replica.clone();
                state.current = *number;
            } else {
                state.newest += 1;
                state.current = state.newest;
                let (upstream, run) = self.open(state.current, replica, request);
                state.upstreams.insert(state.current, upstream);
                upstreams.spawn(run);
            }
            state.current
        })
    }

    /// Sends each message of the app to the upstream that awaits it, until the app closes its half.
    async fn pass_results(&self, mut requests: Messages) {
        while let Some(message) = requests.next().await {
            let (key, message) = self.kind.result(message);
            self.change(|state| {
                let recipient = match key {
                    Some(key) => state.ledger.finish(&key),
                    // daprd explains what is wrong with the message.
                    None => Some(Recipient::Upstream(state.current)),
                };
                if let Some(upstream) = recipient.and_then(|recipient| state.open(recipient)) {
                    upstream.results.send(framed(&message)).ok();
                }
            });
        }
    }

    /// Records a worker's result, unless the work is unknown. Returns the replica that awaits the result,
    /// if any, and the connections to it.
    pub(super) fn finish(&self, key: &Key) -> Option<(Option<Arc<Replica>>, Pool)> {
        self.change(|state| {
            let recipient = state.ledger.finish(key)?;
            let replica = state.open(recipient).map(|open| open.replica.clone());
            Some((replica, self.pool.clone()))
        })
    }

    /// Changes the state, and wakes the upstreams that wait for a change.
    fn change<T: Default>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut result = T::default();
        self.state.send_modify(|state| result = change(state));
        result
    }
}

impl State {
    fn open(&self, recipient: Recipient) -> Option<&Upstream> {
        match recipient {
            Recipient::Upstream(number) => self.upstreams.get(&number),
            Recipient::Closed => None,
        }
    }
}

/// Waits until the upstream with this number closes, or returns `None` when the relay leaves `replica`.
async fn outcome(
    number: u64,
    replica: &Replica,
    upstreams: &mut JoinSet<Outcome>,
) -> Option<Outcome> {
    loop {
        tokio::select! {
            biased;
            () = replica.left() => return None,
            Some(Ok(outcome)) = upstreams.join_next() => if outcome.upstream == number {
                return Some(outcome);
            },
        }
    }
}
