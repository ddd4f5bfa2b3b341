//! Delays the calls of a client that takes more than its share of daprd.
//!
//! [`trilby_proxy_core::fairness`] makes the decisions. This module keeps each client's delayed calls in
//! the order of their arrival.

use std::{
    net::IpAddr,
    pin::{Pin, pin},
    sync::Arc,
    time::{Duration, Instant},
};

use futures::future::{Either, join, select};
use http::{Method, Version, request::Parts};
use http_body_util::BodyExt;
use hyper::body::Body as _;
use parking_lot::Mutex;
use tokio::time::{Instant as Deadline, sleep, timeout, timeout_at};
use trilby_net::Quota;
use trilby_proxy_core::fairness::{self, Estimate, Estimates, Kind, Pace, SMALL_BYTES, Step};

use super::{
    Settings,
    budget::{Budget, Reservation},
    sizes::{self, Meter},
    unread::Unread,
};
use crate::{
    body::{Body, GuardedBody, ReplayBody},
    headers,
    metrics::Metrics,
    replicas::{Replicas, Sent},
    upstream::{SendError, WINDOW_BYTES, own_request},
};

/// Maximum time for which a call is delayed.
const MAX_DELAY: Duration = Duration::from_secs(30);
/// Minimum time until a request whose body is discarded gets its response.
const REFUSAL_PAUSE: Duration = Duration::from_secs(1);
/// Timeout for the health check that measures daprd's congestion.
const CHECK_TIMEOUT: Duration = Duration::from_millis(100);
/// Budget for the data of delayed calls, in bytes. One client can have 256 large calls delayed.
const DELAYED_BYTES: u64 = 512 * WINDOW_BYTES as u64;

/// Each client's share of this replica's daprd.
#[derive(Debug)]
pub(super) struct FairShare {
    estimates: Arc<Mutex<Estimates>>,
    pace: Mutex<Pace>,
    pace_queues: Quota<IpAddr>,
    /// daprd's memory for the calls to stores and brokers.
    stores: Arc<Budget>,
    /// daprd's memory for the calls that can wait for an app.
    apps: Arc<Budget>,
    /// daprd's memory for the requests of such calls, which it keeps until the app responds.
    waiting: Arc<Budget>,
    /// The proxy's memory for the delayed calls.
    delayed: Arc<Budget>,
    /// The proxy's memory for the responses that clients do not read.
    unread: Arc<Budget>,
    replicas: Arc<Replicas>,
    metrics: Metrics,
}

/// The reason why a call was refused before daprd received it.
#[derive(Clone, Copy, Debug)]
pub(super) enum Overload {
    TooMuchData,
    TooLate,
}

/// The predicted load of a call.
#[derive(Clone, Copy)]
struct Load {
    client: IpAddr,
    kind: Kind,
    request_bytes: u64,
    unannounced: Estimate,
}

/// Reads the body of a refused HTTP/1.1 request. Otherwise its connection would be reset, and the client
/// could miss the response. The pause slows down a client that repeats the call at once.
pub(super) async fn discard(version: Version, mut body: ReplayBody) {
    if version == Version::HTTP_2 || body.is_end_stream() {
        return;
    }
    let reading = async { while let Some(Ok(_)) = body.frame().await {} };
    let _ = join(timeout(MAX_DELAY, reading), sleep(REFUSAL_PAUSE)).await;
}

impl Overload {
    pub(super) const fn message(self) -> &'static str {
        match self {
            Self::TooMuchData => {
                "this pod has too many large calls waiting for its share of the shared instance; \
                 make fewer calls at once, or raise dapr.io/sidecar-memory-limit"
            }
            Self::TooLate => {
                "the call has waited too long for this pod's share of the shared instance; make \
                 fewer calls at once, and read their responses"
            }
        }
    }
}

impl FairShare {
    pub(super) fn new(settings: &Settings, replicas: Arc<Replicas>, metrics: Metrics) -> Self {
        let budget = fairness::budget(settings.daprd_memory_limit);
        Self {
            estimates: Arc::default(),
            pace: Mutex::new(Pace::new(Instant::now())),
            pace_queues: Quota::new(1),
            stores: Budget::new(budget),
            apps: Budget::new(budget),
            waiting: Budget::new(fairness::waiting_budget(settings.daprd_memory_limit)),
            delayed: Budget::new(DELAYED_BYTES),
            unread: Budget::new(fairness::unread_budget(settings.proxy_memory_limit)),
            replicas,
            metrics,
        }
    }

    /// Sends a call of `client` with `send`, as soon as the client's share has room for it.
    pub(super) async fn send<F: Future<Output = Sent>>(
        &self,
        client: IpAddr,
        parts: Parts,
        mut body: ReplayBody,
        send: impl FnOnce(Parts, ReplayBody) -> F,
    ) -> Result<Sent, Overload> {
        let is_grpc = headers::is_grpc(&parts.headers);
        let path = parts.uri.path();
        let Some(kind) = Kind::of(parts.method.as_str(), path, &parts.headers, is_grpc) else {
            return Ok(send(parts, body).await);
        };
        let request_bytes = match sizes::of_request(&body, kind, is_grpc).await {
            Ok(bytes) => bytes,
            Err(error) => return Ok(Err(SendError::Broken(error.into()))),
        };
        let load = Load {
            client,
            kind,
            request_bytes: request_bytes.unwrap_or_default(),
            unannounced: self.estimates.lock().get(client, kind, Instant::now()),
        };
        let kept_bytes = request_bytes.unwrap_or(load.unannounced.likely);
        let deadline = Deadline::now() + MAX_DELAY;
        let admitted = async {
            let kept = self.keep(load, kept_bytes, deadline).await?;
            Ok((kept, self.admit(load, deadline).await?))
        };
        let (_kept, mut reservation) = match admitted.await {
            Ok(reservations) => reservations,
            Err(overload) => {
                Box::pin(discard(parts.version, body)).await;
                return Err(overload);
            }
        };
        // A call that fails without a response must not count as a small one.
        let new_meter = || Meter::new(self.estimates.clone(), client, kind);
        let meter = request_bytes.is_none().then(new_meter);
        if let Some(meter) = &meter {
            body = ReplayBody::new(meter.request(body));
        }
        let mut sending = pin!(send(parts, body));
        let response = match reservation
            .as_ref()
            .and_then(|_| kind.reservation_time(self.updated(load).is_guess()))
        {
            None => sending.await,
            Some(time) => match select(&mut sending, Box::pin(sleep(time))).await {
                Either::Left((response, _)) => response,
                Either::Right(((), sending)) => {
                    reservation = None;
                    sending.await
                }
            },
        };
        // An app can stream its response for any length of time.
        let reservation = reservation.filter(|_| kind != Kind::Duplex);
        let metered = |body: Body| {
            let body = Unread::new(body, self.unread.clone(), client);
            let body = meter.unwrap_or_else(new_meter).response(body);
            GuardedBody::boxed(body, reservation)
        };
        Ok(response.map(|response| response.map(metered)))
    }

    /// Reserves the memory in which daprd keeps a request of this size while it waits for an app.
    async fn keep(
        &self,
        load: Load,
        bytes: u64,
        deadline: Deadline,
    ) -> Result<Option<Reservation>, Overload> {
        if !load.kind.waits_for_app() || bytes <= SMALL_BYTES {
            return Ok(None);
        }
        if let Some(reservation) = self.waiting.try_reserve(load.client, bytes) {
            return Ok(Some(reservation));
        }
        let reserving = Box::pin(self.waiting.reserve(load.client, || bytes));
        self.delay(load, deadline, reserving).await.map(Some)
    }

    async fn admit(&self, load: Load, deadline: Deadline) -> Result<Option<Reservation>, Overload> {
        let is_paced = self.pace_queues.is_used_by(&load.client) || self.step(load) != Step::Start;
        if !is_paced {
            if load.is_small() {
                return Ok(None);
            }
            if let Some(reservation) = self.reserve_now(load) {
                return Ok(Some(reservation));
            }
        }
        self.delay(load, deadline, Box::pin(self.wait(load, is_paced)))
            .await
    }

    /// Holds a call until `waiting` completes. That future is boxed, so that it does not enlarge the
    /// future of every call.
    async fn delay<T>(
        &self,
        load: Load,
        deadline: Deadline,
        waiting: Pin<Box<impl Future<Output = T>>>,
    ) -> Result<T, Overload> {
        let held = load.request_bytes.min(WINDOW_BYTES.into());
        let held = self.delayed.try_reserve(load.client, held);
        let _held = held.ok_or(Overload::TooMuchData)?;
        self.metrics.delayed.inc();
        let waited = timeout_at(deadline, waiting).await;
        waited.map_err(|_| Overload::TooLate)
    }

    async fn wait(&self, mut load: Load, is_paced: bool) -> Option<Reservation> {
        if is_paced {
            let _first = self.pace_queues.take(load.client).await;
            loop {
                match self.step(self.updated(load)) {
                    Step::Start => break,
                    Step::Check => self.check_daprd().await,
                    Step::Wait(delay) => sleep(delay).await,
                }
            }
            load = self.updated(load);
            if load.is_small() {
                return None;
            }
            if let Some(reservation) = self.reserve_now(load) {
                return Some(reservation);
            }
        }
        let bytes = || self.updated(load).cautious_bytes();
        Some(self.budget(load).reserve(load.client, bytes).await)
    }

    fn step(&self, load: Load) -> Step {
        let bytes = load.likely_bytes();
        self.pace.lock().step(load.client, bytes, Instant::now())
    }

    /// The only read of a client never waits for other clients because of a guess.
    fn reserve_now(&self, load: Load) -> Option<Reservation> {
        let budget = self.budget(load);
        let bytes = load.cautious_bytes();
        let reservation = budget.try_reserve(load.client, bytes);
        reservation.or_else(|| {
            load.is_guess()
                .then(|| budget.reserve_first(load.client, bytes))?
        })
    }

    const fn budget(&self, load: Load) -> &Arc<Budget> {
        if load.kind.waits_for_app() {
            &self.apps
        } else {
            &self.stores
        }
    }

    /// Returns `load` with the knowledge of the responses that have arrived meanwhile.
    fn updated(&self, load: Load) -> Load {
        let estimates = self.estimates.lock();
        Load {
            unannounced: estimates.get(load.client, load.kind, Instant::now()),
            ..load
        }
    }

    async fn check_daprd(&self) {
        let request = own_request(Method::GET, "/v1.0/healthz/outbound");
        let to = self.replicas.settings().daprd_public.into();
        let started = Instant::now();
        let check = self.replicas.upstream();
        // Only the latency matters. The call itself reports a daprd that is down.
        let _ = timeout(CHECK_TIMEOUT, check.send(to, request, ReplayBody::empty())).await;
        self.pace.lock().checked(started.elapsed(), Instant::now());
    }
}

impl Load {
    const fn likely_bytes(self) -> u64 {
        self.request_bytes.saturating_add(self.unannounced.likely)
    }

    const fn cautious_bytes(self) -> u64 {
        self.request_bytes.saturating_add(self.unannounced.cautious)
    }

    /// Returns true if nothing shows that the call is large.
    const fn is_guess(self) -> bool {
        self.likely_bytes() <= SMALL_BYTES
    }

    const fn is_small(self) -> bool {
        self.cautious_bytes() <= SMALL_BYTES
    }
}
