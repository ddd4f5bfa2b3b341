//! Tests streams of small messages whose reader pauses, on each port and in both directions.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures::{StreamExt, stream};
use http::{Request, Response};
use http_body_util::{BodyExt, StreamBody, combinators::BoxBody};
use hyper::body::{Frame, Incoming};
use hyper_util::rt::TokioIo;
use rstest::rstest;
use tokio::{
    io::AsyncWriteExt,
    net::TcpStream,
    sync::mpsc::unbounded_channel,
    task::yield_now,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use trilby_model::shared::preface;
use trilby_net::http2::Windows;
use trilby_proxy::{forwarder::Protocol, hosted::Authorization, location::AppLocation};

use crate::{
    backend::Backend,
    hosted::{HTTP_APP, HostedProxy, grant},
    setup::{DEADLINE, forwarder_for, guarding, no_max_age, open_guard, port},
    tunnels,
};

const PATH: &str = "/dapr.proto.runtime.v1.Dapr/SubscribeTopicEventsAlpha1";
const MESSAGE: &[u8] = &[0; 40];
/// More than any path through the proxy may hold while its reader pauses, in bytes.
const MAX_UNREAD_BYTES: usize = 4 << 20;
/// The window of the test's own client. It is gRPC's default.
const CLIENT: Windows = Windows::streaming(64 << 10, 1);

#[derive(Clone, Copy, Debug)]
enum Port {
    Forwarder,
    Pods,
    Keys,
    Loopback,
    Tunnel,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Direction {
    Upload,
    Download,
}

/// Sends one frame for each message, as daprd does, until it is stopped.
#[derive(Clone, Default)]
struct Sender {
    sent: Arc<AtomicUsize>,
    stopped: CancellationToken,
}

impl Sender {
    fn body(&self) -> BoxBody<Bytes, hyper::Error> {
        let sent = self.sent.clone();
        let frames = stream::repeat(()).then(|()| yield_now()).map(move |()| {
            sent.fetch_add(MESSAGE.len(), Ordering::Relaxed);
            Ok(Frame::data(Bytes::from_static(MESSAGE)))
        });
        let frames = frames.take_until(self.stopped.clone().cancelled_owned());
        BodyExt::boxed(StreamBody::new(frames))
    }

    /// Waits until flow control has blocked the sender, and stops it. Returns the bytes that it sent.
    async fn stop_when_blocked(&self) -> usize {
        let mut before = 0;
        loop {
            sleep(Duration::from_millis(300)).await;
            let sent = self.sent.load(Ordering::Relaxed);
            assert!(sent < MAX_UNREAD_BYTES, "the sender was not blocked");
            if sent > 0 && sent == before {
                self.stopped.cancel();
                return sent;
            }
            before = sent;
        }
    }
}

/// Runs `test` with a connection that leads through `port` to `server`.
async fn through(port_kind: Port, server: &Backend, test: impl AsyncFnOnce(TcpStream)) {
    let connect = async |address| TcpStream::connect(address).await.unwrap();
    let forwarding = forwarder_for(&[]).await;
    match port_kind {
        Port::Forwarder => {
            let forwarding = forwarder_for(&[server.address]).await;
            test(connect(forwarding.address).await).await;
        }
        Port::Pods => {
            let address = guarding(open_guard(), server.address, no_max_age()).await;
            test(connect(address).await).await;
        }
        Port::Keys => {
            let proxy = HostedProxy::start("pod", server.address, HTTP_APP, &forwarding);
            proxy.set_keys([grant("key")]);
            test(connect(proxy.address).await).await;
        }
        Port::Loopback => {
            let proxy = HostedProxy::start("pod", server.address, HTTP_APP, &forwarding);
            let listener = port(1);
            let mut connection = connect(listener.address().unwrap()).await;
            let authorization = Authorization::PortForward;
            tokio::spawn(
                proxy
                    .hosted
                    .serve(listener, authorization, None, no_max_age()),
            );
            let preface = preface::of("key");
            connection.write_all(preface.as_bytes()).await.unwrap();
            test(connection).await;
        }
        Port::Tunnel => {
            let app = (AppLocation::Clients, Protocol::Grpc);
            let proxy = tunnels::proxy("pod", app, &forwarding).await;
            let client = tunnels::client(proxy.address, server.address, false);
            tunnels::while_connected(client, test(connect(forwarding.address).await)).await;
        }
    }
}

#[rstest]
#[tokio::test]
async fn paused_reader_blocks_the_sender_and_then_gets_every_message(
    #[values(Port::Forwarder, Port::Pods, Port::Keys, Port::Loopback, Port::Tunnel)] port: Port,
    #[values(Direction::Upload, Direction::Download)] direction: Direction,
) {
    let sender = Sender::default();
    let body = |sender: &Sender, is_used| {
        if is_used {
            sender.body()
        } else {
            BoxBody::default()
        }
    };
    let (uploads, mut received) = unbounded_channel::<Incoming>();
    let downloads = sender.clone();
    let server = Backend::start(move |request: Request<Incoming>| {
        uploads.send(request.into_body()).unwrap();
        // A response that ends would cancel the upload.
        let open = BodyExt::boxed(StreamBody::new(stream::pending()));
        let is_download = direction == Direction::Download;
        std::future::ready(Response::new(if is_download {
            downloads.body()
        } else {
            open
        }))
    });
    through(port, &server.await, async |connection| {
        let handshake = CLIENT
            .client_connection()
            .handshake(TokioIo::new(connection));
        let (mut client, connection) = handshake.await.unwrap();
        tokio::spawn(connection);
        let request = Request::post(format!("http://proxy{PATH}"))
            .header("content-type", "application/grpc")
            .header("dapr-api-token", "key")
            .body(body(&sender, direction == Direction::Upload));
        let response = client.send_request(request.unwrap()).await.unwrap();
        let (mut paused, _other) = match (received.recv().await.unwrap(), response.into_body()) {
            (upload, download) if direction == Direction::Upload => (upload, download),
            (upload, download) => (download, upload),
        };
        let sent = sender.stop_when_blocked().await;
        let read = timeout(3 * DEADLINE, (&mut paused).collect())
            .await
            .unwrap();
        assert_eq!(read.unwrap().to_bytes().len(), sent);
    })
    .await;
}
