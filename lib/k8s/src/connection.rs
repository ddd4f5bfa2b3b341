//! The HTTP connection to the API server. Every operation that waits for the server has a timeout
//! (docs/adr/0005).

use std::{sync::Arc, time::Duration};

use async_stream::try_stream;
use futures::TryFutureExt;
use http::{
    Request, Response, Uri,
    header::{CONTENT_TYPE, UPGRADE},
};
use http_body_util::{BodyExt, StreamBody, combinators::UnsyncBoxBody};
use hyper::{
    body::{Bytes, Incoming},
    rt::{Read, Write},
};
use hyper_rustls::{
    DefaultServerNameResolver, FixedServerNameResolver, HttpsConnector, ResolveServerName,
};
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy::connect::{Connection, HttpConnector};
use kube::{
    Client, Config,
    client::{Body, ClientBuilder, ConfigExt, retry::RetryPolicy},
};
use tokio::time::{Instant, timeout, timeout_at};
use tower::{Service, ServiceBuilder, retry::RetryLayer, service_fn};
use trilby_net::http2::Windows;
use trilby_runtime::BoxError;

use super::{ClientError, Sanitizer};

/// How long a connection may go without incoming data before the client sends a ping.
const PING_AFTER: Duration = Duration::from_secs(30);
/// Timeout for the response to a ping. If no response arrives in time, the connection is closed and
/// all its requests and watches fail.
const PING_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for receiving the response headers, including retries. kube-apiserver itself times out
/// requests after a minute (`--request-timeout`).
const RESPONSE_TIMEOUT: Duration = Duration::from_mins(1);
/// Timeout for reading the body of a JSON response. Does not apply to watches. Pings cannot replace
/// this timeout, because they still succeed when a single HTTP/2 stream stalls, for example in a
/// proxy.
const BODY_TIMEOUT: Duration = Duration::from_mins(1);
/// Read timeout for connections that do not support pings. The value is slightly longer than kube's
/// own timeout, which closes a watch after 295 s without data.
const READ_TIMEOUT: Duration = Duration::from_mins(5);
/// Minimum backoff, maximum backoff and maximum number of retries after status 429, 503 or 504. A
/// `Retry-After` header overrides the backoff. After the last retry, the caller gets the error.
const RETRIES: (Duration, Duration, u32) = (Duration::from_millis(200), Duration::from_secs(5), 4);

/// ALPN protocols of a connection that prefers HTTP/2.
const HTTP2: &[&str] = &["h2", "http/1.1"];
/// ALPN protocols of a connection that will be upgraded.
pub(super) const HTTP1: &[&str] = &["http/1.1"];

type ResponseBody = UnsyncBoxBody<Bytes, BoxError>;

/// Returns a TCP connector that uses TCP keepalive to detect an unreachable API server. Keepalive
/// only matters for HTTP/1.1, which has no pings.
pub(super) fn tcp() -> HttpConnector {
    let mut connector = HttpConnector::new();
    connector.enforce_http(false);
    // With Nagle's algorithm, a body would wait 40 ms for the delayed ACK of its headers.
    connector.set_nodelay(true);
    connector.set_connect_timeout(Some(PING_TIMEOUT));
    connector.set_keepalive(Some(PING_AFTER));
    connector.set_keepalive_interval(Some(PING_TIMEOUT / 3));
    connector.set_keepalive_retries(Some(3));
    connector
}

/// Creates a Kubernetes client that opens its connections with `connector`. The function ignores
/// `config.proxy_url`, because the connector decides how to reach the server.
///
/// The client uses HTTP/2 if the server supports it. It detects an unresponsive server within 45
/// seconds, whether the server is frozen or the network drops packets. All requests in flight then
/// fail, and the next request opens a new connection.
///
/// # Errors
/// Fails if the configuration is invalid.
pub fn connect<C>(config: Config, connector: C) -> Result<Client, ClientError>
where
    C: Service<Uri> + Clone + Send + Sync + 'static,
    C::Response: Connection + Read + Write + Send + Unpin + 'static,
    C::Future: Send + 'static,
    C::Error: Into<BoxError>,
{
    let http = Windows::CLIENT
        .client()
        .http2_keep_alive_interval(PING_AFTER)
        .http2_keep_alive_timeout(PING_TIMEOUT)
        .build::<_, Body>(timed(
            tls(&config, connector.clone(), HTTP2)?,
            Some(READ_TIMEOUT),
        ));
    // Port forwarding upgrades a connection, which requires HTTP/1.1. A forwarded port may be idle.
    let upgrading = Windows::CLIENT
        .client()
        .build::<_, Body>(timed(tls(&config, connector, HTTP1)?, None));
    let (min_backoff, max_backoff, retries) = RETRIES;
    let policy = RetryPolicy::new(min_backoff, max_backoff, retries, true).unwrap_or_default();
    let service = ServiceBuilder::new()
        .map_future(with_response_timeout)
        .layer(config.base_uri_layer())
        .layer(RetryLayer::new(policy))
        .option_layer(config.auth_layer().map_err(ClientError::Client)?)
        .layer(config.extra_headers_layer().map_err(ClientError::Client)?)
        .map_err(BoxError::from)
        .service(service_fn(move |request: Request<Body>| {
            let is_watch = is_watch(request.uri());
            let is_upgrade = request.headers().contains_key(UPGRADE);
            let response = if is_upgrade { &upgrading } else { &http }.request(request);
            response.map_ok(move |response| guarded(response, is_watch))
        }));
    Ok(ClientBuilder::new(service, config.default_namespace).build())
}

fn is_watch(uri: &Uri) -> bool {
    let mut parameters = uri.query().unwrap_or_default().split('&');
    parameters.any(|parameter| parameter == "watch=true")
}

/// Repairs unparsable values in a JSON response body, and sets a deadline for reading the body.
/// Watches get no deadline, because kube closes a silent watch by itself.
fn guarded(response: Response<Incoming>, is_watch: bool) -> Response<ResponseBody> {
    let response = response.map(|body| body.map_err(BoxError::from).boxed_unsync());
    let content_type = response.headers().get(CONTENT_TYPE);
    if !content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/json")) {
        return response;
    }
    let response = response.map(sanitized);
    if is_watch {
        return response;
    }
    response.map(with_deadline)
}

fn sanitized(body: ResponseBody) -> ResponseBody {
    let mut sanitizer = Sanitizer::default();
    let mut sanitize = move |data: Bytes| Bytes::from(sanitizer.sanitize(&data));
    let body = body.map_frame(move |frame| frame.map_data(&mut sanitize));
    body.boxed_unsync()
}

fn with_deadline(mut body: ResponseBody) -> ResponseBody {
    let deadline = Instant::now() + BODY_TIMEOUT;
    let frames = try_stream! {
        while let Some(frame) = timeout_at(deadline, body.frame()).await? {
            yield frame?;
        }
    };
    StreamBody::new(frames).boxed_unsync()
}

async fn with_response_timeout<T>(
    response: impl Future<Output = Result<T, BoxError>>,
) -> Result<T, BoxError> {
    timeout(RESPONSE_TIMEOUT, response).await?
}

fn timed<C>(connector: C, read_timeout: Option<Duration>) -> TimeoutConnector<C>
where
    C: Service<Uri> + Send,
    C::Response: Read + Write + Send + Unpin,
    C::Future: Send + 'static,
    C::Error: Into<BoxError>,
{
    let mut connector = TimeoutConnector::new(connector);
    connector.set_connect_timeout(Some(PING_AFTER));
    connector.set_read_timeout(read_timeout);
    // Restart the read timeout on each write, so that a request on a previously idle connection
    // gets the full timeout.
    connector.set_reset_reader_on_write(true);
    connector
}

/// Returns a TLS connector that offers `protocols` and otherwise matches kube's default connector.
pub(super) fn tls<C>(
    config: &Config,
    connector: C,
    protocols: &[&str],
) -> Result<HttpsConnector<C>, ClientError> {
    let mut tls = config.rustls_client_config().map_err(ClientError::Client)?;
    tls.alpn_protocols = protocols
        .iter()
        .map(|name| name.as_bytes().to_vec())
        .collect();
    let resolver: Arc<dyn ResolveServerName + Send + Sync> = match &config.tls_server_name {
        None => Arc::new(DefaultServerNameResolver::default()),
        Some(name) => {
            let name = name.clone().try_into();
            Arc::new(FixedServerNameResolver::new(
                name.map_err(ClientError::ServerName)?,
            ))
        }
    };
    Ok(HttpsConnector::new(connector, tls, false, resolver))
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn connections_set_tcp_nodelay() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let uri = format!("https://{}", listener.local_addr().unwrap());
        let connection = tcp().call(uri.parse().unwrap()).await.unwrap();
        assert!(connection.inner().nodelay().unwrap());
    }
}
