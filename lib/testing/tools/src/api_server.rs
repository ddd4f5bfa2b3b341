//! A temporary Kubernetes API for tests: etcd and kube-apiserver, without nodes or controllers.

use crate::certificates::Certificates;
use anyhow::{Context, Result, bail};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use trilby_packaging::command::{output, tail};
use trilby_test_process::{free_ports, until};

/// Maximum time to wait for readiness. Long enough for a large cluster on a heavily loaded host.
const READY_TIMEOUT: Duration = Duration::from_mins(3);
/// Number of log lines that an error includes when a process exits.
const LAST_LINES: usize = 8;
/// The administrator's bearer token. The token is only sent over loopback, and only this server
/// accepts it.
const TOKEN: &str = "admin";
/// The subfolder for the data and logs of both processes.
const SUBFOLDER: &str = "kubernetes";
const CA_FILE: &str = "apiserver.crt";

/// A running API server, independent of the local cluster. Dropping it stops the API server first,
/// then etcd.
#[derive(Debug)]
pub struct ApiServer {
    server: Process,
    _etcd: Process,
    bin: PathBuf,
    folder: PathBuf,
    kubeconfig: PathBuf,
    port: u16,
}

/// A child process that is killed on drop.
#[derive(Debug)]
struct Process {
    command: Command,
    child: Child,
    log: PathBuf,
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
        let arguments = etcd_arguments(&folder, clients, peers);
        let etcd = Process::start(&bin, &folder, "etcd", arguments)?;
        Certificates::in_folder(&folder).create_signing_key("accounts")?;
        let user = format!("{TOKEN},admin,admin,\"system:masters\"\n");
        fs::write(folder.join("tokens.csv"), user)?;
        let mut arguments = server_arguments(&folder, clients, port);
        arguments.extend(flags.iter().map(ToString::to_string));
        let server = Process::start(&bin, &folder, "kube-apiserver", arguments)?;
        let kubeconfig = folder.join("kubeconfig");
        fs::write(&kubeconfig, admin_kubeconfig(&folder, port).to_string())?;
        let mut started = Self {
            server,
            _etcd: etcd,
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
        self.server.child = self.server.command.spawn()?;
        Ok(())
    }

    /// Returns the process ID of the API server.
    pub fn pid(&self) -> u32 {
        self.server.child.id()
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
        self.server.alive()?;
        let probe = ["get", "--raw=/readyz", "--request-timeout=2s"];
        Ok(output(self.kubectl().args(probe)).is_ok().then_some(()))
    }
}

// === impl Process ===

impl Process {
    fn start(bin: &Path, folder: &Path, name: &str, arguments: Vec<String>) -> Result<Self> {
        let log = folder.join(name).with_extension("log");
        let log_file = File::create(&log)
            .with_context(|| format!("failed to create the log file of {name}"))?;
        let mut command = Command::new(bin.join(name));
        command.args(arguments).env_clear().stdin(Stdio::null());
        command.stdout(log_file.try_clone()?).stderr(log_file);
        let child = command
            .spawn()
            .with_context(|| format!("failed to start {name}"))?;
        Ok(Self {
            command,
            child,
            log,
        })
    }

    fn kill(&mut self) -> Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }

    /// Checks that the process is still running. If it has exited, returns an error that includes
    /// its last log lines.
    fn alive(&mut self) -> Result<()> {
        let Some(status) = self.child.try_wait()? else {
            return Ok(());
        };
        let log = fs::read_to_string(&self.log).unwrap_or_default();
        let name = self.log.display();
        let last = tail(&log, LAST_LINES);
        bail!("process exited unexpectedly ({status}); last lines of {name}:\n{last}")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // This only fails if the process has already exited.
        let _ = self.kill();
    }
}

fn etcd_arguments(folder: &Path, clients: u16, peers: u16) -> Vec<String> {
    let clients = format!("http://127.0.0.1:{clients}");
    let peers = format!("http://127.0.0.1:{peers}");
    vec![
        format!("--data-dir={}/etcd", folder.display()),
        format!("--listen-client-urls={clients}"),
        format!("--advertise-client-urls={clients}"),
        format!("--listen-peer-urls={peers}"),
        format!("--initial-advertise-peer-urls={peers}"),
        format!("--initial-cluster=default={peers}"),
        "--unsafe-no-fsync".into(),
        "--log-level=warn".into(),
    ]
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
