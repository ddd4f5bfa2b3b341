//! What each part is told, as if it were a program of its own.

use std::{
    ffi::OsString,
    path::{Path, PathBuf},
};

use clap::Args;
use trilby_config::GoDuration;
use trilby_scheduler::LimitFlags;

use crate::peers::{Peers, address};

const TEN_YEARS: &str = "87600h";

/// Where a control plane answers.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct Ports {
    /// Port for actors
    #[arg(long = "placement-port", default_value_t = 50005, value_name = "PORT")]
    pub(crate) placement: u16,
    /// Port for jobs, reminders and workflows
    #[arg(long = "scheduler-port", default_value_t = 50006, value_name = "PORT")]
    pub(crate) scheduler: u16,
    /// Port for certificates
    #[arg(long = "sentry-port", default_value_t = 50001, value_name = "PORT")]
    pub(crate) sentry: u16,
    /// Loopback port of the job store, for `dapr scheduler` [default: 2379]
    #[arg(long = "etcd-port", value_name = "PORT")]
    pub(crate) etcd: Option<u16>,
    /// Port of /healthz
    #[arg(long = "healthz-port", default_value_t = 58080, value_name = "PORT")]
    pub(crate) healthz: u16,
    /// Port of the metrics for Prometheus
    #[arg(long = "metrics-port", default_value_t = 59090, value_name = "PORT")]
    pub(crate) metrics: u16,
}

/// What makes a control plane.
pub(crate) struct Settings<'s> {
    /// An address, `localhost` for both loopbacks, or nothing for all.
    pub(crate) listen: &'s str,
    pub(crate) ports: Ports,
    /// The folder of what is kept.
    pub(crate) data: &'s Path,
    pub(crate) log_level: &'s str,
    /// Without, nobody has certificates.
    pub(crate) certificates: Option<Certificates<'s>>,
    /// Without, this machine is alone.
    pub(crate) peers: Option<&'s Peers>,
    /// Overrides placement's default of `--unreachable-host-timeout`.
    pub(crate) unreachable_host_timeout: Option<GoDuration>,
    /// Overrides the scheduler's limits for each namespace.
    pub(crate) limits: Option<&'s LimitFlags>,
}

/// Who gets certificates.
pub(crate) struct Certificates<'s> {
    pub(crate) trust_domain: &'s str,
    /// Whether it takes a token, or everybody is believed.
    pub(crate) needs_token: bool,
}

/// The flags of each part.
pub(crate) struct CommandLines {
    /// With logs, health and metrics of all.
    pub(crate) placement: Vec<OsString>,
    pub(crate) scheduler: Vec<OsString>,
    pub(crate) sentry: Option<Vec<OsString>>,
}

// === impl Settings ===

impl Settings<'_> {
    pub(crate) fn command_lines(&self) -> CommandLines {
        CommandLines {
            placement: self.placement(),
            scheduler: self.scheduler(),
            sentry: self.certificates.as_ref().map(|it| self.sentry(it)),
        }
    }

    /// What tells a daprd of this machine where everything is.
    pub(crate) fn sidecar_flags(&self) -> String {
        let at = |port| match self.peers {
            Some(peers) => peers.addresses(port),
            None => self.here(port),
        };
        let (placement, scheduler) = (at(self.ports.placement), at(self.ports.scheduler));
        let sentry = self.here(self.ports.sentry);
        format!(
            "--enable-mtls --sentry-address {sentry} --placement-host-address {placement} \
             --scheduler-host-address {scheduler}"
        )
    }

    fn placement(&self) -> Vec<OsString> {
        let mut line = self.common("dapr-placement", self.ports.placement);
        line.extend(match self.peers {
            // Nobody has to find this one.
            None => vec![flag("--initial-cluster", "dapr-placement-0=127.0.0.1:0")],
            Some(peers) => vec![
                flag("--id", &peers.own),
                flag("--initial-cluster", peers.election()),
                // Its exit would be that of all parts.
                "--step-down".into(),
            ],
        });
        let timeout = self.unreachable_host_timeout;
        line.extend(timeout.map(|timeout| flag("--unreachable-host-timeout", timeout.to_string())));
        line.extend([
            flag("--log-outputs", "stderr"),
            flag("--log-level", self.log_level),
            flag("--healthz-listen-address", self.listen),
            flag("--healthz-port", self.ports.healthz.to_string()),
            flag("--metrics-port", self.ports.metrics.to_string()),
        ]);
        line
    }

    fn scheduler(&self) -> Vec<OsString> {
        let mut line = self.common("dapr-scheduler", self.ports.scheduler);
        line.push(match self.ports.etcd {
            Some(port) => flag("--etcd-client-port", port.to_string()),
            // The store has no authentication, so a port would bypass tokens and mTLS.
            None => flag("--etcd-client-socket", self.data.join("run/etcd.sock")),
        });
        line.extend(match self.peers {
            None => vec![
                "--etcd-in-process".into(),
                flag("--etcd-data-dir", jobs(self.data)),
            ],
            Some(peers) => vec![
                flag("--id", &peers.own),
                flag("--etcd-initial-cluster", peers.etcd()),
                flag("--etcd-data-dir", etcd_data(self.data)),
                flag("--etcd-migrate-from", jobs(self.data)),
                flag(
                    "--identity-directory-write",
                    self.data.join("etcd-certificate"),
                ),
                flag(
                    "--override-broadcast-host-port",
                    peers.own_address(self.ports.scheduler),
                ),
            ],
        });
        let limits = self.limits.into_iter().flat_map(LimitFlags::arguments);
        line.extend(limits.map(OsString::from));
        line
    }

    fn sentry(&self, certificates: &Certificates<'_>) -> Vec<OsString> {
        let configuration = if certificates.needs_token {
            configuration(self.data)
        } else {
            "/dev/null".into()
        };
        let mut line = vec![
            flag("--port", self.ports.sentry.to_string()),
            flag("--listen-address", self.listen),
            flag("--trust-domain", certificates.trust_domain),
            flag("--config", configuration),
            flag("--issuer-credentials", credentials(self.data)),
            // Outside of a cluster nobody replaces it.
            flag("--root-lifetime", TEN_YEARS),
        ];
        line.extend(self.peers.map(|peers| flag("--schedulers", peers.hosts())));
        line
    }

    /// What placement and the scheduler have in common.
    fn common(&self, name: &str, port: u16) -> Vec<OsString> {
        let mut line = vec![
            flag("--port", port.to_string()),
            flag("--listen-address", self.listen),
        ];
        if let Some(certificates) = &self.certificates {
            line.extend([
                "--tls-enabled".into(),
                flag("--trust-domain", certificates.trust_domain),
                flag("--trust-anchors-file", trust_anchors(self.data)),
                flag("--sentry-address", self.here(self.ports.sentry)),
            ]);
            if certificates.needs_token {
                line.push(flag("--sentry-token-file", token_file(self.data, name)));
            }
        }
        line
    }

    /// How processes of this machine reach a port.
    fn here(&self, port: u16) -> String {
        let host = match self.listen {
            // Not by name: a small system may know none.
            "" | "0.0.0.0" | "::" | "localhost" => "127.0.0.1",
            address => address,
        };
        address(host, port)
    }
}

/// Where a machine that is alone keeps its jobs.
fn jobs(data: &Path) -> PathBuf {
    data.join("jobs")
}

/// Where one of several keeps them.
pub(crate) fn etcd_data(data: &Path) -> PathBuf {
    data.join("etcd")
}

/// Where sentry keeps its keys.
pub(crate) fn credentials(data: &Path) -> PathBuf {
    data.join("certificates")
}

/// What sidecars know sentry by.
pub(crate) fn trust_anchors(data: &Path) -> PathBuf {
    credentials(data).join("ca.crt")
}

/// What a sentry is told that believes tokens alone.
pub(crate) fn configuration(data: &Path) -> PathBuf {
    credentials(data).join("configuration.json")
}

/// Path of the JSON Web Key Set with which sentry validates tokens. It also lists the revocations.
pub(crate) fn token_key_set(data: &Path) -> PathBuf {
    credentials(data).join("tokens.jwks")
}

/// The token of a part.
pub(crate) fn token_file(data: &Path, part: &str) -> PathBuf {
    credentials(data).join(part).with_extension("token")
}

fn flag(name: &str, value: impl Into<OsString>) -> OsString {
    let mut flag = OsString::from(name);
    flag.push("=");
    flag.push(value.into());
    flag
}
