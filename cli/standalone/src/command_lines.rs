//! Builds the command-line arguments of each service, as if the service ran as a separate program.

use std::{
    ffi::OsString,
    path::{Path, PathBuf},
};

use clap::Args;
use trilby_config::GoDuration;
use trilby_scheduler::LimitFlags;
use trilby_scheduler_backup::admin;

use crate::{
    job_store::{JobStore, etcd_data, jobs, postgres_marker},
    peers::{Peers, address},
};

const TEN_YEARS: &str = "87600h";

/// Ports on which the control plane listens.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct Ports {
    /// Port of the placement service, used by actors
    #[arg(long = "placement-port", default_value_t = 50005, value_name = "PORT")]
    pub(crate) placement: u16,
    /// Port of the scheduler service, used by jobs, reminders and workflows
    #[arg(long = "scheduler-port", default_value_t = 50006, value_name = "PORT")]
    pub(crate) scheduler: u16,
    /// Port of the sentry service, which issues mTLS certificates
    #[arg(long = "sentry-port", default_value_t = 50001, value_name = "PORT")]
    pub(crate) sentry: u16,
    /// Loopback port of the job store's etcd API, used by `dapr scheduler` [default: 2379]
    #[arg(long = "etcd-port", value_name = "PORT")]
    pub(crate) etcd: Option<u16>,
    /// Port of the health endpoint (/healthz)
    #[arg(long = "healthz-port", default_value_t = 58080, value_name = "PORT")]
    pub(crate) healthz: u16,
    /// Port of the Prometheus metrics endpoint
    #[arg(long = "metrics-port", default_value_t = 59090, value_name = "PORT")]
    pub(crate) metrics: u16,
}

/// Settings of a self-hosted control plane, shared by `trilby dev` and `trilby server`.
pub(crate) struct Settings<'s> {
    /// Listen address. The value is an IP address, `localhost` (both the IPv4 and the IPv6 loopback
    /// address), or empty (all addresses).
    pub(crate) listen: &'s str,
    pub(crate) ports: Ports,
    /// Data directory, which holds jobs and certificates.
    pub(crate) data: &'s Path,
    pub(crate) log_level: &'s str,
    /// Settings for sentry. `None` disables sentry and mTLS.
    pub(crate) certificates: Option<Certificates<'s>>,
    /// The hosts of a multi-host control plane. `None` for a single host.
    pub(crate) peers: Option<&'s Peers>,
    /// The `--unreachable-host-timeout` of placement and the scheduler.
    pub(crate) unreachable_host_timeout: Option<GoDuration>,
    /// The oldest daprd version among the sidecars, which decides whether they get leases.
    pub(crate) daprd_version: Option<&'s str>,
    /// Overrides the scheduler's limits for each namespace.
    pub(crate) limits: Option<&'s LimitFlags>,
    /// `None` stores the jobs in the data directory.
    pub(crate) job_store: Option<&'s JobStore>,
    /// If true, `trilby scheduler` can reach the scheduler through a socket in the data directory.
    pub(crate) has_admin_socket: bool,
}

/// Settings that control how sentry issues certificates.
pub(crate) struct Certificates<'s> {
    pub(crate) trust_domain: &'s str,
    /// If true, sentry requires a token. If false, sentry issues any identity to any client.
    pub(crate) needs_token: bool,
}

/// Command-line arguments of each service.
pub(crate) struct CommandLines {
    /// Arguments of placement. They also configure logging, health and metrics for the whole
    /// process.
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
            sentry: self
                .certificates
                .as_ref()
                .map(|certificates| self.sentry(certificates)),
        }
    }

    /// Returns the daprd flags that enable mTLS and connect a daprd on this host to the control
    /// plane.
    pub(crate) fn sidecar_flags(&self) -> String {
        let at = |port| match self.peers {
            Some(peers) => peers.addresses(port),
            None => self.local_address(port),
        };
        let sentry = self.local_address(self.ports.sentry);
        sidecar_flags(
            &sentry,
            &at(self.ports.placement),
            &at(self.ports.scheduler),
        )
    }

    fn placement(&self) -> Vec<OsString> {
        let mut line = self.common("dapr-placement", self.ports.placement);
        line.extend(match self.peers {
            // Use any free port, because a single host has no peers that connect to it.
            None => vec![flag("--initial-cluster", "dapr-placement-0=127.0.0.1:0")],
            Some(peers) => vec![
                flag("--id", &peers.own),
                flag("--initial-cluster", peers.election()),
                // Do not exit on losing leadership, because that would also stop the other
                // services.
                "--step-down".into(),
            ],
        });
        line.extend(self.hold_flag());
        line.extend(
            self.daprd_version
                .map(|version| flag("--daprd-version", version)),
        );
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
        if let Some(peers) = self.peers {
            let address = peers.own_address(self.ports.scheduler);
            line.push(flag("--id", &peers.own));
            line.push(flag("--override-broadcast-host-port", address));
        } else {
            line.push("--advertise-dialed-address".into());
        }
        line.extend(self.postgres_flags().unwrap_or_else(|| self.etcd_flags()));
        if self.job_store.is_some_and(|store| store.scheduler_paused) {
            line.push("--paused".into());
        }
        if self.has_admin_socket {
            line.push(flag("--admin-socket", admin::socket(self.data)));
        }
        let limits = self.limits.into_iter().flat_map(LimitFlags::arguments);
        line.extend(limits.map(OsString::from));
        line.extend(self.hold_flag());
        line
    }

    fn postgres_flags(&self) -> Option<Vec<OsString>> {
        let store = self.job_store?;
        let mut line = vec![flag(
            "--postgres-url-file",
            store.postgres_url_file.as_ref()?,
        )];
        let ca_file = store.postgres_ca_file.as_ref();
        line.extend(ca_file.map(|file| flag("--postgres-ca-file", file)));
        line.push(flag(
            "--postgres-watermark-file",
            postgres_marker(self.data),
        ));
        let accepted = store.postgres_accept_data_loss;
        line.extend(accepted.map(|number| flag("--postgres-accept-data-loss", number.to_string())));
        Some(line)
    }

    fn etcd_flags(&self) -> Vec<OsString> {
        let mut line = vec![match self.ports.etcd {
            Some(port) => flag("--etcd-client-port", port.to_string()),
            // The store has no authentication, so a port would bypass tokens and mTLS.
            None => flag("--etcd-client-socket", self.data.join("run/etcd.sock")),
        }];
        line.extend(match self.peers {
            None => vec![
                "--etcd-in-process".into(),
                flag("--etcd-data-dir", jobs(self.data)),
            ],
            Some(peers) => vec![
                flag("--etcd-initial-cluster", peers.etcd()),
                flag("--etcd-data-dir", etcd_data(self.data)),
                flag("--etcd-migrate-from", jobs(self.data)),
                flag(
                    "--identity-directory-write",
                    self.data.join("etcd-certificate"),
                ),
            ],
        });
        line
    }

    fn hold_flag(&self) -> Option<OsString> {
        let timeout = self.unreachable_host_timeout?;
        Some(flag("--unreachable-host-timeout", timeout.to_string()))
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
            // Use a long lifetime, because nothing rotates the root certificate outside Kubernetes.
            flag("--root-lifetime", TEN_YEARS),
        ];
        line.extend(self.peers.map(|peers| flag("--schedulers", peers.hosts())));
        line
    }

    /// Returns the arguments that placement and the scheduler have in common.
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
                flag("--sentry-address", self.local_address(self.ports.sentry)),
            ]);
            if certificates.needs_token {
                line.push(flag("--sentry-token-file", token_file(self.data, name)));
            }
        }
        line
    }

    /// Returns the address at which processes on this host reach `port`.
    fn local_address(&self, port: u16) -> String {
        let host = match self.listen {
            // Use the IP address, because a minimal system may be unable to resolve `localhost`.
            "" | "0.0.0.0" | "::" | "localhost" => "127.0.0.1",
            address => address,
        };
        address(host, port)
    }
}

/// Returns the daprd flags that enable mTLS and connect to the services at these addresses.
pub(crate) fn sidecar_flags(sentry: &str, placement: &str, scheduler: &str) -> String {
    format!(
        "--enable-mtls --sentry-address {sentry} --placement-host-address {placement} \
         --scheduler-host-address {scheduler}"
    )
}

/// Returns the directory in which sentry stores its keys and certificates.
pub(crate) fn credentials(data: &Path) -> PathBuf {
    data.join("certificates")
}

/// Returns the path of the CA certificate that sidecars use to verify sentry.
pub(crate) fn trust_anchors(data: &Path) -> PathBuf {
    credentials(data).join("ca.crt")
}

/// Returns the path of the sentry configuration that requires token authentication.
pub(crate) fn configuration(data: &Path) -> PathBuf {
    credentials(data).join("configuration.json")
}

/// Returns the path of the JSON Web Key Set that sentry uses to validate tokens. The file also
/// lists token revocations.
pub(crate) fn token_key_set(data: &Path) -> PathBuf {
    credentials(data).join("tokens.jwks")
}

/// Returns the path of the token that a control plane service uses to authenticate to sentry.
pub(crate) fn token_file(data: &Path, service: &str) -> PathBuf {
    credentials(data).join(service).with_extension("token")
}

fn flag(name: &str, value: impl Into<OsString>) -> OsString {
    let mut flag = OsString::from(name);
    flag.push("=");
    flag.push(value.into());
    flag
}
