//! Options that describe the app to daprd.

use trilby_model::{Release, shared::BINDING_QUERY_TIMEOUT};

use super::reader::Reader;

/// Valid values of `dapr.io/app-protocol`. An empty string means HTTP.
const PROTOCOLS: [&str; 6] = ["", "http", "https", "grpc", "grpcs", "h2c"];

/// Annotation that sets the protocol that daprd uses to call the app.
pub(crate) const PROTOCOL: &str = "dapr.io/app-protocol";

/// The first daprd with the flag `--app-binding-options-timeout`.
const BINDING_TIMEOUT_SINCE: Release = Release::new([1, 18, 3]);

#[derive(Clone, Debug)]
pub(crate) struct App {
    pub(crate) port: i32,
    pub(crate) protocol: String,
    pub(crate) ssl: bool,
    pub(crate) channel_address: String,
    pub(crate) max_concurrency: Option<i64>,
    pub(crate) health: Option<Health>,
    pub(crate) binding_options_timeout: Option<String>,
}

/// Settings of daprd's app health check. `interval` is in seconds and `timeout` is in milliseconds.
#[derive(Clone, Debug)]
pub(crate) struct Health {
    pub(crate) path: String,
    pub(crate) interval: i32,
    pub(crate) timeout: i32,
    pub(crate) threshold: i32,
}

// === impl App ===

impl App {
    pub(super) fn read(reader: &mut Reader<'_>, daprd: Option<Release>) -> Self {
        Self {
            port: reader.port("dapr.io/app-port", 0),
            protocol: reader.choice(PROTOCOL, "http", &PROTOCOLS),
            ssl: reader.flag("dapr.io/app-ssl", false),
            channel_address: reader.text("dapr.io/app-channel-address", ""),
            max_concurrency: reader.optional_integer("dapr.io/app-max-concurrency"),
            health: Health::read(reader),
            binding_options_timeout: reader.duration_since(
                "dapr.io/app-binding-options-timeout",
                BINDING_TIMEOUT_SINCE,
                daprd,
            ),
        }
    }

    /// Lets the daprd in `image` wait for the app's bindings while the app's first pod starts. By default,
    /// daprd gives up after 3 seconds, and then never reads from the bindings.
    pub(crate) fn wait_for_bindings(&mut self, image: &str) {
        if Release::of(image).is_none_or(|daprd| daprd >= BINDING_TIMEOUT_SINCE) {
            self.binding_options_timeout = Some(BINDING_QUERY_TIMEOUT.to_owned());
        }
    }

    /// Returns the value of `APP_PROTOCOL` for the app's containers, or `None` if the protocol is
    /// unknown.
    pub(crate) fn known_protocol(&self) -> Option<&'static str> {
        match (self.protocol.to_ascii_lowercase().as_str(), self.ssl) {
            ("" | "http", false) | ("", true) => Some("http"),
            ("http", true) | ("https", _) => Some("https"),
            ("grpc", false) => Some("grpc"),
            ("grpc", true) | ("grpcs", _) => Some("grpcs"),
            ("h2c", _) => Some("h2c"),
            _ => None,
        }
    }

    /// Returns true if daprd calls the app over TLS.
    pub(crate) fn uses_tls(&self) -> bool {
        matches!(self.known_protocol(), Some("https" | "grpcs"))
    }

    /// Returns the protocol that remains when another process takes care of TLS.
    pub(crate) fn protocol_without_tls(&self) -> &'static str {
        match self.known_protocol() {
            Some("grpc" | "grpcs") => "grpc",
            Some("h2c") => "h2c",
            _ => "http",
        }
    }

    /// Returns the limit on concurrent calls to the app. daprd enforces only a positive limit.
    pub(crate) fn concurrency_limit(&self) -> Option<i64> {
        self.max_concurrency.filter(|limit| *limit > 0)
    }
}

// === impl Health ===

impl Health {
    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let health = Self {
            path: reader.text("dapr.io/app-health-check-path", "/healthz"),
            interval: reader.integer("dapr.io/app-health-probe-interval", 5),
            timeout: reader.integer("dapr.io/app-health-probe-timeout", 500),
            threshold: reader.integer("dapr.io/app-health-threshold", 3),
        };
        reader
            .flag("dapr.io/enable-app-health-check", false)
            .then_some(health)
    }
}
