//! Usage metrics of API keys. The `key` label holds the name of an existing `ApiKey`.

use std::sync::atomic::{AtomicBool, Ordering};

use http::{Response, StatusCode};
use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{counter::Counter, family::Family},
    registry::Registry,
};
use trilby_proxy_core::api::Call;

use crate::response::{GRPC_STATUS, status_class};

/// Statuses of the proxy's own rejections that have their own value of the `code` label.
const REJECTIONS: [&str; 4] = ["401", "403", "413", "429"];
/// Value of the `code` label for a gRPC call that failed before its first response message.
const GRPC_ERROR: &str = "grpc_error";
const CLASSES: [&str; 5] = ["1xx", "2xx", "3xx", "4xx", "5xx"];

/// The usage metrics of all keys. Clones share the same values.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeyMetrics {
    requests: Family<RequestLabels, Counter>,
    bytes: Family<ByteLabels, Counter>,
}

/// The usage metrics of one key.
#[derive(Debug)]
pub(crate) struct KeyMeter {
    metrics: KeyMetrics,
    key: String,
    received: Counter,
    sent: Counter,
    /// Set when the key is deleted, so that a late response does not recreate its series.
    is_removed: AtomicBool,
}

/// The direction of a body, as seen from the proxy.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Direction {
    Received,
    Sent,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    key: String,
    api: &'static str,
    code: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ByteLabels {
    key: String,
    direction: &'static str,
}

// === impl KeyMetrics ===

impl KeyMetrics {
    pub(super) fn register(&self, registry: &mut Registry) {
        let help = "Number of requests with an API key, by key, building block and result";
        registry.register("trilby_proxy_key_requests", help, self.requests.clone());
        let help = "Number of body bytes of the requests with an API key and of their responses";
        registry.register("trilby_proxy_key_bytes", help, self.bytes.clone());
    }

    pub(crate) fn meter(&self, key: &str) -> KeyMeter {
        let [received, sent] =
            byte_labels(key).map(|labels| self.bytes.get_or_create_owned(&labels));
        KeyMeter {
            metrics: self.clone(),
            key: key.to_owned(),
            received,
            sent,
            is_removed: false.into(),
        }
    }
}

// === impl KeyMeter ===

impl KeyMeter {
    /// Counts a request that the proxy did not reject.
    pub(crate) fn responded<B>(&self, api: &'static str, response: &Response<B>) {
        match response.headers().get(GRPC_STATUS) {
            Some(status) if status != "0" => self.count(api, GRPC_ERROR),
            _ => self.count(api, status_class(response.status())),
        }
    }

    /// Counts a request that the proxy rejected. `status` is the HTTP status, also for gRPC.
    pub(crate) fn rejected(&self, api: &'static str, status: StatusCode) {
        let exact = REJECTIONS.into_iter().find(|code| *code == status.as_str());
        self.count(api, exact.unwrap_or_else(|| status_class(status)));
    }

    pub(crate) fn bytes(&self, direction: Direction) -> Counter {
        match direction {
            Direction::Received => self.received.clone(),
            Direction::Sent => self.sent.clone(),
        }
    }

    /// Removes all series of the key.
    pub(crate) fn remove(&self) {
        self.is_removed.store(true, Ordering::Relaxed);
        for labels in byte_labels(&self.key) {
            self.metrics.bytes.remove(&labels);
        }
        for api in Call::labels() {
            for code in CLASSES.into_iter().chain(REJECTIONS).chain([GRPC_ERROR]) {
                self.metrics.requests.remove(&self.labels(api, code));
            }
        }
    }

    fn count(&self, api: &'static str, code: &'static str) {
        if !self.is_removed.load(Ordering::Relaxed) {
            self.metrics
                .requests
                .get_or_create(&self.labels(api, code))
                .inc();
        }
    }

    fn labels(&self, api: &'static str, code: &'static str) -> RequestLabels {
        let key = self.key.clone();
        RequestLabels { key, api, code }
    }
}

fn byte_labels(key: &str) -> [ByteLabels; 2] {
    ["received", "sent"].map(|direction| ByteLabels {
        key: key.to_owned(),
        direction,
    })
}
