//! The control plane services and their command lines, which are the same for Trilby and Dapr.

use std::path::{Path, PathBuf};

use anyhow::Result;
use trilby_test_process::free_ports;

use crate::running::Launch;

/// The Kubernetes namespace of the control plane.
pub(crate) const NAMESPACE: &str = "dapr-system";
/// The trust domain of the control plane.
pub(crate) const TRUST_DOMAIN: &str = "cluster.local";

/// Whether a control plane binary is Trilby's or Dapr's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Implementation {
    Trilby,
    Dapr,
}

/// A control plane service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Service {
    Sentry,
    Placement,
    Injector,
    Operator,
    Scheduler,
}

/// The ports and the working folder of one service process.
#[derive(Clone, Debug)]
pub(crate) struct Site {
    pub(crate) port: u16,
    pub(crate) healthz: u16,
    pub(crate) metrics: u16,
    /// The service's second port: the webhook port for the operator, or the peer port for placement
    /// and the scheduler.
    pub(crate) secondary: u16,
    etcd: u16,
    pub(crate) folder: PathBuf,
}

/// The sentry and the API server that a service connects to.
#[derive(Debug)]
pub(crate) struct Dependencies {
    pub(crate) sentry_address: String,
    /// Path of sentry's trust anchors file.
    pub(crate) anchors: PathBuf,
    pub(crate) kubeconfig: PathBuf,
}

// === impl Implementation ===

impl Implementation {
    pub(crate) const BOTH: [Self; 2] = [Self::Trilby, Self::Dapr];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Trilby => "Trilby",
            Self::Dapr => "Dapr",
        }
    }
}

// === impl Site ===

impl Site {
    pub(crate) fn new(folder: &Path) -> Result<Self> {
        let [port, healthz, metrics, secondary, etcd] = free_ports()?;
        let folder = folder.to_owned();
        Ok(Self {
            port,
            healthz,
            metrics,
            secondary,
            etcd,
            folder,
        })
    }

    /// Returns the path of the trust anchors file in this process's folder. The file exists only if
    /// the process is sentry.
    pub(crate) fn anchors(&self) -> PathBuf {
        self.folder.join("ca.crt")
    }

    fn flags(&self) -> Vec<String> {
        let local = "127.0.0.1";
        vec![
            format!("--port={}", self.port),
            format!("--listen-address={local}"),
            format!("--healthz-port={}", self.healthz),
            format!("--healthz-listen-address={local}"),
            format!("--metrics-port={}", self.metrics),
            format!("--metrics-listen-address={local}"),
        ]
    }
}

// === impl Service ===

impl Service {
    pub(crate) const ALL: [Self; 5] = [
        Self::Sentry,
        Self::Placement,
        Self::Injector,
        Self::Operator,
        Self::Scheduler,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Sentry => "sentry",
            Self::Placement => "placement",
            Self::Injector => "injector",
            Self::Operator => "operator",
            Self::Scheduler => "scheduler",
        }
    }

    /// Returns the paths of the service's binaries, relative to the workspace. Dapr's scheduler
    /// embeds etcd, while Trilby's scheduler needs a separate etcd binary.
    pub(crate) fn programs(self, implementation: Implementation) -> Vec<PathBuf> {
        let folder = match implementation {
            // The tests of this crate run the binaries of the other tests.
            Implementation::Trilby if cfg!(test) => "target/debug",
            Implementation::Trilby => "target/release",
            Implementation::Dapr => ".cache/bin/original",
        };
        let mut programs = vec![Path::new(folder).join(self.name())];
        if self == Self::Scheduler && implementation == Implementation::Trilby {
            programs.push(".cache/bin/scheduler/etcd".into());
        }
        programs
    }

    /// Builds the command line and environment of the service. If `dependencies` is `None`, the
    /// service runs standalone. Sentry ignores `dependencies`.
    pub(crate) fn launch(
        self,
        program: PathBuf,
        site: &Site,
        dependencies: Option<&Dependencies>,
    ) -> Launch {
        let mut arguments = site.flags();
        let mut environment = environment();
        arguments.extend(self.flags(site));
        if let Some(dependencies) = dependencies {
            arguments.extend(self.dependency_flags(dependencies));
            environment.extend(self.variables(dependencies));
        }
        // Keep the log outside the folder, because Dapr's sentry restarts on every write to that
        // folder.
        let log = site.folder.with_extension("log");
        Launch {
            program,
            arguments,
            environment,
            log,
        }
    }

    fn flags(self, site: &Site) -> Vec<String> {
        let folder = site.folder.display();
        match self {
            Self::Sentry => vec![
                format!("--issuer-credentials={folder}"),
                format!("--config={folder}/config.yaml"),
                format!("--trust-domain={TRUST_DOMAIN}"),
            ],
            Self::Placement => vec![
                "--id=bench".into(),
                format!("--initial-cluster=bench=127.0.0.1:{}", site.secondary),
            ],
            Self::Injector => vec![],
            Self::Operator => vec![
                format!("--webhook-server-port={}", site.secondary),
                "--webhook-server-listen-address=127.0.0.1".into(),
                "--disable-leader-election=true".into(),
            ],
            Self::Scheduler => vec![
                format!("--etcd-data-dir={folder}/data"),
                format!("--etcd-client-port={}", site.etcd),
                format!(
                    "--etcd-initial-cluster=dapr-scheduler-server-0=https://127.0.0.1:{}",
                    site.secondary
                ),
                format!("--identity-directory-write={folder}/tls"),
            ],
        }
    }

    /// Returns the flags that connect the service to sentry and the API server.
    fn dependency_flags(self, dependencies: &Dependencies) -> Vec<String> {
        let anchors = format!("--trust-anchors-file={}", dependencies.anchors.display());
        let kubeconfig = format!("--kubeconfig={}", dependencies.kubeconfig.display());
        match self {
            Self::Sentry => vec![],
            Self::Placement | Self::Scheduler => vec![
                "--tls-enabled".into(),
                format!("--sentry-address={}", dependencies.sentry_address),
                format!("--trust-domain={TRUST_DOMAIN}"),
                anchors,
            ],
            Self::Injector => vec![kubeconfig],
            Self::Operator => vec![kubeconfig, anchors],
        }
    }

    /// Returns the environment variables that only the injector needs, such as the address of
    /// sentry.
    fn variables(self, dependencies: &Dependencies) -> Vec<(String, String)> {
        if self != Self::Injector {
            return vec![];
        }
        let anchors = dependencies.anchors.display().to_string();
        vec![
            ("SIDECAR_IMAGE".into(), "daprio/daprd:1.18.2".into()),
            ("DAPR_TRUST_ANCHORS_FILE".into(), anchors),
            (
                "DAPR_CONTROL_PLANE_TRUST_DOMAIN".into(),
                TRUST_DOMAIN.into(),
            ),
            (
                "DAPR_SENTRY_ADDRESS".into(),
                dependencies.sentry_address.clone(),
            ),
        ]
    }
}

/// Returns the environment variables for all services. These variables disable the UID check, which
/// normally stops a service from running as the root user.
pub(crate) fn environment() -> Vec<(String, String)> {
    vec![
        ("NAMESPACE".into(), NAMESPACE.into()),
        (
            "DAPR_UNSAFE_SKIP_CONTAINER_UID_GID_CHECK".into(),
            "true".into(),
        ),
    ]
}
