//! HTTP to the API server, with an end to every wait (docs/adr/0005).

use std::{sync::Arc, time::Duration};

use async_stream::try_stream;
use futures::TryFutureExt;
use http::{Request, Response, Uri, header::CONTENT_TYPE};
use http_body_util::{BodyExt, StreamBody, combinators::UnsyncBoxBody};
use hyper::{
    body::{Bytes, Incoming},
    rt::{Read, Write},
};
use hyper_rustls::{
    DefaultServerNameResolver, FixedServerNameResolver, HttpsConnector, ResolveServerName,
};
use hyper_timeout::TimeoutConnector;
use hyper_util::{
    client::legacy::{
        self,
        connect::{Connection, HttpConnector},
    },
    rt::{TokioExecutor, TokioTimer},
};
use kube::{
    Client, Config,
    client::{Body, ClientBuilder, ConfigExt, retry::RetryPolicy},
};
use tokio::time::{Instant, timeout, timeout_at};
use tower::{Service, ServiceBuilder, retry::RetryLayer, service_fn};
use trilby_runtime::BoxError;

use super::{ClientError, Sanitizer};

/// A connection on which nothing came for so long is asked for a sign of life.
const PING_AFTER: Duration = Duration::from_secs(30);
/// One that gives none within this is given up, with all its requests and watches.
const PING_TIMEOUT: Duration = Duration::from_secs(15);
/// The head of an answer has to be there by then, repeats included. kube-apiserver itself gives up
/// after a minute (its flag `--request-timeout`).
const ANSWER_TIMEOUT: Duration = Duration::from_mins(1);
/// The time for the body of a JSON response, unless it is a watch. Pings do not detect a single stream
/// that stalls, for example in a proxy.
const BODY_TIMEOUT: Duration = Duration::from_mins(1);
/// The longest silence on a connection without pings: just above that of a watch, which kube ends
/// after 295 s.
const READ_TIMEOUT: Duration = Duration::from_mins(5);
/// Repeats after 429, 503 and 504, when the server asks for that or after these pauses; then the
/// caller hears of it.
const REPEATS: (Duration, Duration, u32) = (Duration::from_millis(200), Duration::from_secs(5), 4);
/// All watches share a connection, and one whose reader is slow must not hold up the others: only
/// the window of its own stream bounds it (bytes).
const CONNECTION_WINDOW: u32 = 1 << 30;

type ResponseBody = UnsyncBoxBody<Bytes, BoxError>;

/// TCP, which notices by itself when the other host is gone. That matters only where HTTP/1.1 is
/// spoken, which has no pings.
pub(super) fn tcp() -> HttpConnector {
    let mut connector = HttpConnector::new();
    connector.enforce_http(false);
    // A body would otherwise wait for the delayed acknowledgement of its headers, for 40 ms.
    connector.set_nodelay(true);
    connector.set_connect_timeout(Some(PING_TIMEOUT));
    connector.set_keepalive(Some(PING_AFTER));
    connector.set_keepalive_interval(Some(PING_TIMEOUT / 3));
    connector.set_keepalive_retries(Some(3));
    connector
}

/// A client whose connections `connector` makes.
///
/// It speaks HTTP/2 where the server does. A server that says nothing any more, be it frozen or
/// behind a network that drops packets, is noticed within 45 seconds; then all that was asked of it
/// fails, and the next request makes a new connection.
///
/// # Errors
/// If the configuration is contradictory, or names a proxy.
pub fn connect<C>(config: Config, connector: C) -> Result<Client, ClientError>
where
    C: Service<Uri> + Clone + Send + Sync + 'static,
    C::Response: Connection + Read + Write + Send + Unpin + 'static,
    C::Future: Send + 'static,
    C::Error: Into<BoxError>,
{
    if config.proxy_url.is_some() {
        // It says that there is no support for that.
        return Client::try_from(config).map_err(ClientError::Client);
    }
    let http = legacy::Client::builder(TokioExecutor::new())
        .timer(TokioTimer::new())
        .pool_timer(TokioTimer::new())
        .http2_keep_alive_interval(PING_AFTER)
        .http2_keep_alive_timeout(PING_TIMEOUT)
        .http2_initial_connection_window_size(CONNECTION_WINDOW)
        .build::<_, Body>(timed(tls(&config, connector)?));
    let (shortest, longest, repeats) = REPEATS;
    let policy = RetryPolicy::new(shortest, longest, repeats, true).unwrap_or_default();
    let service = ServiceBuilder::new()
        .map_future(in_time)
        .layer(config.base_uri_layer())
        .layer(RetryLayer::new(policy))
        .option_layer(config.auth_layer().map_err(ClientError::Client)?)
        .layer(config.extra_headers_layer().map_err(ClientError::Client)?)
        .map_err(BoxError::from)
        .service(service_fn(move |request: Request<Body>| {
            let is_watch = is_watch(request.uri());
            let response = http.request(request);
            response.map_ok(move |response| guarded(response, is_watch))
        }));
    Ok(ClientBuilder::new(service, config.default_namespace).build())
}

fn is_watch(uri: &Uri) -> bool {
    let mut parameters = uri.query().unwrap_or_default().split('&');
    parameters.any(|parameter| parameter == "watch=true")
}

/// Sanitizes a JSON body and gives it a deadline. kube ends a silent watch by itself.
fn guarded(response: Response<Incoming>, is_watch: bool) -> Response<ResponseBody> {
    let response = response.map(|body| body.map_err(BoxError::from).boxed_unsync());
    let content_type = response.headers().get(CONTENT_TYPE);
    if !content_type.is_some_and(|it| it.as_bytes().starts_with(b"application/json")) {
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

async fn in_time<T>(answer: impl Future<Output = Result<T, BoxError>>) -> Result<T, BoxError> {
    timeout(ANSWER_TIMEOUT, answer).await?
}

fn timed<C>(connector: C) -> TimeoutConnector<C>
where
    C: Service<Uri> + Send,
    C::Response: Read + Write + Send + Unpin,
    C::Future: Send + 'static,
    C::Error: Into<BoxError>,
{
    let mut connector = TimeoutConnector::new(connector);
    connector.set_connect_timeout(Some(PING_AFTER));
    connector.set_read_timeout(Some(READ_TIMEOUT));
    // A connection that was idle before gets the whole time for an answer.
    connector.set_reset_reader_on_write(true);
    connector
}

/// As kube's own connector, but HTTP/2 is offered as well.
fn tls<C>(config: &Config, connector: C) -> Result<HttpsConnector<C>, ClientError> {
    let mut tls = config.rustls_client_config().map_err(ClientError::Client)?;
    tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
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
    async fn connections_send_small_writes_at_once() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let uri = format!("https://{}", listener.local_addr().unwrap());
        let connection = tcp().call(uri.parse().unwrap()).await.unwrap();
        assert!(connection.inner().nodelay().unwrap());
    }
}
