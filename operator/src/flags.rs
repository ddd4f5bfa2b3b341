//! Command-line flags of the operator.

use std::num::ParseIntError;
use std::path::PathBuf;

use clap::Parser;
use trilby_config::GoDuration;
use trilby_model::shared::Mode;
use trilby_operator_core::status::Readiness;
use trilby_operator_core::watchdog::Schedule;
use trilby_sidecar::Defaults;

/// Run the Dapr operator
#[derive(Parser, Clone, Debug)]
#[command(name = "operator")]
// The flattened `trilby_runtime::Flags` would otherwise create a second group with this name.
#[group(skip)]
#[expect(clippy::struct_excessive_bools, reason = "one field for each flag")]
pub struct Flags {
    /// Name of the Configuration resource that holds the control plane settings
    #[arg(long, default_value = "daprsystem")]
    pub config: String,
    /// Interval for evicting pods that are missing their sidecar: a duration such as 1m, "once", or
    /// 0 to disable eviction
    #[arg(long, default_value = "0")]
    pub watch_interval: Schedule,
    /// Maximum number of pods without a sidecar to evict per minute; 0 or less means no limit
    #[arg(long, default_value_t = 20, allow_negative_numbers = true)]
    pub max_pod_restarts_per_minute: i64,
    /// Run the controllers without leader election
    #[arg(long)]
    pub disable_leader_election: bool,
    /// Do not create Services for Dapr-enabled workloads
    #[arg(long)]
    pub disable_service_reconciler: bool,
    /// Do not update CRDs that are older than this release
    #[arg(long)]
    pub disable_crd_updates: bool,
    /// Do not validate Dapr resources in the admission webhook
    #[arg(long)]
    pub disable_resource_validation: bool,
    /// Do not write status conditions, and do not publish Events about resources, pod templates or
    /// missing sidecars
    #[arg(long)]
    pub disable_resource_status: bool,
    /// Report a resource as not ready while a Secret or Component that it needs is missing, and
    /// write status.observedGeneration
    #[arg(long)]
    pub strict_readiness: bool,
    /// Send a changed Component to one sidecar of each app first, and withhold a changed resource
    /// from the other sidecars if that sidecar exits
    #[arg(long)]
    pub enable_canary: bool,
    /// Default mode if neither a workload nor its namespace has the trilby.dev/mode annotation. Set
    /// this flag only if shared instances are enabled
    #[arg(long)]
    pub default_mode: Option<Mode>,
    /// Default annotations of the sidecar injector, as a JSON object. They can determine whether a
    /// workload uses a shared instance
    #[arg(long, default_value = "{}")]
    pub sidecar_defaults: Defaults,
    /// Namespace to watch; all namespaces if empty
    #[arg(long, default_value = "")]
    pub watch_namespace: String,
    /// Also create Services for Argo Rollouts
    #[arg(long)]
    pub enable_argo_rollout_service_reconciler: bool,
    /// Label pods that have a sidecar, so that the watchdog does not check them again
    #[arg(long)]
    pub watchdog_can_patch_pod_labels: bool,
    /// Path of the PEM file with the trust anchors (root CA certificates)
    #[arg(long, default_value = "/var/run/secrets/dapr.io/tls/ca.crt")]
    pub trust_anchors_file: PathBuf,
    /// Port of the gRPC API for sidecars
    #[arg(long, default_value_t = 6500)]
    pub port: u16,
    /// Listen address of the gRPC API for sidecars; all interfaces if empty
    #[arg(long, default_value = "")]
    pub listen_address: String,
    /// Port of the conversion and validation webhooks; 0 or less means 9443
    #[arg(long, default_value = "19443", value_parser = webhook_port)]
    pub webhook_server_port: u16,
    /// Listen address of the conversion and validation webhooks; all interfaces if empty
    #[arg(long, default_value = "")]
    pub webhook_server_listen_address: String,
    /// Ignored; accepted for compatibility with Dapr. The operator never resyncs its watches
    #[arg(long, default_value = "0s")]
    pub cache_sync_period: GoDuration,
    /// Path of the kubeconfig file
    #[arg(long)]
    pub kubeconfig: Option<PathBuf>,
    /// Logging, health and metrics flags
    #[command(flatten)]
    pub process: trilby_runtime::Flags,
}

// === impl Flags ===

impl Flags {
    /// Returns what the `Ready` condition of a resource depends on.
    pub(crate) const fn readiness(&self) -> Readiness {
        if self.strict_readiness {
            Readiness::Strict
        } else {
            Readiness::Lenient
        }
    }

    /// Returns the namespace to watch, or `None` to watch all namespaces.
    pub(crate) fn watched(&self) -> Option<&str> {
        (!self.watch_namespace.is_empty()).then_some(&*self.watch_namespace)
    }
}

/// Parses the webhook port. As in Dapr's operator, zero or less falls back to 9443.
fn webhook_port(text: &str) -> Result<u16, ParseIntError> {
    match text.parse::<i32>() {
        Ok(..=0) => Ok(9443),
        _ => text.parse(),
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use rstest::rstest;

    use super::*;

    fn parse(args: &str) -> Result<Flags, clap::Error> {
        let args = args.split_whitespace();
        trilby_config::args::parse_from(["operator"].into_iter().chain(args).map(OsString::from))
    }

    /// Checks that the command lines used by Dapr's integration tests and by Dapr's Helm chart are
    /// accepted.
    #[rstest]
    #[case(
        "-log-level=debug -port=1 -listen-address=127.0.0.1 -healthz-port=2 \
         -healthz-listen-address=127.0.0.1 -metrics-port=3 -metrics-listen-address=127.0.0.1 \
         -trust-anchors-file=/tmp/ca.crt -disable-leader-election=true \
         -kubeconfig=/tmp/kubeconfig -webhook-server-port=4 \
         -webhook-server-listen-address=127.0.0.1 -cache-sync-period=1s",
        [1, 4]
    )]
    #[case(
        "--watch-interval 0 --max-pod-restarts-per-minute 20 --log-level info \
         --trust-anchors-file /var/run/secrets/dapr.io/tls/ca.crt --enable-metrics \
         --metrics-port 9090 --watchdog-can-patch-pod-labels",
        [6500, 19443]
    )]
    fn accepts_flags_of_dapr_operator(#[case] args: &str, #[case] ports: [u16; 2]) {
        let flags = parse(args).unwrap();
        assert_eq!([flags.port, flags.webhook_server_port], ports);
        let is_set = |flag| args.contains(flag);
        assert_eq!(flags.disable_leader_election, is_set("leader-election"));
        assert_eq!(flags.watchdog_can_patch_pod_labels, is_set("pod-labels"));
        assert_eq!(flags.config, "daprsystem");
    }

    #[rstest]
    #[case("-webhook-server-port=0", 9443)]
    #[case("-webhook-server-port=-1", 9443)]
    #[case("-webhook-server-port=65535", 65535)]
    fn webhook_port_falls_back_to_default(#[case] arg: &str, #[case] port: u16) {
        assert_eq!(parse(arg).unwrap().webhook_server_port, port);
    }

    #[rstest]
    #[case("-config-path=x")]
    #[case("-webhook-server-port=65536")]
    #[case("-port=many")]
    fn rejects_unknown_flags_and_invalid_values(#[case] arg: &str) {
        assert_eq!(parse(arg).unwrap_err().exit_code(), 2);
    }
}
