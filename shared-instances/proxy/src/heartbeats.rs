//! Checks this replica's daprd, and sends the result to its relays as heartbeats.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use futures::{StreamExt, stream};
use http::{HeaderValue, Method, Response};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep, timeout},
};
use trilby_proxy_core::heartbeat::{ADDRESS, Heartbeat, INTERVAL, Status};

use crate::{
    body::{Body, ReplayBody},
    random,
    replicas::Replicas,
    server::ConnectionLifetime,
    upstream::{SendError, Upstream, own_request},
};

/// Interval between the checks of a daprd that is starting, so that its first calls do not wait.
const STARTING_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout for a check. A late response still counts, so that a slow daprd stays in use.
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);

/// The heartbeats of this replica.
#[derive(Debug)]
pub struct Heartbeats {
    replicas: Arc<Replicas>,
    /// The last result of a check, and its time.
    checked: watch::Sender<(Status, Instant)>,
    suspicion: Notify,
    lifetime: ConnectionLifetime,
}

impl Heartbeats {
    /// Creates the heartbeats of a replica whose daprd has not responded yet. They end when `lifetime`
    /// does.
    pub fn new(replicas: Arc<Replicas>, lifetime: ConnectionLifetime) -> Arc<Self> {
        Arc::new(Self {
            replicas,
            checked: watch::Sender::new((Status::Down, Instant::now())),
            suspicion: Notify::new(),
            lifetime,
        })
    }

    /// Checks daprd at the address of its public port, to which no middleware applies, and at that of its
    /// gRPC API. Never returns.
    pub async fn check(self: Arc<Self>, daprd: SocketAddr, grpc: SocketAddr) {
        let upstream = Upstream::for_daprd(CHECK_TIMEOUT);
        let request = own_request(Method::GET, "/v1.0/healthz/outbound");
        let draining = &self.lifetime.draining;
        loop {
            let sent = upstream.send(daprd.into(), request.clone(), ReplayBody::empty());
            let status = match timeout(CHECK_TIMEOUT, sent).await {
                Ok(Ok(response)) if !response.status().is_success() => Some(Status::Down),
                // A stopping daprd closes its gRPC port first, and serves HTTP until all streams have closed.
                Ok(Ok(_)) if !upstream.listens(grpc.into()).await => Some(Status::Down),
                Ok(Ok(_)) if draining.is_cancelled() => Some(Status::Draining),
                Ok(Ok(_)) => Some(Status::Up),
                Ok(Err(SendError::NotSent)) => Some(Status::Down),
                // One lost connection does not prove that daprd has exited.
                Ok(Err(SendError::Broken(_))) | Err(_) => None,
            };
            if let Some(status) = status {
                self.checked.send_replace((status, Instant::now()));
            }
            if matches!(status, None | Some(Status::Down)) {
                sleep(STARTING_INTERVAL).await;
                continue;
            }
            tokio::select! {
                () = sleep(INTERVAL) => {}
                () = self.suspicion.notified() => {}
                () = draining.cancelled(), if status == Some(Status::Up) => {}
            }
        }
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.lifetime.draining.is_cancelled()
    }

    /// Checks daprd at once, because a call has not reached it.
    pub(crate) fn check_now(&self) {
        self.suspicion.notify_one();
    }

    /// Returns the response that carries the heartbeats to one relay.
    pub(crate) fn response(&self) -> Response<Body> {
        let mut checked = self.checked.subscribe();
        // An older result may be the last one before daprd froze.
        if checked.borrow().1.elapsed() <= INTERVAL {
            checked.mark_changed();
        }
        let statuses = stream::unfold(checked, async |mut checked| {
            checked.changed().await.ok()?;
            let (status, _) = *checked.borrow_and_update();
            Some((status, checked))
        });
        let replicas = self.replicas.clone();
        let offset = u16::try_from(random::number() >> 48).unwrap_or_default();
        let lines = statuses.map(move |status| {
            let heartbeat = Heartbeat::new(status, &replicas.ready_peers(), offset);
            Ok::<_, !>(format!("{heartbeat}\n"))
        });
        let stopping = self.lifetime.stopping.clone().cancelled_owned();
        let mut response = Response::new(Body::from_stream(lines.take_until(stopping)));
        let own = self.replicas.settings().own;
        let address = own.and_then(|own| HeaderValue::try_from(own.to_string()).ok());
        if let Some(address) = address {
            response.headers_mut().insert(ADDRESS, address);
        }
        response
    }
}
