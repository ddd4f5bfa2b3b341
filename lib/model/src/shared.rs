//! Names and modes of shared instances. A shared instance is a daprd that runs in its own pods and
//! serves all pods of an app.
//!
//! The names of an instance's objects depend only on the app ID (see [`Names`]). The injector can
//! therefore configure pods to use an instance that does not exist yet.

pub(crate) mod function;
pub mod key;
mod mode;
mod names;
pub mod preface;
mod problem;

pub use function::{
    ENABLE, FUNCTION_CONTEXT, FUNCTION_CONTEXTS, SERVICE_MODE, SERVING, STANDALONE,
    function_app_id, wants_dapr,
};
pub use mode::{MODE, Mode, ModeError};
pub use names::Names;
pub use problem::Problem;

/// Label on pods that are bound to a shared instance. The value is the instance's app ID.
pub const BOUND_TO: &str = "trilby.dev/bound-to";
/// Label on pods that have an injected sidecar.
pub const SIDECAR_INJECTED: &str = "dapr.io/sidecar-injected";
/// Label on pods that have a sidecar because they cannot use the shared mode of their namespace or
/// cluster.
pub const SIDECAR_FALLBACK: &str = "trilby.dev/sidecar-fallback";
/// Label on the pods and all other objects of a shared instance. The value is the app ID.
pub const INSTANCE: &str = "trilby.dev/instance";
/// Label on the Deployment or DaemonSet of a shared instance whose app has API keys.
pub const HAS_API_KEYS: &str = "trilby.dev/has-api-keys";

/// Name of the proxy container in the pods of a shared instance.
pub const PROXY: &str = "proxy";
/// Name of the relay container in a bound pod.
pub const RELAY: &str = "trilby-relay";
/// Name of [`RELAY_PORT`]. Only a pod that serves the port declares it, so a Service with this target
/// port reaches no other pod.
pub const RELAY_PORT_NAME: &str = "trilby-mtls";
/// Name of [`RELEASED_RELAY_PORT`].
pub const RELEASED_RELAY_PORT_NAME: &str = "trilby-relay";

/// Annotation that enables TLS on a shared instance's [`HTTP_PORT`] and [`GRPC_PORT`]. The value is
/// the name of a `kubernetes.io/tls` Secret. The annotation has no effect on sidecars, because apps
/// reach them over loopback.
pub const API_TLS_SECRET: &str = "trilby.dev/api-tls-secret";

/// Annotation on the pods of a shared instance that holds the revision of the app's configuration.
/// The revision changes whenever daprd must query the app again.
pub const APP_REVISION: &str = "trilby.dev/app-revision";

/// How long the daprd of a shared instance waits for the app's list of input bindings, as a Go duration.
/// daprd asks only once, and the proxy holds that request until a pod responds.
pub const BINDING_QUERY_TIMEOUT: &str = "1h";

/// Key in a shared instance's Secret. It holds the API token that new pods receive as
/// `DAPR_API_TOKEN`.
pub const TOKEN: &str = "token";
/// Key in a shared instance's Secret. It holds all API tokens that are still valid, one per line.
pub const ACCEPTED: &str = "accepted";
/// Key in a shared instance's Secret. It holds the token that the instance sends to the app
/// (`APP_API_TOKEN`).
pub const APP_TOKEN: &str = "app-token";
/// Key in a shared instance's Secret. It holds the token that daprd requires from its proxy.
pub const DAPRD_TOKEN: &str = "daprd-token";
/// Key in a shared instance's Secret. It holds the secrets from which the relays and the proxies
/// derive their TLS keys, one per line: the next, the current and the previous one.
pub const RELAY_KEYS: &str = "relay-keys";

/// Port on which a shared instance serves daprd's HTTP API to apps.
pub const HTTP_PORT: u16 = 3500;
/// Port on which a shared instance serves daprd's gRPC API to apps.
pub const GRPC_PORT: u16 = 50001;
/// Port on which a shared instance serves clients with API keys. It serves HTTP, gRPC and tunnels.
pub const KEY_PORT: u16 = 3520;
/// Second Service port for [`KEY_PORT`]. It tells a Gateway to use HTTP/2, which gRPC requires.
pub const KEY_GRPC_PORT: u16 = 3521;
/// Loopback port that serves the same as [`KEY_PORT`] without a key. `trilby connect` reaches it by
/// port forwarding, which Kubernetes RBAC authorizes. Each connection starts with a [`preface`].
pub const PORT_FORWARD_PORT: u16 = 3522;
/// Port on which the replicas of a shared instance call each other.
pub const REPLICA_PORT: u16 = 3523;
/// Port on which a relay without TLS receives calls. A pod keeps its relay when Trilby is upgraded.
pub const RELEASED_RELAY_PORT: u16 = 3524;
/// Port on which a relay and a replica of its instance receive each other's calls, with mutual TLS.
pub const RELAY_PORT: u16 = 3525;
/// Port of the proxy's metrics endpoint. daprd serves its metrics on a separate port.
pub const PROXY_METRICS_PORT: u16 = 9091;
/// Port of the proxy's health endpoints, on the pod IP.
pub const PROXY_HEALTH_PORT: u16 = 3511;
/// Loopback port on which the proxy receives daprd's calls to the app. daprd uses this port as its
/// app port.
pub const FORWARDER_PORT: u16 = 3510;
