//! The gRPC service `dapr.proto.placement.v1.Placement`.

use std::{
    sync::Arc,
    task::{Context, Poll},
};

use futures::future::BoxFuture;
use http::{HeaderMap, Request, Response};
use tonic::{
    Status, Streaming,
    body::Body,
    codec::{BufferSettings, Codec},
};
use tonic_prost::ProstCodec;
use tower::Service;
use trilby_identity_core::Workload;
use trilby_net::Peer;
use trilby_placement_core::{Client, MESSAGE_LIMIT};
use trilby_proto::placement::v1;

use crate::{send_queue::SendQueue, session::Sessions, stream_body::StreamBody};

const REPORT_DAPR_STATUS: &str = "/dapr.proto.placement.v1.Placement/ReportDaprStatus";

/// The initial size of a stream's read buffer, in bytes. Most sidecar messages are short. With
/// tonic's default size, these buffers would account for most of the process's memory.
const READ_BUFFER_BYTES: usize = 256;

/// The placement gRPC service, as a tower service for tonic.
#[derive(Clone, Debug)]
pub struct Rpc {
    sessions: Sessions,
    tls: bool,
}

// === impl Rpc ===

impl Rpc {
    /// Creates the service. With `tls`, clients are identified by their certificates. Otherwise the
    /// identity in their messages is trusted.
    pub fn new(sessions: Sessions, tls: bool) -> Self {
        Self { sessions, tls }
    }

    fn open(&self, request: Request<Body>) -> StreamBody {
        let peer = request.extensions().get::<Peer>().cloned();
        let client = self.client(peer.as_ref());
        let gzip = accepts_gzip(request.headers());
        let buffers = BufferSettings::new(READ_BUFFER_BYTES, READ_BUFFER_BYTES);
        let decoder = <ProstCodec<v1::PlacementOrder, v1::Host> as Codec>::Decoder::new(buffers);
        let limit = Some(MESSAGE_LIMIT);
        let inbound = Streaming::new_request(decoder, request.into_body(), None, limit);
        let queue = Arc::new(SendQueue::new(gzip));
        let session = self
            .sessions
            .clone()
            .serve(client, peer, inbound, Arc::clone(&queue));
        let lease = self.sessions.namespaces.config().lease.clone();
        StreamBody::new(Box::pin(session), queue, lease)
    }

    fn client(&self, peer: Option<&Peer>) -> Client {
        if !self.tls {
            return Client::Plain;
        }
        let id = peer.and_then(Peer::spiffe_id);
        let workload = id.and_then(|id| Workload::try_from(id).ok());
        workload.map_or(Client::Unidentified, Client::Workload)
    }
}

/// Returns true if the client accepts gzip. Sidecars accept gzip, because their binary includes
/// grpc-go's compressor.
fn accepts_gzip(headers: &HeaderMap) -> bool {
    let encodings = headers.get_all("grpc-accept-encoding");
    let mut encodings = encodings.iter().filter_map(|value| value.to_str().ok());
    encodings.any(|list| list.split(',').any(|encoding| encoding.trim() == "gzip"))
}

impl Service<Request<Body>> for Rpc {
    type Response = Response<Body>;
    type Error = !;
    type Future = BoxFuture<'static, Result<Self::Response, !>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), !>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        if request.uri().path() != REPORT_DAPR_STATUS {
            let status = Status::unimplemented(format!("unknown method {}", request.uri().path()));
            return Box::pin(std::future::ready(Ok(status.into_http())));
        }
        let body = self.open(request);
        Box::pin(async move { Ok(body.respond().await) })
    }
}
