//! Test servers that stand in for the app's pods or for daprd.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use futures::{FutureExt, future::BoxFuture};
use http::{HeaderMap, HeaderValue, Request, Response};
use http_body_util::{BodyExt, Full, combinators::BoxBody};
use hyper::{body::Incoming, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::{net::TcpListener, sync::Notify};
use tokio_util::sync::CancellationToken;
use trilby_net::http2::Windows;

pub(crate) type Reply = Response<BoxBody<Bytes, hyper::Error>>;
type Handler = Arc<dyn Fn(Request<Incoming>) -> BoxFuture<'static, Reply> + Send + Sync>;

/// A request that a backend received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReceivedRequest {
    pub(crate) method: String,
    pub(crate) path: String,
    pub(crate) headers: HeaderMap,
}

/// A test server for HTTP/1.1 and HTTP/2.
#[derive(Clone)]
pub(crate) struct Backend {
    pub(crate) address: SocketAddr,
    requests: Arc<Mutex<Vec<ReceivedRequest>>>,
    stopped: CancellationToken,
    /// Cancellation token that closes only the listener. It is a child token of `stopped`.
    listener_closed: CancellationToken,
}

impl Backend {
    pub(crate) async fn start<F, Fut>(handler: F) -> Self
    where
        F: Fn(Request<Incoming>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Reply> + Send + 'static,
    {
        Self::at("127.0.0.1:0".parse().unwrap(), handler).await
    }

    pub(crate) async fn at<F, Fut>(address: SocketAddr, handler: F) -> Self
    where
        F: Fn(Request<Incoming>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Reply> + Send + 'static,
    {
        let listener = TcpListener::bind(address).await.unwrap();
        let stopped = CancellationToken::new();
        let backend = Self {
            address: listener.local_addr().unwrap(),
            requests: Arc::default(),
            listener_closed: stopped.child_token(),
            stopped,
        };
        let handler: Handler = Arc::new(move |request| handler(request).boxed());
        tokio::spawn(backend.clone().serve(listener, handler));
        backend
    }

    /// Starts a server that echoes the body of each request.
    pub(crate) async fn echo() -> Self {
        Self::start(echo).await
    }

    /// Starts a server that responds with `text`. Requests for `/slow` wait until `go` is notified.
    pub(crate) async fn slow(go: &Arc<Notify>, text: &'static str) -> Self {
        let go = go.clone();
        Self::start(move |request: Request<Incoming>| {
            let go = go.clone();
            async move {
                if request.uri().path() == "/slow" {
                    go.notified().await;
                }
                reply(200, text)
            }
        })
        .await
    }

    /// Closes the listener, but keeps serving existing connections.
    pub(crate) fn stop_listening(&self) {
        self.listener_closed.cancel();
    }

    /// Closes the listener and all connections.
    pub(crate) fn stop(&self) {
        self.stopped.cancel();
    }

    async fn serve(self, listener: TcpListener, handler: Handler) {
        while let Some(accepted) = self
            .listener_closed
            .run_until_cancelled(listener.accept())
            .await
        {
            let (stream, _) = accepted.unwrap();
            let backend = self.clone();
            let handler = handler.clone();
            let service = service_fn(move |request: Request<Incoming>| {
                backend.requests.lock().unwrap().push(ReceivedRequest {
                    method: request.method().to_string(),
                    path: request.uri().path().into(),
                    headers: request.headers().clone(),
                });
                handler(request).map(Ok::<_, !>)
            });
            let stopped = self.stopped.clone();
            tokio::spawn(stopped.run_until_cancelled_owned(async move {
                let builder = Windows::streaming(64 << 10, 10_000).server();
                let _ = builder
                    .serve_connection(TokioIo::new(stream), service)
                    .await;
            }));
        }
    }

    pub(crate) fn requests(&self) -> Vec<ReceivedRequest> {
        self.requests.lock().unwrap().clone()
    }

    /// Returns the method and path of each received request, in order.
    pub(crate) fn paths(&self) -> Vec<String> {
        let requests = self.requests();
        requests
            .iter()
            .map(|request| format!("{} {}", request.method, request.path))
            .collect()
    }
}

/// Returns an address on which nothing listens. The IP is 127.0.0.9, because a concurrent test
/// could bind the same port on 127.0.0.1.
pub(crate) async fn unused_address() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.9:0").await.unwrap();
    listener.local_addr().unwrap()
}

pub(crate) fn reply(status: u16, text: impl Into<Bytes>) -> Reply {
    let body = Full::new(text.into())
        .map_err(|never| match never {})
        .boxed();
    Response::builder().status(status).body(body).unwrap()
}

/// Echoes the request's body, `traceparent` and `x-` headers, and adds a trailer. The response has
/// status 207, because the proxy never generates that status itself.
pub(crate) async fn echo(request: Request<Incoming>) -> Reply {
    let (head, body) = request.into_parts();
    let mut response = Response::builder().status(207);
    for (name, value) in &head.headers {
        if name.as_str().starts_with("x-") || name == "traceparent" {
            response = response.header(name, value);
        }
    }
    if head.version < http::Version::HTTP_2 {
        // HTTP/1.1 supports trailers only with chunked encoding.
        response = response
            .header("trailer", "x-checksum")
            .header("transfer-encoding", "chunked");
    }
    let trailers = HeaderMap::from_iter([(
        "x-checksum".parse().unwrap(),
        HeaderValue::from_static("42"),
    )]);
    let body = body.with_trailers(async move { Some(Ok(trailers)) });
    response.body(body.boxed()).unwrap()
}
