//! Checks the health of each endpoint with the same rules as daprd's app health checks. An endpoint
//! is healthy after one success, and unhealthy after a configured number of consecutive failures.

use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};

use futures::{StreamExt, stream::FuturesUnordered};
use http::{
    HeaderValue, Method, Request, Response, Version,
    header::{CONTENT_TYPE, TE},
    request::Parts,
};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use trilby_proxy_core::{endpoint::Destination, pool::REFUSED_BACKOFF, route::GRPC_HEALTH};
use trilby_runtime::{BoxError, chain};

use super::balancer::Balancer;
use crate::{
    body::{MAX_RESPONSE_BYTES, ReplayBody},
    upstream::Upstream,
};

/// Settings for the health checks of endpoints.
#[derive(Clone, Debug)]
pub struct Checks {
    /// HTTP path of the health check. gRPC uses Dapr's `HealthCheck` method instead.
    pub path: String,
    /// Protocol of the app.
    pub protocol: Protocol,
    /// Interval between checks.
    pub interval: Duration,
    /// Timeout for each check.
    pub timeout: Duration,
    /// Number of consecutive failures after which an endpoint is unhealthy.
    pub threshold: u32,
}

/// Protocol of the app.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Protocol {
    /// HTTP/1.1.
    Http,
    /// HTTP/2 without TLS.
    H2c,
    /// gRPC without TLS.
    Grpc,
}

/// The result of one check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Healthy,
    Unhealthy,
    NoResponse,
}

// === impl Protocol ===

impl Protocol {
    /// Returns the protocol as it is written in `--app-protocol`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::H2c => "h2c",
            Self::Grpc => "grpc",
        }
    }
}

// === impl Checks ===

impl Checks {
    /// Checks each endpoint on its own schedule, until `stopping` is canceled.
    pub(super) async fn run(
        &self,
        balancer: &Balancer,
        upstream: &Upstream,
        stopping: CancellationToken,
    ) {
        let mut changes = balancer.changes();
        let mut monitors = FuturesUnordered::new();
        // Dropping the guard of an endpoint ends its monitor.
        let mut guards = HashMap::new();
        loop {
            let endpoints =
                HashSet::<_>::from_iter(balancer.read(|routing| routing.pool().running()));
            guards.retain(|endpoint, _| endpoints.contains(endpoint));
            for endpoint in endpoints {
                guards.entry(endpoint).or_insert_with(|| {
                    let removed = CancellationToken::new();
                    let monitor = self.monitor(balancer, upstream, endpoint);
                    monitors.push(removed.clone().run_until_cancelled_owned(monitor));
                    removed.drop_guard()
                });
            }
            tokio::select! {
                () = stopping.cancelled() => return,
                Some(_) = monitors.next() => {}
                // This cannot fail, because the balancer owns the sender.
                _ = changes.changed() => {}
            }
        }
    }

    /// Checks one endpoint immediately, and then periodically. Never returns.
    async fn monitor(&self, balancer: &Balancer, upstream: &Upstream, endpoint: Destination) {
        let mut failures = 0_u32;
        // A sidecar makes its first check as soon as the app listens (Dapr: `blockUntilAppIsReady`
        // in pkg/runtime/runtime.go), so the interval applies only after the first response.
        let mut delay = self.interval.min(REFUSED_BACKOFF);
        loop {
            let outcome = self.check(upstream, endpoint).await;
            let is_healthy = outcome == Outcome::Healthy;
            failures = if is_healthy {
                0
            } else {
                failures.saturating_add(1)
            };
            if is_healthy || failures >= self.threshold {
                balancer.set_health(endpoint, is_healthy);
            }
            if outcome != Outcome::NoResponse {
                delay = self.interval;
            }
            sleep(delay).await;
        }
    }

    async fn check(&self, upstream: &Upstream, endpoint: Destination) -> Outcome {
        let request = self.request();
        let body = ReplayBody::without_content(&request.headers);
        let mut failure = Outcome::NoResponse;
        let check = async {
            let response = upstream.send(endpoint, request, body).await?;
            failure = Outcome::Unhealthy;
            require_success(response, self.protocol).await
        };
        let result = timeout(self.timeout, check).await;
        let Err(error) = result.unwrap_or_else(|elapsed| Err(elapsed.into())) else {
            return Outcome::Healthy;
        };
        tracing::debug!(%endpoint, error = chain(&*error), "an endpoint failed its health check");
        failure
    }

    fn request(&self) -> Parts {
        let (mut request, ()) = Request::new(()).into_parts();
        let path = match self.protocol {
            Protocol::Grpc => GRPC_HEALTH,
            Protocol::Http | Protocol::H2c => &self.path,
        };
        request.uri = path.parse().unwrap_or_default();
        if self.protocol != Protocol::Http {
            request.version = Version::HTTP_2;
        }
        if self.protocol == Protocol::Grpc {
            request.method = Method::POST;
            let kind = HeaderValue::from_static("application/grpc");
            request.headers.insert(CONTENT_TYPE, kind);
            let trailers = HeaderValue::from_static("trailers");
            request.headers.insert(TE, trailers);
        }
        request
    }
}

/// Fails unless a health check succeeded. gRPC reports its status in the trailers, or in the headers
/// if the response has no body.
async fn require_success(response: Response<Incoming>, protocol: Protocol) -> Result<(), BoxError> {
    let (head, body) = response.into_parts();
    if protocol != Protocol::Grpc {
        if head.status.is_success() {
            return Ok(());
        }
        return Err(format!("the app returned status {}", head.status).into());
    }
    let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await?;
    let trailed = body
        .trailers()
        .and_then(|trailers| trailers.get("grpc-status"));
    match trailed.or_else(|| head.headers.get("grpc-status")) {
        Some(code) if code == "0" => Ok(()),
        Some(code) => Err(format!(
            "the app returned gRPC status {}",
            code.to_str()?.parse::<u16>()?
        )
        .into()),
        None => Err("the app returned no gRPC status".into()),
    }
}
