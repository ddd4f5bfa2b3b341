use crate::flags::Flags;
use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{Method, Request, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::{Client, connect::HttpConnector};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use std::time::Duration;

/// Header that carries the app's API token for daprd.
pub(crate) const TOKEN_HEADER: &str = "dapr-api-token";

/// Idle timeout of pooled connections. The timeout is below 10 s, because daprd closes a new
/// connection after 10 s without a request. A call sent at that moment would never reach daprd, and
/// would look like a real fault.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// An HTTP client.
type Http = Client<HttpConnector, Full<Bytes>>;

/// Client for daprd's HTTP API, on localhost or at a remote endpoint.
#[derive(Clone)]
pub(crate) struct Sidecar {
    http: Http,
    endpoint: String,
    token: Option<String>,
}

impl Sidecar {
    pub(crate) fn new(flags: &Flags) -> Self {
        let port = flags.dapr_http_port;
        let localhost = || format!("http://127.0.0.1:{port}");
        let mut http = Client::builder(TokioExecutor::new());
        http.pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIMEOUT);
        Self {
            http: http.build_http(),
            endpoint: flags.dapr_http_endpoint.clone().unwrap_or_else(localhost),
            token: flags.dapr_api_token.clone(),
        }
    }

    /// Calls a path under `/v1.0/` and returns the sidecar's response unchanged. Returns 502 if the
    /// sidecar is unreachable.
    pub(crate) async fn call(&self, method: Method, path: &str, body: Bytes) -> Response {
        let Some(request) = self.request(method, &format!("/v1.0/{path}"), body) else {
            return (StatusCode::BAD_REQUEST, format!("{path:?} is no path")).into_response();
        };
        match self.http.request(request).await {
            Ok(response) => response.map(Body::new),
            Err(error) => (StatusCode::BAD_GATEWAY, format!("sidecar: {error}")).into_response(),
        }
    }

    /// Sends a request and returns the response's status and body, or an error message.
    pub(crate) async fn fetch(
        &self,
        method: Method,
        url: &str,
        body: Bytes,
    ) -> Result<(StatusCode, Bytes), String> {
        let request = self.request(method, url, body).ok_or("this is no URL")?;
        let response = self.http.request(request).await;
        let response = response.map_err(|error| format!("{error:?}"))?;
        let status = response.status();
        let body = response.into_body().collect().await;
        Ok((status, body.map_err(|error| error.to_string())?.to_bytes()))
    }

    /// Builds a request. If `url` starts with a slash, the request goes to that path on daprd and
    /// includes the API token.
    fn request(&self, method: Method, url: &str, body: Bytes) -> Option<Request<Full<Bytes>>> {
        let is_daprd = url.starts_with('/');
        let endpoint = if is_daprd { &self.endpoint } else { "" };
        let request = Request::builder()
            .method(method)
            .uri(format!("{endpoint}{url}"));
        let mut request = request.header(CONTENT_TYPE, "application/json");
        if is_daprd && let Some(token) = &self.token {
            request = request.header(TOKEN_HEADER, token);
        }
        request.body(Full::new(body)).ok()
    }
}
