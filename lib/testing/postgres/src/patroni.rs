//! PostgreSQL servers that Patroni manages, with etcd as its configuration store.

use std::{
    collections::BTreeMap,
    env, fs,
    net::{Ipv4Addr, TcpStream},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result};
use serde::Deserialize;
use serde_json::{Value, json};
use tempfile::TempDir;
use trilby_packaging::command::output;

use crate::{
    AUTHENTICATION, DATABASE, PASSWORD, REPLICATION_ROLE, ROLE, programs, public_directory,
    server::{Server, TIMEOUT},
    url,
};
use trilby_test_process::{free_ports, until};
use trilby_test_tools::Certificates;

const NAMES: [&str; 3] = ["patroni-0", "patroni-1", "patroni-2"];

/// A primary, a synchronous standby and an asynchronous standby. Patroni has its default timeouts.
/// Dropping this value kills all processes and removes their files.
#[derive(Debug)]
pub struct Patroni {
    members: BTreeMap<String, Server>,
    _etcd: Server,
    directory: TempDir,
    /// The `host:port` of each PostgreSQL server.
    hosts: Vec<String>,
}

/// A row of `patronictl list`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Status {
    member: String,
    role: String,
    #[serde(default)]
    state: String,
}

impl Patroni {
    /// Starts the cluster, and creates [`ROLE`] and [`DATABASE`]. Needs root.
    ///
    /// `environment` is a Python virtual environment that contains Patroni. The servers listen on
    /// all addresses, and their certificate names `address`.
    pub fn start(
        workspace: &Path,
        environment: &Path,
        etcd: &Path,
        address: Ipv4Addr,
        logs: &Path,
    ) -> Result<Self> {
        let binaries = programs::ensure(workspace)?;
        let directory = create_files(environment, address)?;
        let ports = free_ports()?;
        let mut patroni = Self {
            members: BTreeMap::new(),
            _etcd: start_etcd(etcd, ports, directory.path(), logs)?,
            directory,
            hosts: Vec::new(),
        };
        for name in NAMES {
            let [api, port] = free_ports()?;
            let configuration = json!({
                "scope": "jobs",
                "name": name,
                "etcd3": {"host": loopback(ports[0])},
                "restapi": {"listen": loopback(api), "connect_address": loopback(api)},
                "bootstrap": bootstrap(&binaries),
                "postgresql": patroni.server_settings(name, port, &binaries),
            });
            fs::write(patroni.configuration_file(name), configuration.to_string())?;
            let log = logs.join(format!("{name}.log"));
            let member = Server::start(patroni.member_command(name), &log, || is_open(api))?;
            patroni.members.insert(name.to_owned(), member);
            patroni.hosts.push(format!("{address}:{port}"));
        }
        patroni.await_primary()?;
        Ok(patroni)
    }

    /// Returns the URL with which a scheduler connects. It lists all servers.
    pub fn url(&self) -> String {
        url(&self.hosts.join(","))
    }

    /// Returns the path of the CA certificate that verifies the servers.
    pub fn ca_file(&self) -> PathBuf {
        Certificates::in_folder(self.directory.path()).certificate("ca")
    }

    /// Waits until all running members have a role and one standby is synchronous. Returns the name
    /// of the primary.
    pub fn await_primary(&self) -> Result<String> {
        self.await_role("Sync Standby")?;
        self.await_role("Leader")
    }

    /// Makes the synchronous standby the primary with `patronictl switchover`.
    pub fn switch_over(&self) -> Result<()> {
        let candidate = self.await_role("Sync Standby")?;
        self.patronictl(&["switchover", "--force", "--candidate", &candidate])
            .map(drop)
    }

    /// Sends SIGKILL to the primary's Patroni and to all processes of its server. They stay down.
    pub fn kill_primary(&mut self) -> Result<()> {
        let primary = self.await_primary()?;
        self.members.remove(&primary);
        Ok(())
    }

    fn await_role(&self, role: &str) -> Result<String> {
        until(&format!("Patroni has a {role}"), TIMEOUT, || {
            let list = self.patronictl(&["list", "--format=json"])?;
            let mut list: Vec<Status> = serde_json::from_str(&list)?;
            list.retain(|status| self.members.contains_key(&status.member));
            let works = |status: &Status| status.role == "Leader" || status.state == "streaming";
            let is_complete = list.len() == self.members.len()
                && list.iter().all(works)
                && list.iter().any(|status| status.role == "Leader");
            if !is_complete {
                return Ok(None);
            }
            let holder = list.into_iter().find(|status| status.role == role);
            Ok(holder.map(|status| status.member))
        })
    }

    fn patronictl(&self, arguments: &[&str]) -> Result<String> {
        let mut command = Command::new("timeout");
        command.arg(TIMEOUT.as_secs().to_string());
        command.arg(self.file("venv/bin/python"));
        command.arg(self.file("venv/bin/patronictl"));
        command.arg("-c").arg(self.configuration_file(NAMES[0]));
        output(command.args(arguments)).context("failed to run patronictl")
    }

    /// Returns the command that runs Patroni as process 1 of its own namespaces, as in a container.
    /// If that process is killed, the kernel kills PostgreSQL and removes its shared memory.
    fn member_command(&self, name: &str) -> Command {
        let python = programs::unprivileged(&self.file("venv/bin/python"), None);
        let mut command = Command::new("unshare");
        command.args(["--pid", "--ipc", "--fork", "--mount-proc"]);
        command.arg(python.get_program()).args(python.get_args());
        command.args(["-m", "patroni"]);
        command.arg(self.configuration_file(name));
        command.current_dir(self.directory.path());
        command
    }

    fn server_settings(&self, name: &str, port: u16, binaries: &Path) -> Value {
        json!({
            "listen": format!("0.0.0.0:{port}"),
            "connect_address": loopback(port),
            "bin_dir": binaries,
            "data_dir": self.file(name),
            "pgpass": self.file(&format!("{name}.pgpass")),
            "pg_hba": AUTHENTICATION.lines().collect::<Vec<_>>(),
            "basebackup": {"checkpoint": "fast"},
            "authentication": {
                "superuser": {"username": "postgres", "password": PASSWORD},
                "replication": {"username": REPLICATION_ROLE, "password": PASSWORD},
            },
            "parameters": {
                "unix_socket_directories": "",
                "dynamic_shared_memory_type": "sysv",
                "password_encryption": "scram-sha-256",
                "ssl": "on",
                "ssl_cert_file": self.file("server.crt"),
                "ssl_key_file": self.file("server.key"),
            },
        })
    }

    fn configuration_file(&self, name: &str) -> PathBuf {
        self.file(&format!("{name}.yaml"))
    }

    fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }
}

/// Creates a directory with the servers' certificate and a copy of the virtual environment. The
/// servers' account may be unable to enter the workspace.
fn create_files(environment: &Path, address: Ipv4Addr) -> Result<TempDir> {
    let directory = public_directory(&env::temp_dir())?;
    let pki = Certificates::in_folder(directory.path());
    pki.create_ca()?;
    pki.issue("server", "/CN=postgres", &format!("IP:{address}"))?;
    programs::hand_over(directory.path())?;
    let mut copy = Command::new("cp");
    copy.arg("--archive").arg(environment);
    output(copy.arg(directory.path().join("venv")))?;
    Ok(directory)
}

/// Returns the settings with which the first member creates the cluster.
fn bootstrap(binaries: &Path) -> Value {
    // Patroni appends a connection string, which `--dbname` receives.
    let create = format!(
        "{psql} -c \"CREATE ROLE {ROLE} LOGIN PASSWORD '{PASSWORD}'\" \
         -c \"CREATE DATABASE {DATABASE} OWNER {ROLE}\" --dbname",
        psql = binaries.join("psql").display(),
    );
    json!({
        "dcs": {"synchronous_mode": true, "postgresql": {"use_pg_rewind": true}},
        "initdb": ["no-locale", "data-checksums", {"encoding": "UTF8"}],
        "post_bootstrap": create,
    })
}

fn start_etcd(etcd: &Path, ports: [u16; 2], directory: &Path, logs: &Path) -> Result<Server> {
    let [client, peer] = ports.map(|port| format!("http://{}", loopback(port)));
    let mut command = Command::new(etcd);
    command.arg("--data-dir").arg(directory.join("etcd"));
    command.args(["--listen-client-urls", &client]);
    command.args(["--advertise-client-urls", &client]);
    command.args(["--listen-peer-urls", &peer]);
    Server::start(command, &logs.join("etcd.log"), || is_open(ports[0]))
}

fn loopback(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

fn is_open(port: u16) -> bool {
    TcpStream::connect(loopback(port)).is_ok()
}
