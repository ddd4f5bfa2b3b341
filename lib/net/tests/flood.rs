//! What silent, slow and large clients can take from others: nothing.

#![allow(clippy::unwrap_used, reason = "a test may fail loudly")]

use std::{net::SocketAddr, sync::Arc, time::Duration};

use axum::{Router, body::Bytes, routing::any};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::Notify,
    task::JoinSet,
    time::Instant,
};
use trilby_net::{Listener, http};

const MOST_WAITING: usize = 8;
const LARGEST_BODY: usize = 100_000;

/// A server of its own; `/wait` answers when it is told to.
struct Server {
    address: SocketAddr,
    answers: Arc<Notify>,
    _task: JoinSet<()>,
}

// === impl Server ===

impl Server {
    fn start() -> Self {
        Self::on(Self::port())
    }

    fn port() -> Listener {
        Listener::bind(&["127.0.0.1:0".parse().unwrap()], MOST_WAITING).unwrap()
    }

    fn on(listener: Listener) -> Self {
        let (address, answers) = (listener.address().unwrap(), Arc::new(Notify::new()));
        let told = answers.clone();
        let router = Router::new()
            .route("/", any(async |body: Bytes| body.len().to_string()))
            .route("/wait", any(async move || told.notified().await));
        let mut task = JoinSet::new();
        task.spawn(http::serve(
            listener,
            router,
            LARGEST_BODY,
            std::future::pending(),
        ));
        Self {
            address,
            answers,
            _task: task,
        }
    }

    /// A connection on which this was sent.
    async fn send(&self, text: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        stream.write_all(text.as_bytes()).await.unwrap();
        stream
    }

    async fn silent(&self, count: usize) -> Vec<TcpStream> {
        let mut streams = Vec::new();
        for _ in 0..count {
            streams.push(self.send("").await);
        }
        streams
    }
}

/// All that comes until the server closes the connection.
async fn read(mut stream: TcpStream) -> String {
    let mut text = String::new();
    // A connection that is reset ends, too.
    let _ = stream.read_to_string(&mut text).await;
    text
}

const LAST: &str = "GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n";

#[tokio::test]
async fn the_next_client_is_served_beside_any_number_of_silent_ones() {
    let server = Server::start();
    let mut silent = server.silent(20 * MOST_WAITING).await;
    assert!(
        read(server.send(LAST).await)
            .await
            .starts_with("HTTP/1.1 200 ")
    );
    // The first of them made room.
    assert_eq!(read(silent.remove(0)).await, "");
}

#[tokio::test]
async fn a_call_under_way_makes_no_room_for_silent_clients() {
    let server = Server::start();
    let call = server.send(&LAST.replace("GET /", "GET /wait")).await;
    // The answer says that the server has read the request before.
    read(server.send(LAST).await).await;
    let _silent = server.silent(20 * MOST_WAITING).await;
    server.answers.notify_one();
    assert!(read(call).await.starts_with("HTTP/1.1 200 "));
}

#[tokio::test(start_paused = true)]
async fn a_client_has_half_a_minute_for_its_first_request() {
    let server = Server::start();
    let begun = Instant::now();
    assert_eq!(read(server.send("GET / HTTP/1.1\r\nhost:").await).await, "");
    assert_eq!(begun.elapsed().as_secs(), 30);
}

#[tokio::test(start_paused = true)]
async fn a_connection_is_kept_between_requests_for_minutes() {
    let server = Server::start();
    let begun = Instant::now();
    let idle = server.send("GET / HTTP/1.1\r\nhost: a\r\n\r\n").await;
    assert!(read(idle).await.ends_with("\r\n\r\n0"));
    assert!(
        begun.elapsed() >= Duration::from_mins(5),
        "{:?}",
        begun.elapsed()
    );
}

#[tokio::test(start_paused = true)]
async fn a_port_may_have_other_times() {
    let (first_call, idle) = (Duration::from_mins(1), Duration::from_hours(1));
    let server = Server::on(Server::port().with_times(first_call, idle));
    let begun = Instant::now();
    assert_eq!(read(server.send("").await).await, "");
    assert_eq!(begun.elapsed(), first_call);
    read(server.send("GET / HTTP/1.1\r\nhost: a\r\n\r\n").await).await;
    assert!(begun.elapsed() >= idle, "{:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_body_that_does_not_come_is_not_waited_for() {
    let server = Server::start();
    let slow = "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 9\r\n\r\n1";
    assert!(
        read(server.send(slow).await)
            .await
            .starts_with("HTTP/1.1 408 ")
    );
}

#[tokio::test]
async fn a_body_beyond_the_bound_is_refused_before_it_comes() {
    let server = Server::start();
    let large = "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 100001\r\n\r\n";
    assert!(
        read(server.send(large).await)
            .await
            .starts_with("HTTP/1.1 413 ")
    );
    let endless = format!(
        "POST / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n186A1\r\n{}",
        "x".repeat(LARGEST_BODY + 1)
    );
    assert!(
        read(server.send(&endless).await)
            .await
            .starts_with("HTTP/1.1 413 ")
    );
}

#[tokio::test(start_paused = true)]
async fn one_client_has_one_large_body_in_memory() {
    let server = Server::start();
    let headers = "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 99000\r\n\r\n";
    let begun = Instant::now();
    let _stalled = server.send(headers).await;
    let whole = headers.to_owned() + &"x".repeat(99_000);
    assert!(
        read(server.send(&whole).await)
            .await
            .contains("\r\n\r\n99000")
    );
    // The stalled one had its ten seconds first; this one was then kept for five minutes.
    assert_eq!(begun.elapsed().as_secs(), 310);
}

#[tokio::test]
async fn headers_without_end_are_refused() {
    let server = Server::start();
    let endless = format!("GET / HTTP/1.1\r\nhost: {}", "x".repeat(100_000));
    assert!(
        read(server.send(&endless).await)
            .await
            .starts_with("HTTP/1.1 431 ")
    );
}
