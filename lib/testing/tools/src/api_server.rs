//! A temporary Kubernetes API for tests: etcd and kube-apiserver, without nodes or controllers.

use crate::certificates::Certificates;
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use trilby_packaging::command::output;
use trilby_test_process::{CommandLine, Process, free_ports, until};

/// Maximum time to wait for readiness. Long enough for a large cluster on a heavily loaded host.
const READY_TIMEOUT: Duration = Duration::from_mins(3);
/// The administrator's bearer token. The token is only sent over loopback, and only this server
/// accepts it.
const TOKEN: &str = "admin";
/// The subfolder for the data and logs of both processes.
const SUBFOLDER: &str = "kubernetes";
const LOG_FILE: &str = "kube-apiserver.log";
const CA_FILE: &str = "apiserver.crt";

/// A running API server, independent of the local cluster. Dropping it stops the API server first,
/// then etcd.
#[derive(Debug)]
pub struct ApiServer {
    server: Process,
    _etcd: Process,
    /// The command that starts the API server.
    command: Command,
    bin: PathBuf,
    folder: PathBuf,
    kubeconfig: PathBuf,
    port: u16,
}

// === impl ApiServer ===

impl ApiServer {
    /// Starts etcd and the API server on free ports, and waits until the API server is ready. Both
    /// processes write their data and logs to `folder`. The binaries in
    /// [`crate::Group::Kubernetes`] must be installed.
    ///
    /// # Errors
    /// Fails if a process cannot be started, or if the API server exits or is not ready within
    /// three minutes.
    pub fn start(workspace: &Path, folder: &Path) -> Result<Self> {
        Self::start_with_flags(workspace, folder, &["--authorization-mode=AlwaysAllow"])
    }

    /// Like [`Self::start`], but with additional flags for the API server, such as
    /// `--authorization-mode=RBAC`.
    ///
    /// # Errors
    /// Fails for the same reasons as [`Self::start`].
    pub fn start_with_flags(workspace: &Path, folder: &Path, flags: &[&str]) -> Result<Self> {
        let bin = workspace.join(".cache/bin");
        let folder = folder.join(SUBFOLDER);
        fs::create_dir_all(&folder)?;
        let [clients, peers, port] = free_ports()?;
        let arguments = CommandLine::etcd(&folder.join("etcd"), clients, peers);
        let arguments = arguments.with(["--unsafe-no-fsync", "--log-level=warn"]);
        let etcd = Process::start(
            &mut command(&bin, "etcd", arguments),
            &folder.join("etcd.log"),
        )?;
        Certificates::in_folder(&folder).create_signing_key("accounts")?;
        let user = format!("{TOKEN},admin,admin,\"system:masters\"\n");
        fs::write(folder.join("tokens.csv"), user)?;
        let mut arguments = server_arguments(&folder, clients, port);
        arguments.extend(flags.iter().map(ToString::to_string));
        let mut command = command(&bin, "kube-apiserver", arguments);
        let server = Process::start(&mut command, &folder.join(LOG_FILE))?;
        let kubeconfig = folder.join("kubeconfig");
        fs::write(&kubeconfig, admin_kubeconfig(&folder, port).to_string())?;
        let mut started = Self {
            server,
            _etcd: etcd,
            command,
            bin,
            folder,
            kubeconfig,
            port,
        };
        until("the API server is ready", READY_TIMEOUT, || {
            started.is_ready()
        })?;
        Ok(started)
    }

    /// Returns etcd's data directory for a server that is started in `folder`. The server keeps any
    /// data that the directory already contains.
    pub fn data_directory(folder: &Path) -> PathBuf {
        folder.join(SUBFOLDER).join("etcd")
    }

    /// Kills the API server. etcd keeps running.
    ///
    /// # Errors
    /// Fails if the process cannot be killed.
    pub fn kill(&mut self) -> Result<()> {
        self.server.kill()
    }

    /// Starts the API server on the same port after [`Self::kill`]. Does not wait until the API
    /// server is ready.
    ///
    /// # Errors
    /// Fails if the process cannot be started.
    pub fn start_again(&mut self) -> Result<()> {
        self.server = Process::start(&mut self.command, &self.folder.join(LOG_FILE))?;
        Ok(())
    }

    /// Returns the process ID of the API server.
    pub fn pid(&self) -> u32 {
        self.server.pid()
    }

    /// Returns the port on which the API server listens at 127.0.0.1.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the path of the file that clients use to verify the API server's certificate.
    pub fn ca_file(&self) -> PathBuf {
        self.folder.join(CA_FILE)
    }

    /// Returns the path of the administrator's kubeconfig.
    pub fn kubeconfig(&self) -> &Path {
        &self.kubeconfig
    }

    /// Creates all objects in a manifest. `name` identifies the manifest in error messages.
    ///
    /// # Errors
    /// Fails if an object is rejected or already exists.
    pub fn create(&self, name: &str, manifest: &str) -> Result<()> {
        self.send(&["create"], name, manifest).map(drop)
    }

    /// Creates or updates all objects in a manifest.
    ///
    /// # Errors
    /// Fails if an object is rejected.
    pub fn apply(&self, name: &str, manifest: &str) -> Result<()> {
        self.send(&["apply"], name, manifest).map(drop)
    }

    /// Like [`Self::apply`], but applies on the server side and overwrites the fields of other
    /// managers. Unlike client-side apply, this works for objects of any size.
    ///
    /// # Errors
    /// Fails if an object is rejected.
    pub fn overwrite(&self, name: &str, manifest: &str) -> Result<()> {
        let args = ["apply", "--server-side", "--force-conflicts"];
        self.send(&args, name, manifest).map(drop)
    }

    /// Applies a manifest as a server-side dry run and returns kubectl's output for each object.
    ///
    /// # Errors
    /// Fails if an object would be rejected.
    pub fn dry_run(&self, name: &str, manifest: &str) -> Result<String> {
        let args = ["apply", "--server-side", "--dry-run=server"];
        self.send(&args, name, manifest)
    }

    /// Returns a pod-bound token for a service account in the default namespace.
    ///
    /// # Errors
    /// Fails if the service account or the pod does not exist.
    pub fn token(&self, account: &str, pod: &str, audience: &str) -> Result<String> {
        let mut kubectl = self.kubectl();
        kubectl.args(["create", "token", account, "--bound-object-kind=Pod"]);
        kubectl.args(["--bound-object-name", pod, "--audience", audience]);
        Ok(output(&mut kubectl)?.trim().to_owned())
    }

    /// Waits until all CRDs are established.
    ///
    /// # Errors
    /// Fails if the CRDs are not established within 30 s.
    pub fn await_crds(&self) -> Result<()> {
        let mut kubectl = self.kubectl();
        let wait = ["wait", "--for=condition=Established", "crd", "--all"];
        output(kubectl.args(wait)).map(drop)
    }

    /// Returns a `kubectl` command that runs as the administrator.
    pub fn kubectl(&self) -> Command {
        let mut kubectl = Command::new(self.bin.join("kubectl"));
        kubectl.arg("--kubeconfig").arg(&self.kubeconfig);
        kubectl
    }

    fn send(&self, args: &[&str], name: &str, manifest: &str) -> Result<String> {
        let file = self.folder.join(name).with_extension("yaml");
        fs::write(&file, manifest)?;
        let mut kubectl = self.kubectl();
        output(kubectl.args(args).arg("--filename").arg(file))
            .with_context(|| format!("failed to {} {name}", args.join(" ")))
    }

    fn is_ready(&mut self) -> Result<Option<()>> {
        self.server.check_alive()?;
        let probe = ["get", "--raw=/readyz", "--request-timeout=2s"];
        Ok(output(self.kubectl().args(probe)).is_ok().then_some(()))
    }
}

/// Returns the command for a program in `bin`, with an empty environment.
fn command(bin: &Path, name: &str, arguments: impl IntoIterator<Item = String>) -> Command {
    let mut command = Command::new(bin.join(name));
    command.args(arguments).env_clear();
    command
}

/// Returns the API server's flags. The API server generates its own serving certificate and writes
/// the CA certificate to the same file.
fn server_arguments(folder: &Path, etcd: u16, port: u16) -> Vec<String> {
    let folder = folder.display();
    vec![
        format!("--etcd-servers=http://127.0.0.1:{etcd}"),
        format!("--secure-port={port}"),
        "--bind-address=127.0.0.1".into(),
        "--advertise-address=127.0.0.1".into(),
        "--endpoint-reconciler-type=none".into(),
        "--allow-privileged=true".into(),
        "--service-cluster-ip-range=10.77.0.0/24,fd00:77::/112".into(),
        format!("--cert-dir={folder}"),
        format!("--service-account-key-file={folder}/accounts.key"),
        format!("--service-account-signing-key-file={folder}/accounts.key"),
        "--service-account-issuer=https://kubernetes.default.svc".into(),
        format!("--token-auth-file={folder}/tokens.csv"),
        "--profiling=false".into(),
    ]
}

/// Returns the administrator's kubeconfig.
fn admin_kubeconfig(folder: &Path, port: u16) -> Value {
    let name = "local";
    json!({
        "apiVersion": "v1", "kind": "Config", "current-context": name,
        "clusters": [{"name": name, "cluster": {
            "server": format!("https://127.0.0.1:{port}"),
            "certificate-authority": folder.join(CA_FILE),
        }}],
        "users": [{"name": name, "user": {"token": TOKEN}}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": name}}],
    })
}
