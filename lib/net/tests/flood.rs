//! Tests that silent clients, slow clients and large requests cannot starve other clients.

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

const MAX_WAITING: usize = 8;
const MAX_BODY_BYTES: usize = 100_000;

/// An HTTP server for one test. `/wait` responds only after `release` is notified.
struct Server {
    address: SocketAddr,
    release: Arc<Notify>,
    _task: JoinSet<()>,
}

// === impl Server ===

impl Server {
    fn start() -> Self {
        Self::on(Self::port())
    }

    fn port() -> Listener {
        Listener::bind(&["127.0.0.1:0".parse().unwrap()], MAX_WAITING).unwrap()
    }

    fn on(listener: Listener) -> Self {
        let address = listener.address().unwrap();
        let release = Arc::new(Notify::new());
        let released = release.clone();
        let router = Router::new()
            .route("/", any(async |body: Bytes| body.len().to_string()))
            .route("/wait", any(async move || released.notified().await));
        let mut task = JoinSet::new();
        task.spawn(http::serve(
            listener,
            router,
            MAX_BODY_BYTES,
            std::future::pending(),
        ));
        Self {
            address,
            release,
            _task: task,
        }
    }

    /// Opens a connection and sends `text` on it.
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

/// Reads everything that the server sends until it closes the connection.
async fn read(mut stream: TcpStream) -> String {
    let mut text = String::new();
    // Treat a connection reset like a normal close.
    let _ = stream.read_to_string(&mut text).await;
    text
}

const LAST: &str = "GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n";

#[tokio::test]
async fn serves_new_client_despite_many_silent_ones() {
    let server = Server::start();
    let mut silent = server.silent(20 * MAX_WAITING).await;
    assert!(
        read(server.send(LAST).await)
            .await
            .starts_with("HTTP/1.1 200 ")
    );
    // The oldest silent connection was evicted.
    assert_eq!(read(silent.remove(0)).await, "");
}

#[tokio::test]
async fn silent_clients_do_not_evict_in_flight_call() {
    let server = Server::start();
    let call = server.send(&LAST.replace("GET /", "GET /wait")).await;
    // This response shows that the server has read the previous request.
    read(server.send(LAST).await).await;
    let _silent = server.silent(20 * MAX_WAITING).await;
    server.release.notify_one();
    assert!(read(call).await.starts_with("HTTP/1.1 200 "));
}

#[tokio::test(start_paused = true)]
async fn first_request_times_out_after_30_seconds() {
    let server = Server::start();
    let begun = Instant::now();
    assert_eq!(read(server.send("GET / HTTP/1.1\r\nhost:").await).await, "");
    assert_eq!(begun.elapsed().as_secs(), 30);
}

#[tokio::test(start_paused = true)]
async fn keeps_idle_connection_for_five_minutes() {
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
async fn timeouts_are_configurable() {
    let first_call = Duration::from_mins(1);
    let idle = Duration::from_hours(1);
    let server = Server::on(Server::port().with_timeouts(first_call, idle));
    let begun = Instant::now();
    assert_eq!(read(server.send("").await).await, "");
    assert_eq!(begun.elapsed(), first_call);
    read(server.send("GET / HTTP/1.1\r\nhost: a\r\n\r\n").await).await;
    assert!(begun.elapsed() >= idle, "{:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn incomplete_body_times_out() {
    let server = Server::start();
    let slow = "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 9\r\n\r\n1";
    assert!(
        read(server.send(slow).await)
            .await
            .starts_with("HTTP/1.1 408 ")
    );
}

#[tokio::test]
async fn rejects_oversized_body_early() {
    let server = Server::start();
    let large = "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 100001\r\n\r\n";
    assert!(
        read(server.send(large).await)
            .await
            .starts_with("HTTP/1.1 413 ")
    );
    let endless = format!(
        "POST / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n186A1\r\n{}",
        "x".repeat(MAX_BODY_BYTES + 1)
    );
    assert!(
        read(server.send(&endless).await)
            .await
            .starts_with("HTTP/1.1 413 ")
    );
}

#[tokio::test(start_paused = true)]
async fn reads_one_large_body_per_client_at_a_time() {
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
    // The stalled request timed out after 10 s. This connection was then idle for 5 minutes.
    assert_eq!(begun.elapsed().as_secs(), 310);
}

#[tokio::test]
async fn rejects_oversized_headers() {
    let server = Server::start();
    let endless = format!("GET / HTTP/1.1\r\nhost: {}", "x".repeat(100_000));
    assert!(
        read(server.send(&endless).await)
            .await
            .starts_with("HTTP/1.1 431 ")
    );
}
