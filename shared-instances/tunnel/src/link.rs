//! Carries HTTP/2 and the state of both ends over an open WebSocket.

use std::{collections::BTreeSet, io, time::Duration};

use bytes::BytesMut;
use futures::{
    SinkExt, StreamExt,
    stream::{SplitSink, SplitStream},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf},
    sync::watch,
    time::{MissedTickBehavior, interval, timeout},
};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        self, Message,
        protocol::{Role, WebSocketConfig},
    },
};

/// Interval at which each end sends a ping. The pings also keep NAT mappings and Gateways from
/// closing an idle tunnel.
const PING_INTERVAL: Duration = Duration::from_secs(5);
/// Time without any message after which the other end counts as gone.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum size of the HTTP/2 data in one message, in bytes.
const CHUNK_BYTES: usize = 32 << 10;
/// Maximum size of any message, in bytes.
const MAX_MESSAGE_BYTES: usize = 256 << 10;

/// A bidirectional byte stream.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

type Socket = WebSocketStream<Box<dyn Stream>>;

/// An open tunnel.
pub struct Link(pub(crate) Socket);

/// The state that a client reports to the proxy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct ClientState {
    /// True if the local process accepts connections. The client receives calls only in this state.
    pub ready: bool,
}

/// The state that the proxy reports to a client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct InstanceState {
    /// The ready pods of the shared instance. Each pod's daprd calls the app, so the client needs a
    /// tunnel to each of them.
    pub pods: BTreeSet<String>,
}

/// The reason why a tunnel closed.
#[derive(Debug, thiserror::Error)]
pub enum LinkError {
    /// One of the ends closed the tunnel.
    #[error("the tunnel was closed")]
    Closed,
    /// The other end stopped responding.
    #[error("the other end did not respond for {} seconds", SILENCE_TIMEOUT.as_secs())]
    Silent,
    /// The connection failed, or the other end violated the WebSocket protocol.
    #[error("the connection failed")]
    WebSocket(#[from] tungstenite::Error),
    /// The other end sent an invalid state.
    #[error("the other end sent an invalid message")]
    State(#[from] serde_json::Error),
}

pub(crate) fn config() -> WebSocketConfig {
    WebSocketConfig::default()
        .read_buffer_size(CHUNK_BYTES)
        .write_buffer_size(0)
        // Bounds the pongs for a peer that sends pings but does not read.
        .max_write_buffer_size(2 * MAX_MESSAGE_BYTES)
        .max_message_size(Some(MAX_MESSAGE_BYTES))
        .max_frame_size(Some(MAX_MESSAGE_BYTES))
}

// === impl Link ===

impl Link {
    /// Returns the proxy's end of a tunnel, given a connection that has been upgraded.
    pub async fn accepted(connection: Box<dyn Stream>) -> Self {
        Self(WebSocketStream::from_raw_socket(connection, Role::Server, Some(config())).await)
    }

    /// Returns the byte stream for HTTP/2, and a future that runs the tunnel until it closes.
    ///
    /// The future sends each value of `own` to the other end, and stores the other end's values in
    /// `other`.
    pub fn start<Own, Other>(
        self,
        own: watch::Receiver<Own>,
        other: watch::Sender<Other>,
    ) -> (DuplexStream, impl Future<Output = LinkError>)
    where
        Own: Serialize,
        Other: DeserializeOwned + PartialEq,
    {
        let (outer, inner) = tokio::io::duplex(2 * CHUNK_BYTES);
        let (sink, messages) = self.0.split();
        let (reader, writer) = tokio::io::split(inner);
        let running = async move {
            let Err(error) = tokio::select! {
                sent = send(sink, reader, own) => sent,
                received = receive(messages, writer, other) => received,
            };
            error
        };
        (outer, running)
    }
}

// === impl LinkError ===

/// The in-memory stream fails only if its other half was dropped.
impl From<io::Error> for LinkError {
    fn from(_: io::Error) -> Self {
        Self::Closed
    }
}

async fn send<Own: Serialize>(
    mut sink: SplitSink<Socket, Message>,
    mut reader: ReadHalf<DuplexStream>,
    mut own: watch::Receiver<Own>,
) -> Result<!, LinkError> {
    let mut pings = interval(PING_INTERVAL);
    let mut buffer = BytesMut::new();
    pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
    own.mark_changed();
    loop {
        buffer.reserve(CHUNK_BYTES / 2);
        let mut chunk = (&mut reader).take(CHUNK_BYTES as u64);
        let message = tokio::select! {
            read = chunk.read_buf(&mut buffer) => match read? {
                0 => return Err(LinkError::Closed),
                _ => Message::binary(buffer.split().freeze()),
            },
            Ok(()) = own.changed() => Message::text(serde_json::to_string(&*own.borrow())?),
            _ = pings.tick() => Message::Ping(bytes::Bytes::new()),
        };
        let sent = timeout(4 * SILENCE_TIMEOUT, sink.send(message)).await;
        sent.map_err(|_| LinkError::Silent)??;
    }
}

async fn receive<Other: DeserializeOwned + PartialEq>(
    mut messages: SplitStream<Socket>,
    mut writer: WriteHalf<DuplexStream>,
    other: watch::Sender<Other>,
) -> Result<!, LinkError> {
    loop {
        let message = timeout(SILENCE_TIMEOUT, messages.next()).await;
        match message.map_err(|_| LinkError::Silent)?.transpose()? {
            None | Some(Message::Close(_)) => return Err(LinkError::Closed),
            Some(Message::Binary(data)) => {
                let written = timeout(SILENCE_TIMEOUT, writer.write_all(&data)).await;
                written.map_err(|_| LinkError::Silent)??;
            }
            Some(Message::Text(text)) => {
                let state: Other = serde_json::from_str(&text)?;
                if *other.borrow() != state {
                    other.send_replace(state);
                }
            }
            Some(Message::Ping(_) | Message::Pong(_) | Message::Frame(_)) => {}
        }
        // Buffered messages are ready at once, so a flood would otherwise starve other tasks.
        tokio::task::consume_budget().await;
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    async fn pair() -> (Link, Link) {
        let (client, proxy) = tokio::io::duplex(1024);
        let client: Box<dyn Stream> = Box::new(client);
        let client = WebSocketStream::from_raw_socket(client, Role::Client, Some(config())).await;
        (Link(client), Link::accepted(Box::new(proxy)).await)
    }

    fn start(link: Link) -> (DuplexStream, impl Future<Output = LinkError>) {
        let own = watch::channel(1).1;
        let other = watch::Sender::new(0);
        link.start(own, other)
    }

    #[tokio::test(start_paused = true)]
    async fn delivers_at_once_after_a_day_without_traffic() {
        let (client, proxy) = pair().await;
        let (mut client, one) = start(client);
        let (mut proxy, other) = start(proxy);
        let exchange = async {
            sleep(Duration::from_hours(24)).await;
            let sent = Instant::now();
            proxy.write_u8(7).await.unwrap();
            (client.read_u8().await.unwrap(), sent.elapsed())
        };
        tokio::select! {
            error = one => panic!("{error}"),
            error = other => panic!("{error}"),
            received = exchange => assert_eq!(received, (7, Duration::ZERO)),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn closes_when_the_other_end_is_frozen() {
        let (_frozen, proxy) = pair().await;
        let started = Instant::now();
        let (_stream, running) = start(proxy);
        assert!(matches!(running.await, LinkError::Silent));
        assert_eq!(started.elapsed(), SILENCE_TIMEOUT);
    }
}
