//! The Prometheus endpoint.

use std::{fmt, sync::Arc};

use axum::{
    Router,
    http::{
        Method, StatusCode,
        header::{ALLOW, CONTENT_TYPE},
    },
    response::{IntoResponse, Response},
};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use prometheus_client::{encoding::text::encode, registry::Registry};

use crate::collector::ProcessCollector;

/// The metrics registry of a process.
#[derive(Clone)]
pub(crate) struct Metrics {
    registry: Arc<Mutex<Registry>>,
    external: Arc<Mutex<Option<ExternalMetrics>>>,
}

/// A callback that returns the metrics of another process, in the Prometheus text format.
type ExternalMetrics = Arc<dyn Fn() -> BoxFuture<'static, String> + Send + Sync>;

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Metrics").finish_non_exhaustive()
    }
}

// === impl Metrics ===

impl Metrics {
    pub(crate) fn new() -> Self {
        let mut registry = Registry::default();
        registry.register_collector(Box::new(ProcessCollector));
        Self {
            registry: Arc::new(Mutex::new(registry)),
            external: Arc::default(),
        }
    }

    pub(crate) fn register(&self, with: impl FnOnce(&mut Registry)) {
        with(&mut self.registry.lock());
    }

    pub(crate) fn append(&self, source: ExternalMetrics) {
        *self.external.lock() = Some(source);
    }

    /// Returns a router that serves the metrics on every path, for GET and HEAD only. Dapr's
    /// exporters have done the same since Dapr 1.19.
    pub(crate) fn router(self) -> Router {
        Router::new().fallback(async move |method: Method| match method {
            Method::GET | Method::HEAD => self.scrape().await,
            _ => (StatusCode::METHOD_NOT_ALLOWED, [(ALLOW, "GET, HEAD")]).into_response(),
        })
    }

    async fn scrape(&self) -> Response {
        let mut text = String::new();
        let encoded = encode(&mut text, &self.registry.lock());
        if let Err(error) = encoded {
            tracing::debug!(%error, "failed to encode metrics");
            return StatusCode::INTERNAL_SERVER_ERROR.into_response();
        }
        let mut text = as_prometheus(&text);
        let external = self.external.lock().clone();
        if let Some(external) = external {
            text.push_str(&external().await);
        }
        let kind = [(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")];
        (kind, text).into_response()
    }
}

/// Converts OpenMetrics text to the Prometheus text format that Dapr's exporters use.
///
/// OpenMetrics declares a counter without the `_total` suffix, but the counter's samples have that
/// suffix. A parser of the Prometheus text format would therefore treat the samples as untyped.
/// Dashboards and Dapr's own tests drop untyped samples.
fn as_prometheus(openmetrics: &str) -> String {
    let mut text = String::with_capacity(openmetrics.len() + 64);
    let counters: Vec<&str> = openmetrics
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.strip_suffix(" counter"))
        .collect();
    for line in openmetrics.lines().filter(|line| *line != "# EOF") {
        text.push_str(&described(line, &counters));
        text.push('\n');
    }
    text
}

/// Adds `_total` to the name in a counter's `# TYPE` and `# HELP` lines.
fn described(line: &str, counters: &[&str]) -> String {
    let mut words = line.splitn(4, ' ');
    match (words.next(), words.next(), words.next(), words.next()) {
        (Some("#"), Some(kind @ ("TYPE" | "HELP")), Some(name), Some(rest))
            if counters.contains(&name) =>
        {
            format!("# {kind} {name}_total {rest}")
        }
        _ => line.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use axum::{body::Body, http::Request};
    use prometheus_client::metrics::{counter::Counter, gauge::Gauge};
    use tower::ServiceExt;

    use super::*;

    #[tokio::test]
    async fn serves_only_get_and_head() {
        for (method, status) in [("GET", 200), ("HEAD", 200), ("POST", 405), ("OPTIONS", 405)] {
            let request = Request::builder().method(method).uri("/any");
            let router = Metrics::new().router();
            let response = router.oneshot(request.body(Body::empty()).unwrap()).await;
            let response = response.unwrap();
            assert_eq!(response.status(), status, "{method}");
            let allowed = response.headers().get(ALLOW);
            assert_eq!(
                allowed.is_some_and(|allowed| allowed == "GET, HEAD"),
                status == 405
            );
        }
    }

    #[test]
    fn type_lines_match_sample_names() {
        let metrics = Metrics::new();
        let counter = Counter::<u64>::default();
        let gauge = Gauge::<i64>::default();
        metrics.register(|registry| {
            registry.register("dapr_signed", "Certificates", counter.clone());
            registry.register("dapr_hosts_total", "Hosts", gauge.clone());
        });
        counter.inc();
        let mut text = String::new();
        encode(&mut text, &metrics.registry.lock()).unwrap();
        let text = as_prometheus(&text);
        assert!(
            text.contains("# TYPE dapr_signed_total counter\ndapr_signed_total 1\n"),
            "{text}"
        );
        assert!(
            text.contains("# TYPE dapr_hosts_total gauge\ndapr_hosts_total 0\n"),
            "{text}"
        );
        assert!(
            text.contains("# TYPE process_resident_memory_bytes gauge\n"),
            "{text}"
        );
        assert!(!text.contains("EOF"), "{text}");
    }
}
