//! The control plane services and their command lines, which are the same for Trilby and Dapr.

use std::path::{Path, PathBuf};

use anyhow::Result;
use trilby_test_process::{CommandLine, free_ports, injector_environment, programs_folder};

use crate::launch::Launch;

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

    /// Returns the folder of the binaries, relative to the workspace.
    pub(crate) fn folder(self) -> PathBuf {
        match self {
            // The tests of this crate run the binaries of the other tests.
            Self::Trilby if cfg!(test) => programs_folder(),
            Self::Trilby => "target/release".into(),
            Self::Dapr => ".cache/bin/original".into(),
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

    fn flags(&self) -> CommandLine {
        CommandLine::default()
            .listen("127.0.0.1", self.port)
            .monitoring_ports(self.healthz, self.metrics)
            .local_monitoring()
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
        let mut programs = vec![implementation.folder().join(self.name())];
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
        let mut arguments: Vec<_> = site.flags().with(self.flags(site)).into_iter().collect();
        let mut environment = environment();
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

    fn flags(self, site: &Site) -> CommandLine {
        let folder = &site.folder;
        let secondary = format!("127.0.0.1:{}", site.secondary);
        match self {
            Self::Sentry => {
                CommandLine::sentry(folder, &folder.join("config.yaml")).trust_domain(TRUST_DOMAIN)
            }
            Self::Placement => CommandLine::placement("bench", [("bench", secondary)]),
            Self::Injector => CommandLine::default(),
            Self::Operator => CommandLine::operator(site.secondary)
                .flag("webhook-server-listen-address", "127.0.0.1"),
            Self::Scheduler => CommandLine::default()
                .etcd_data(&folder.join("data"))
                .etcd_client_port(site.etcd)
                .etcd_peers([("dapr-scheduler-server-0", format!("https://{secondary}"))])
                .identity_directory(&folder.join("tls")),
        }
    }

    /// Returns the flags that connect the service to sentry and the API server.
    fn dependency_flags(self, dependencies: &Dependencies) -> CommandLine {
        let line = CommandLine::default();
        match self {
            Self::Sentry => line,
            Self::Placement | Self::Scheduler => line
                .mtls(&dependencies.sentry_address, &dependencies.anchors)
                .trust_domain(TRUST_DOMAIN),
            Self::Injector => line.kubeconfig(&dependencies.kubeconfig),
            Self::Operator => line
                .kubeconfig(&dependencies.kubeconfig)
                .trust_anchors(&dependencies.anchors),
        }
    }

    /// Returns the environment variables that only the injector needs, such as the address of
    /// sentry.
    fn variables(self, dependencies: &Dependencies) -> Vec<(String, String)> {
        if self != Self::Injector {
            return vec![];
        }
        let sentry = &dependencies.sentry_address;
        injector_environment(
            "daprio/daprd:1.18.2",
            TRUST_DOMAIN,
            sentry,
            &dependencies.anchors,
        )
        .into()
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
