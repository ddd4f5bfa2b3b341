//! Options for the daprd runtime and its connections to the control plane.

use trilby_config::{GoDuration, Quantity};
use trilby_model::Release;

use super::reader::Reader;
use crate::{SidecarConfig, pod::Metadata};

/// Annotation that names daprd's Configuration. Sentry and the operator also read this annotation
/// from the pod.
pub(crate) const CONFIGURATION: &str = "dapr.io/config";
/// Annotation that removes daprd's secret store `kubernetes`. The operator also reads this annotation
/// from the pod, because daprd then ignores encryption keys.
pub const NO_BUILT_IN_STORE: &str = "dapr.io/disable-builtin-k8s-secret-store";
/// Trilby annotation that sets the shutdown delay, in seconds. A pod's containers keep running for
/// this long after the pod is deleted.
pub(crate) const SHUTDOWN_DELAY: &str = "trilby.dev/shutdown-delay-seconds";
/// Maximum default shutdown delay, in seconds, for pods where a long delay does more harm than
/// good. This time is long enough for clients that watch endpoints to stop calling the pod.
pub(crate) const SHORT_DELAY: u32 = 5;
/// Annotation that shortens the TCP keepalive of a pod with a sidecar, or of a shared instance.
pub const TCP_KEEPALIVE: &str = "trilby.dev/tcp-keepalive";
/// Default duration of a sidecar's lease from placement. The actors of a dead node wait for about
/// twice as long (docs/adr/0014).
const LEASE: &str = "15s";
const LEVELS: [&str; 5] = ["debug", "info", "warn", "error", "fatal"];

/// Listen addresses and ports of daprd.
#[derive(Clone, Debug)]
pub(crate) struct Listen {
    pub(crate) addresses: String,
    pub(crate) grpc_port: i32,
    pub(crate) internal_grpc_port: i32,
    pub(crate) metrics: bool,
    pub(crate) metrics_port: i32,
    /// Port of the debugger. `None` unless daprd runs under a debugger.
    pub(crate) debug_port: Option<i32>,
    pub(crate) profiling: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Log {
    pub(crate) level: String,
    pub(crate) json: bool,
    pub(crate) api: Option<bool>,
}

/// The Configuration and the control plane services that daprd uses. Setting a service's address to
/// an empty string disables that service.
#[derive(Clone, Debug)]
pub(crate) struct Services {
    pub(crate) configuration: String,
    pub(crate) placement: Option<String>,
    pub(crate) disseminate_timeout: Option<String>,
    pub(crate) placement_startup_timeout: Option<String>,
    pub(crate) scheduler: Option<String>,
    pub(crate) jwt_audiences: String,
    pub(crate) no_secret_store: bool,
    pub(crate) tcp_keepalive: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Limits {
    /// Maximum request size, in MB. This is the older form of `body_size`.
    pub(crate) request_size: Option<i64>,
    pub(crate) body_size: String,
    /// HTTP read buffer size, in KB. This is the older form of `read_buffer`.
    pub(crate) http_read_buffer: Option<i64>,
    pub(crate) read_buffer: String,
}

#[derive(Clone, Debug)]
pub(crate) struct Shutdown {
    /// daprd's graceful shutdown timeout, in seconds. A negative value selects daprd's default.
    pub(crate) grace: i64,
    pub(crate) block: Option<String>,
    /// Shutdown delay, in seconds. 0 disables it.
    pub(crate) delay: u32,
    pub(crate) no_init_endpoints: Option<String>,
}

// === impl Listen ===

impl Listen {
    pub(super) fn read(reader: &mut Reader<'_>) -> Self {
        let debug_port = reader.port("dapr.io/debug-port", 40000);
        Self {
            addresses: reader.text("dapr.io/sidecar-listen-addresses", "[::1],127.0.0.1"),
            grpc_port: reader.port("dapr.io/grpc-port", 50001),
            internal_grpc_port: reader.port("dapr.io/internal-grpc-port", 50002),
            metrics: reader.flag("dapr.io/enable-metrics", true),
            metrics_port: reader.port("dapr.io/metrics-port", 9090),
            debug_port: reader
                .flag("dapr.io/enable-debug", false)
                .then_some(debug_port),
            profiling: reader.flag("dapr.io/enable-profiling", false),
        }
    }
}

// === impl Log ===

impl Log {
    pub(super) fn read(reader: &mut Reader<'_>) -> Self {
        Self {
            level: reader.choice("dapr.io/log-level", "info", &LEVELS),
            json: reader.flag("dapr.io/log-as-json", false),
            api: reader.optional_flag("dapr.io/enable-api-logging"),
        }
    }
}

// === impl Services ===

impl Services {
    pub(super) fn read(reader: &mut Reader<'_>, daprd: Option<Release>) -> Self {
        let supports_leases = daprd.is_some_and(Release::supports_leases);
        Self {
            configuration: reader.text(CONFIGURATION, ""),
            placement: reader.optional_address("dapr.io/placement-host-address"),
            disseminate_timeout: reader
                .optional_duration("dapr.io/actors-disseminate-timeout")
                .or_else(|| supports_leases.then(|| LEASE.to_owned())),
            placement_startup_timeout: reader.duration_since(
                "dapr.io/actors-placement-startup-timeout",
                Release::new([1, 19, 0]),
                daprd,
            ),
            scheduler: reader.optional_address("dapr.io/scheduler-host-address"),
            jwt_audiences: reader.text("dapr.io/sentry-request-jwt-audiences", ""),
            no_secret_store: reader.flag(NO_BUILT_IN_STORE, false),
            tcp_keepalive: reader.flag(TCP_KEEPALIVE, false),
        }
    }
}

// === impl Limits ===

impl Limits {
    /// Returns the configured maximum size of a request, in bytes. Returns `None` if the size is not
    /// set or not positive. `body_size` takes precedence (Dapr: `cmd/daprd/options/options.go`).
    pub(crate) fn max_body_bytes(&self) -> Option<i64> {
        size(&self.body_size, self.request_size, 1 << 20)
    }

    /// Returns the configured maximum size of a request's headers, in bytes. Returns `None` if the size
    /// is not set or not positive. `read_buffer` takes precedence.
    pub(crate) fn max_header_bytes(&self) -> Option<i64> {
        size(&self.read_buffer, self.http_read_buffer, 1 << 10)
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Self {
        Self {
            request_size: reader.optional_integer("dapr.io/http-max-request-size"),
            body_size: reader.size("dapr.io/max-body-size"),
            http_read_buffer: reader.optional_integer("dapr.io/http-read-buffer-size"),
            read_buffer: reader.size("dapr.io/read-buffer-size"),
        }
    }
}

/// Returns a size in bytes from a quantity, or else from its older form, which counts in `unit`.
fn size(quantity: &str, older: Option<i64>, unit: i64) -> Option<i64> {
    let bytes = quantity.parse().ok().and_then(Quantity::units);
    let bytes = bytes.or_else(|| older?.checked_mul(unit));
    bytes.filter(|bytes| *bytes > 0)
}

// === impl Shutdown ===

impl Shutdown {
    /// Returns `dapr.io/block-shutdown-duration` in whole seconds, or 0 if it is not set.
    pub(crate) fn block_seconds(&self) -> u64 {
        let block = self.block.as_deref().and_then(|block| block.parse().ok());
        let block = block.and_then(GoDuration::as_std);
        block.unwrap_or_default().as_secs()
    }

    pub(super) fn read(reader: &mut Reader<'_>, default_delay: u32) -> Self {
        Self {
            grace: reader.integer("dapr.io/graceful-shutdown-seconds", -1),
            block: reader.optional_duration("dapr.io/block-shutdown-duration"),
            delay: reader.integer(SHUTDOWN_DELAY, default_delay),
            no_init_endpoints: reader.optional_text("dapr.io/disable-init-endpoints"),
        }
    }
}

/// Returns the default shutdown delay, in seconds. The default applies if the pod has no delay
/// annotation.
///
/// Some pods must terminate before their replacement is created, so their workload has one pod
/// fewer during the delay. For these pods, the delay is capped at [`SHORT_DELAY`].
pub(super) fn default_delay(config: &SidecarConfig, pod: &Metadata) -> u32 {
    let max_delay = if pod.terminates_before_replacement() {
        SHORT_DELAY
    } else {
        u32::MAX
    };
    config.shutdown_delay.min(max_delay)
}
