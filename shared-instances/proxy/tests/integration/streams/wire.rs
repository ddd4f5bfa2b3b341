//! Both ends of a gRPC call, driven message by message.

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt, StreamBody, combinators::BoxBody};
use hyper::body::{Frame, Incoming};
use hyper_util::rt::TokioIo;
use tokio::{
    net::TcpStream,
    sync::mpsc::{UnboundedSender, unbounded_channel},
    time::timeout,
};
use tokio_stream::wrappers::UnboundedReceiverStream;
use trilby_net::http2::Windows;
use trilby_proxy_core::resume::framing::{Splitter, framed};

use crate::{backend::Reply, setup::DEADLINE};

pub(super) const TOPIC: &str = "/dapr.proto.runtime.v1.Dapr/SubscribeTopicEventsAlpha1";
/// How long a test waits for something that must not happen.
pub(super) const QUIET: Duration = Duration::from_millis(300);

type Frames = UnboundedSender<Result<Frame<Bytes>, hyper::Error>>;

/// One end of a call.
pub(super) struct End {
    pub(super) path: String,
    outgoing: Option<Frames>,
    incoming: Incoming,
    splitter: Splitter,
    /// The head of the response, and its trailers once they have arrived.
    metadata: HeaderMap,
}

/// Encodes a short field that holds a string or a message.
pub(super) fn field(number: u8, content: impl AsRef<[u8]>) -> Vec<u8> {
    let content = content.as_ref();
    let length = i8::try_from(content.len()).unwrap().cast_unsigned();
    [&[number << 3 | 2, length], content].concat()
}

/// Encodes a message whose only field starts with an ID.
pub(super) fn with_id(number: u8, id: &str) -> Vec<u8> {
    field(number, field(1, id))
}

fn body() -> (Frames, BoxBody<Bytes, hyper::Error>) {
    let (sender, frames) = unbounded_channel();
    let frames = UnboundedReceiverStream::new(frames);
    (sender, StreamBody::new(frames).boxed())
}

impl End {
    /// Starts a call with its first message, and waits for the head of the response.
    pub(super) async fn call(to: SocketAddr, path: &str, message: &[u8]) -> Self {
        let connection = TokioIo::new(TcpStream::connect(to).await.unwrap());
        let handshake = Windows::CLIENT.client_connection().handshake(connection);
        let (mut client, connection) = handshake.await.unwrap();
        tokio::spawn(connection);
        let (outgoing, body) = body();
        outgoing.send(Ok(Frame::data(framed(message)))).unwrap();
        let outgoing = path.ends_with("EventsAlpha1").then_some(outgoing);
        let request = Request::post(format!("http://dapr{path}"));
        let request = request.header("content-type", "application/grpc");
        let response = timeout(DEADLINE, client.send_request(request.body(body).unwrap()));
        let (head, incoming) = response.await.unwrap().unwrap().into_parts();
        Self {
            path: path.to_owned(),
            outgoing,
            incoming,
            splitter: Splitter::default(),
            metadata: head.headers,
        }
    }

    /// Returns the server's end of a call, and the response for the client.
    pub(super) fn accept(request: Request<Incoming>) -> (Self, Reply) {
        let (outgoing, body) = body();
        let end = Self {
            path: request.uri().path().to_owned(),
            outgoing: Some(outgoing),
            incoming: request.into_body(),
            splitter: Splitter::default(),
            metadata: HeaderMap::new(),
        };
        let response = Response::builder().header("content-type", "application/grpc");
        (end, response.body(body).unwrap())
    }

    pub(super) fn send(&self, message: &[u8]) {
        self.send_frame(Frame::data(framed(message)));
    }

    pub(super) fn send_frame(&self, frame: Frame<Bytes>) {
        self.outgoing.as_ref().unwrap().send(Ok(frame)).unwrap();
    }

    /// Ends the response with a status.
    pub(super) fn finish(self, code: u8, message: &str) {
        let trailers = [
            ("grpc-status", &*code.to_string()),
            ("grpc-message", message),
        ]
        .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
        self.send_frame(Frame::trailers(HeaderMap::from_iter(trailers)));
    }

    pub(super) fn close_half(&mut self) {
        self.outgoing = None;
    }

    /// Waits until the client has canceled the call.
    pub(super) async fn canceled(&self) {
        let closed = self.outgoing.as_ref().unwrap().closed();
        timeout(DEADLINE, closed).await.unwrap();
    }

    /// Returns the next message, or `None` at the end of the body.
    pub(super) async fn next(&mut self) -> Option<Vec<u8>> {
        loop {
            if let Some(message) = self.splitter.pop() {
                return Some(message.into());
            }
            let frame = timeout(DEADLINE, self.incoming.frame()).await.unwrap();
            match frame?.unwrap().into_data() {
                Ok(data) => self.splitter.push(&data),
                Err(frame) => self.metadata.extend(frame.into_trailers().unwrap()),
            }
        }
    }

    pub(super) async fn is_quiet(&mut self) -> bool {
        timeout(QUIET, self.next()).await.is_err()
    }

    /// Returns the gRPC status, which must come next.
    pub(super) async fn status(&mut self) -> &str {
        assert_eq!(self.next().await, None);
        self.metadata["grpc-status"].to_str().unwrap()
    }
}
