//! The benchmark environment ([`Stage`]). It consists of an API server, a sentry, and copies of the
//! binaries.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use tempfile::TempDir;
use trilby_test_process::Process;
use trilby_test_tools::ApiServer;

use crate::{
    launch::Launch,
    manifests,
    service::{Dependencies, Implementation, Service, Site},
};

/// The environment that stays up while the measured services start and stop. Fields are dropped in
/// declaration order, so the folder is removed last.
#[derive(Debug)]
pub(crate) struct Stage {
    _sentry: Process,
    api_server: ApiServer,
    dependencies: Dependencies,
    daprd: PathBuf,
    folder: TempDir,
}

// === impl Stage ===

impl Stage {
    /// Copies the binaries, and starts sentry and the API server.
    ///
    /// Trilby's and Dapr's services both get their certificates from Trilby's sentry. The
    /// performance of Dapr's sentry therefore cannot affect the results of Dapr's other services.
    pub(crate) async fn start(
        workspace: &Path,
        implementations: &[Implementation],
    ) -> Result<Self> {
        let folder = tempfile::tempdir().context("failed to create a temporary folder")?;
        copy_binaries(workspace, implementations, folder.path())?;
        let site = site(folder.path(), "stage")?;
        let program = binary(folder.path(), Service::Sentry, Implementation::Trilby);
        let launch = Service::Sentry.launch(program, &site, None);
        let (sentry, _) = launch.start_healthy(site.healthz).await?;
        // Use a separate API server instead of the local cluster's, because every injector and
        // operator writes its trust anchors into the cluster's webhook configurations at startup.
        let api_server = ApiServer::start(workspace, folder.path())?;
        let dependencies = Dependencies {
            sentry_address: format!("127.0.0.1:{}", site.port),
            anchors: site.anchors(),
            kubeconfig: api_server.kubeconfig().to_owned(),
        };
        create_objects(&api_server, workspace, &dependencies.sentry_address)?;
        Ok(Self {
            _sentry: sentry,
            api_server,
            dependencies,
            daprd: workspace.join(".cache/bin/daprd"),
            folder,
        })
    }

    /// Prepares a service process and assigns new ports to it. Every start of the service uses the
    /// same folder.
    pub(crate) fn launch(
        &self,
        service: Service,
        implementation: Implementation,
    ) -> Result<(Launch, Site)> {
        let name = format!("{}-{}", service.name(), implementation.name());
        let site = site(self.folder.path(), &name)?;
        let program = self.binary(service, implementation);
        let launch = service.launch(program, &site, Some(&self.dependencies));
        Ok((launch, site))
    }

    /// Creates a subfolder in the benchmark's temporary folder if necessary, and returns the
    /// subfolder's path.
    pub(crate) fn folder(&self, name: &str) -> Result<PathBuf> {
        let folder = self.folder.path().join(name);
        fs::create_dir_all(&folder)?;
        Ok(folder)
    }

    pub(crate) fn binary(&self, service: Service, implementation: Implementation) -> PathBuf {
        binary(self.folder.path(), service, implementation)
    }

    /// Returns the paths of a service's copied binaries.
    pub(crate) fn programs(
        &self,
        service: Service,
        implementation: Implementation,
    ) -> Vec<PathBuf> {
        let binary = self.binary(service, implementation);
        let programs = service.programs(implementation);
        let copied = programs.iter().filter_map(|program| program.file_name());
        copied.map(|name| binary.with_file_name(name)).collect()
    }

    /// Returns the path of the unmodified daprd.
    pub(crate) fn daprd(&self) -> &Path {
        &self.daprd
    }

    pub(crate) fn dependencies(&self) -> &Dependencies {
        &self.dependencies
    }

    pub(crate) fn anchors(&self) -> PathBuf {
        self.dependencies.anchors.clone()
    }

    pub(crate) fn sentry_address(&self) -> String {
        self.dependencies.sentry_address.clone()
    }

    /// Creates the objects in `manifest` on the API server. Error messages refer to the objects as
    /// `name`.
    pub(crate) fn create(&self, name: &str, manifest: &str) -> Result<()> {
        self.api_server.create(name, manifest)
    }

    /// Creates or updates the objects in `manifest`. Error messages refer to the objects as `name`.
    pub(crate) fn apply(&self, name: &str, manifest: &str) -> Result<()> {
        self.api_server.apply(name, manifest)
    }

    /// Returns a token for the service account `account` in the default namespace. The token is
    /// bound to `pod`.
    pub(crate) fn token(&self, account: &str, pod: &str, audience: &str) -> Result<String> {
        self.api_server.token(account, pod, audience)
    }

    pub(crate) fn kubeconfig(&self) -> &Path {
        self.api_server.kubeconfig()
    }
}

/// Creates the Kubernetes objects that the services expect to find in a Dapr installation.
fn create_objects(api_server: &ApiServer, workspace: &Path, sentry: &str) -> Result<()> {
    api_server.create("namespace", &manifests::namespace())?;
    api_server.create("webhook", &manifests::webhook())?;
    api_server.create("validation", &manifests::validation_webhook())?;
    api_server.create("CRDs", &manifests::crds(workspace)?)?;
    api_server.await_crds()?;
    api_server.create("configuration", &manifests::configuration(sentry))
}

fn site(folder: &Path, name: &str) -> Result<Site> {
    let folder = folder.join(name);
    fs::create_dir_all(&folder)?;
    // Only sentry reads this file. It must exist but may be empty.
    fs::write(folder.join("config.yaml"), "")?;
    Site::new(&folder)
}

/// Returns the folder that holds the copies of an implementation's binaries.
fn copies(folder: &Path, implementation: Implementation) -> PathBuf {
    folder.join("bin").join(implementation.name())
}

fn binary(folder: &Path, service: Service, implementation: Implementation) -> PathBuf {
    copies(folder, implementation).join(service.name())
}

/// Copies the binaries, so that a concurrent build cannot change the code that is measured.
fn copy_binaries(
    workspace: &Path,
    implementations: &[Implementation],
    folder: &Path,
) -> Result<()> {
    for &implementation in implementations {
        let destination = copies(folder, implementation);
        fs::create_dir_all(&destination)?;
        let programs = Service::ALL.map(|service| service.programs(implementation));
        for program in programs.into_iter().flatten() {
            let from = workspace.join(&program);
            let name = program.file_name();
            fs::copy(&from, destination.join(name.unwrap_or_default())).with_context(|| {
                format!(
                    "failed to copy {}; run `cargo xtask bench` to build it",
                    from.display()
                )
            })?;
        }
    }
    Ok(())
}
