//! Finds the size of a request in advance, and measures the data that a call does not announce.

use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Instant,
};

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::Body as HttpBody;
use parking_lot::Mutex;
use trilby_proxy_core::fairness::{Estimates, Kind};

use crate::body::{Body, ReplayBody};

/// The part of a request of unknown length that is read to find its end, in bytes.
const READ_AHEAD_BYTES: usize = 64 << 10;
/// The size that is assumed for a longer request, in bytes. It is half of daprd's default limit.
const LONG_REQUEST_BYTES: u64 = 2 << 20;

/// Counts the unannounced data of one call, and records it when the call has completed.
pub(super) struct Meter {
    estimates: Arc<Mutex<Estimates>>,
    client: IpAddr,
    kind: Kind,
    bytes: AtomicU64,
}

/// Returns the size of a request, or `None` for a stream of unknown length.
pub(super) async fn of_request(
    body: &ReplayBody,
    kind: Kind,
    is_grpc: bool,
) -> Result<Option<u64>, axum::Error> {
    let announced = body.size_hint().exact();
    if announced.is_some() || kind == Kind::Duplex {
        return Ok(announced);
    }
    if is_grpc {
        // A message starts with a flag and its length (gRPC over HTTP2, Length-Prefixed-Message).
        let mut prefix = [0; 5];
        body.read_ahead(prefix.len()).await?;
        body.peek(&mut prefix);
        let [_, length @ ..] = prefix;
        return Ok(Some(u32::from_be_bytes(length).into()));
    }
    let read = body.read_ahead(READ_AHEAD_BYTES).await?;
    let is_whole = read < READ_AHEAD_BYTES;
    Ok(Some(if is_whole {
        read as u64
    } else {
        LONG_REQUEST_BYTES
    }))
}

impl Meter {
    pub(super) fn new(estimates: Arc<Mutex<Estimates>>, client: IpAddr, kind: Kind) -> Arc<Self> {
        Arc::new(Self {
            estimates,
            client,
            kind,
            bytes: AtomicU64::new(0),
        })
    }

    pub(super) fn request(self: &Arc<Self>, body: ReplayBody) -> Body {
        Body::new(self.clone().response(body))
    }

    pub(super) fn response(
        self: Arc<Self>,
        body: impl HttpBody<Data = Bytes, Error = axum::Error> + Unpin,
    ) -> impl HttpBody<Data = Bytes, Error = axum::Error> + Unpin {
        body.inspect_frame(move |frame| {
            let bytes = frame.data_ref().map_or(0, Bytes::len);
            self.bytes.fetch_add(bytes as u64, Relaxed);
        })
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        let bytes = *self.bytes.get_mut();
        let mut estimates = self.estimates.lock();
        estimates.record(self.client, self.kind, bytes, Instant::now());
    }
}
