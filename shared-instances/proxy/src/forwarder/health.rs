//! Checks the health of each endpoint with the same rules as daprd's app health checks. An endpoint
//! is healthy after one success, and unhealthy after a configured number of consecutive failures.

use std::{collections::HashMap, net::SocketAddr, time::Duration};

use futures::future::join_all;
use http::{
    HeaderValue, Method, Request, Response, Version,
    header::{CONTENT_TYPE, TE},
    request::Parts,
};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use trilby_proxy_core::route::GRPC_HEALTH;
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
    /// Checks all endpoints periodically, and new endpoints immediately, until `stopping` is
    /// canceled.
    pub(super) async fn run(
        &self,
        balancer: &Balancer,
        upstream: &Upstream,
        stopping: CancellationToken,
    ) {
        let mut changes = balancer.changes();
        let mut failures = HashMap::new();
        let mut known = Vec::new();
        let mut next = Instant::now();
        loop {
            let endpoints = balancer.lock().pool.to_check();
            // Check new endpoints immediately, because they receive no calls until their first
            // check.
            if endpoints.iter().any(|endpoint| !known.contains(endpoint)) || Instant::now() >= next
            {
                self.check_all(balancer, upstream, &endpoints, &mut failures)
                    .await;
                next = Instant::now() + self.interval;
            }
            known = endpoints;
            tokio::select! {
                () = stopping.cancelled() => return,
                () = sleep_until(next) => {}
                // This cannot fail, because the balancer owns the sender.
                _ = changes.changed() => {}
            }
        }
    }

    async fn check_all(
        &self,
        balancer: &Balancer,
        upstream: &Upstream,
        endpoints: &[SocketAddr],
        failures: &mut HashMap<SocketAddr, u32>,
    ) {
        failures.retain(|endpoint, _| endpoints.contains(endpoint));
        let results = endpoints
            .iter()
            .map(|endpoint| self.is_healthy(upstream, *endpoint));
        let mut changed = false;
        for (endpoint, healthy) in endpoints.iter().zip(join_all(results).await) {
            let failed = failures.entry(*endpoint).or_default();
            *failed = if healthy { 0 } else { failed.saturating_add(1) };
            if healthy || *failed >= self.threshold {
                changed |= balancer.lock().pool.set_health(*endpoint, healthy);
            }
        }
        if changed {
            let counts = balancer.lock().pool.counts();
            balancer.metrics.endpoints(counts);
            balancer.notify();
        }
    }

    async fn is_healthy(&self, upstream: &Upstream, endpoint: SocketAddr) -> bool {
        let checked = self.check(upstream, endpoint).await;
        if let Err(error) = &checked {
            tracing::debug!(%endpoint, error = chain(&**error), "an endpoint failed its health check");
        }
        checked.is_ok()
    }

    async fn check(&self, upstream: &Upstream, endpoint: SocketAddr) -> Result<(), BoxError> {
        let request = self.request();
        let body = ReplayBody::without_content(&request.headers);
        let check = async {
            let response = upstream.send(endpoint, &request, body).await?;
            require_success(response, self.protocol).await
        };
        timeout(self.timeout, check).await?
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
