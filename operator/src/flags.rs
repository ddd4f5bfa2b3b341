//! What the operator is told on its command line.

use std::num::ParseIntError;
use std::path::PathBuf;

use clap::Parser;
use trilby_config::GoDuration;
use trilby_model::shared::Mode;
use trilby_operator_core::watchdog::Schedule;

/// The operator of Dapr's control plane
#[derive(Parser, Clone, Debug)]
#[command(name = "operator")]
// The flags of the process would make another group of this name.
#[group(skip)]
#[expect(clippy::struct_excessive_bools, reason = "one field for each flag")]
pub struct Flags {
    /// Name of the Configuration with the settings of the control plane
    #[arg(long, default_value = "daprsystem")]
    pub config: String,
    /// How often to evict pods without a sidecar: a duration, once, or 0 for never
    #[arg(long, default_value = "0")]
    pub watch_interval: Schedule,
    /// Most pods without a sidecar to evict in a minute; 0 or less for no limit
    #[arg(long, default_value_t = 20, allow_negative_numbers = true)]
    pub max_pod_restarts_per_minute: i64,
    /// Run the controllers without leader election
    #[arg(long)]
    pub disable_leader_election: bool,
    /// Create no Services for workloads
    #[arg(long)]
    pub disable_service_reconciler: bool,
    /// Do not update CRDs that are older than this release
    #[arg(long)]
    pub disable_crd_updates: bool,
    /// Do not validate resources when they are written
    #[arg(long)]
    pub disable_resource_validation: bool,
    /// Write no conditions, and no Events about resources, pod templates and pods without a sidecar
    #[arg(long)]
    pub disable_resource_status: bool,
    /// trilby.dev/mode of workloads that have none, and whose namespace has none; give it only
    /// where shared instances are on
    #[arg(long)]
    pub default_mode: Option<Mode>,
    /// Watch this namespace only
    #[arg(long, default_value = "")]
    pub watch_namespace: String,
    /// Create Services for Argo Rollouts too
    #[arg(long)]
    pub enable_argo_rollout_service_reconciler: bool,
    /// Label pods that have a sidecar, so that they are not checked again
    #[arg(long)]
    pub watchdog_can_patch_pod_labels: bool,
    /// File with the trust anchors
    #[arg(long, default_value = "/var/run/secrets/dapr.io/tls/ca.crt")]
    pub trust_anchors_file: PathBuf,
    /// Port of the API for sidecars
    #[arg(long, default_value_t = 6500)]
    pub port: u16,
    /// Address of the API for sidecars; all when empty
    #[arg(long, default_value = "")]
    pub listen_address: String,
    /// Port of the conversion webhook; 9443 when zero or less
    #[arg(long, default_value = "19443", value_parser = webhook_port)]
    pub webhook_server_port: u16,
    /// Address of the conversion webhook; all when empty
    #[arg(long, default_value = "")]
    pub webhook_server_listen_address: String,
    /// Accepted for compatibility: watches are never replayed
    #[arg(long, default_value = "0s")]
    pub cache_sync_period: GoDuration,
    /// Path of a kubeconfig
    #[arg(long)]
    pub kubeconfig: Option<PathBuf>,
    /// Logs, health and metrics
    #[command(flatten)]
    pub process: trilby_runtime::Flags,
}

// === impl Flags ===

impl Flags {
    /// The one namespace to watch; all if there is none.
    pub(crate) fn watched(&self) -> Option<&str> {
        Some(&*self.watch_namespace).filter(|it| !it.is_empty())
    }
}

/// What the original's webhook server falls back to.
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

    /// Flags as Dapr's own tests, and its chart, write them.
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
    fn flags_are_those_of_the_original(#[case] args: &str, #[case] ports: [u16; 2]) {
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
    fn the_webhook_has_a_port_to_fall_back_to(#[case] arg: &str, #[case] port: u16) {
        assert_eq!(parse(arg).unwrap().webhook_server_port, port);
    }

    #[rstest]
    #[case("-config-path=x")]
    #[case("-webhook-server-port=65536")]
    #[case("-port=many")]
    fn what_is_unknown_is_refused(#[case] arg: &str) {
        assert_eq!(parse(arg).unwrap_err().exit_code(), 2);
    }
}
