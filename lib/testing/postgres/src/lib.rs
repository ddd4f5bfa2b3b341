//! Runs PostgreSQL for tests, as an unprivileged user and with TLS.

#![expect(
    clippy::missing_errors_doc,
    reason = "any error fails the test, so callers do not distinguish errors"
)]

mod archive;
mod patroni;
mod pgbouncer;
mod programs;
mod server;
mod standby;
mod volume;

use std::{
    env,
    fs::{self, Permissions},
    net::Ipv4Addr,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result};
use rustix::process::Signal;
use tempfile::TempDir;
use trilby_packaging::command::output;

use self::server::Server;
pub use self::{
    patroni::Patroni,
    pgbouncer::PgBouncer,
    programs::{VERSION_VARIABLE, ensure, ensure_version},
    volume::SmallVolume,
};
use trilby_test_process::free_ports;
use trilby_test_tools::Certificates;

/// The role in [`Postgres::url`]. It owns [`DATABASE`] and has no other privileges.
pub const ROLE: &str = "scheduler";
/// The password of [`ROLE`]. It is unusual enough to search logs for it.
pub const PASSWORD: &str = "s3cret-Zq7vK2";
/// The database in [`Postgres::url`].
pub const DATABASE: &str = "jobs";
const REPLICATION_ROLE: &str = "replicator";

/// The superuser has no password, so it can connect only through the Unix socket.
const AUTHENTICATION: &str = "local all all trust
local replication all trust
host all all all scram-sha-256
host replication all all scram-sha-256
";

/// Where and how a [`Postgres`] runs.
#[derive(Clone, Debug)]
pub struct Options {
    /// The listen address, which is also the only name in the certificate. Defaults to loopback.
    pub address: Ipv4Addr,
    /// The name of the network namespace to run in, as in `ip netns`.
    pub namespace: Option<String>,
    /// The directory in which the server's directory is created. All users must be able to enter
    /// it. Defaults to the system's temporary directory.
    pub parent: PathBuf,
    /// Additional lines of `postgresql.conf`, such as `shared_buffers = 1GB`.
    pub settings: Vec<String>,
}

/// A PostgreSQL server. Dropping this value stops the server and removes its files.
#[derive(Debug)]
pub struct Postgres {
    /// The running server, or `None` until [`Postgres::restart`].
    server: Option<Server>,
    directory: TempDir,
    programs: PathBuf,
    options: Options,
    port: u16,
}

/// Returns the URL of [`DATABASE`] on `hosts`, a comma-separated list of `host:port`.
pub fn url(hosts: &str) -> String {
    format!("postgres://{ROLE}:{PASSWORD}@{hosts}/{DATABASE}")
}

/// Creates a temporary directory that all users can enter.
fn public_directory(parent: &Path) -> Result<TempDir> {
    let directory = tempfile::Builder::new()
        .prefix("trilby-postgres-")
        .permissions(Permissions::from_mode(0o755))
        .tempdir_in(parent)?;
    Ok(directory)
}

// === impl Options ===

impl Default for Options {
    fn default() -> Self {
        Self {
            address: Ipv4Addr::LOCALHOST,
            namespace: None,
            parent: env::temp_dir(),
            settings: Vec::new(),
        }
    }
}

// === impl Postgres ===

impl Postgres {
    /// Starts a server on a free loopback port, and creates [`ROLE`] and [`DATABASE`]. Installs
    /// Debian's packages if they are missing.
    pub fn start(workspace: &Path) -> Result<Self> {
        Self::start_with(workspace, Options::default())
    }

    /// Like [`Self::start`], but with the given options.
    pub fn start_with(workspace: &Path, options: Options) -> Result<Self> {
        let mut postgres = Self::prepare(ensure(workspace)?, options, None)?;
        let mut initdb = postgres.command("initdb");
        initdb.args(["--no-sync", "--no-locale", "--encoding=UTF8"]);
        output(
            initdb
                .arg("--username=postgres")
                .arg(postgres.data_directory()),
        )?;
        postgres.restart()?;
        let statements = [
            format!("CREATE ROLE {ROLE} LOGIN PASSWORD '{PASSWORD}'"),
            format!("CREATE ROLE {REPLICATION_ROLE} LOGIN REPLICATION PASSWORD '{PASSWORD}'"),
            format!("CREATE DATABASE {DATABASE} OWNER {ROLE}"),
        ];
        for statement in statements {
            postgres.sql_in("postgres", &statement)?;
        }
        programs::check_version(&postgres.sql("SHOW server_version")?)?;
        Ok(postgres)
    }

    /// Returns the URL with which a scheduler connects. The URL does not name [`Self::ca_file`].
    pub fn url(&self) -> String {
        url(&self.host())
    }

    /// Returns the server's `host:port`.
    pub fn host(&self) -> String {
        format!("{}:{}", self.options.address, self.port)
    }

    /// Returns the path of the CA certificate that verifies the server.
    pub fn ca_file(&self) -> PathBuf {
        Certificates::in_folder(self.directory()).certificate("ca")
    }

    /// Returns the directory that holds all files of the server. The server may write to it.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the server's data directory.
    pub fn data_directory(&self) -> PathBuf {
        self.file("data")
    }

    /// Returns the path of the server's log.
    pub fn log_file(&self) -> PathBuf {
        self.file("postgres.log")
    }

    /// Returns the ID of the server's main process. Fails if the server is down.
    pub fn pid(&self) -> Result<u32> {
        Ok(self.running()?.pid())
    }

    /// Runs SQL in [`DATABASE`] as the superuser. Returns a line for each row, with `|` between the
    /// columns and without a final newline.
    pub fn sql(&self, statements: &str) -> Result<String> {
        self.sql_in(DATABASE, statements)
    }

    /// Like [`Self::sql`], but in another database.
    pub fn sql_in(&self, database: &str, statements: &str) -> Result<String> {
        let rows = output(&mut self.psql(database, statements));
        let rows = rows.with_context(|| format!("failed to run `{statements}`"))?;
        Ok(rows.trim_end().to_owned())
    }

    /// Returns the command that [`Self::sql_in`] runs.
    pub fn psql(&self, database: &str, statements: &str) -> Command {
        let mut psql = self.session(database);
        psql.args(["--command", statements]);
        psql
    }

    /// Like [`Self::psql`], but the command reads its statements from its input.
    pub fn session(&self, database: &str) -> Command {
        let mut psql = self.client("psql");
        psql.args(["--no-psqlrc", "--quiet", "--no-align", "--tuples-only"]);
        psql.args(["--dbname", database]);
        psql
    }

    /// Changes a setting with `ALTER SYSTEM`, and makes the server reload its configuration.
    pub fn set(&self, name: &str, value: &str) -> Result<()> {
        self.sql(&format!("ALTER SYSTEM SET {name} = '{value}'"))?;
        self.sql("SELECT pg_reload_conf()").map(drop)
    }

    /// Returns a command for one of PostgreSQL's client programs, such as `pg_dump`, that connects
    /// to this server as the superuser.
    pub fn client(&self, program: &str) -> Command {
        let mut command = self.command(program);
        command.env("PGHOST", self.directory());
        command.env("PGPORT", self.port.to_string());
        command.env("PGUSER", "postgres");
        command.env("PGCONNECT_TIMEOUT", "10");
        command
    }

    /// Shuts the server down cleanly, and closes all its connections.
    pub fn stop(&mut self) -> Result<()> {
        let server = self.server.take().context("the server is down")?;
        server.shut_down(Signal::INT)
    }

    /// Sends SIGKILL to all processes of the server. WAL that is still in memory is lost.
    pub fn kill(&mut self) {
        self.server = None;
    }

    /// Starts the server on its previous port, and waits until it accepts connections. A server
    /// that is still running is killed first.
    pub fn restart(&mut self) -> Result<()> {
        self.kill();
        let mut postgres = self.command("postgres");
        postgres.arg("-D").arg(self.directory());
        let is_ready = || output(&mut self.client("pg_isready")).is_ok();
        self.server = Some(Server::start(postgres, &self.log_file(), is_ready)?);
        Ok(())
    }

    /// Suspends all processes of the server. The kernel still accepts connections and data.
    pub fn freeze(&self) -> Result<()> {
        self.running()?.signal_all(Signal::STOP).map(drop)
    }

    /// Reverts [`Self::freeze`].
    pub fn thaw(&self) -> Result<()> {
        self.running()?.signal_all(Signal::CONT).map(drop)
    }

    /// Creates the server's directory, with a certificate and a configuration but without data. The
    /// certificate is issued by the CA of `peer`, or else by a new CA.
    fn prepare(programs: PathBuf, options: Options, peer: Option<&Self>) -> Result<Self> {
        let directory = public_directory(&options.parent)?;
        let pki = Certificates::in_folder(directory.path());
        if let Some(peer) = peer {
            fs::copy(peer.ca_file(), pki.certificate("ca"))?;
            fs::copy(
                Certificates::in_folder(peer.directory()).key("ca"),
                pki.key("ca"),
            )?;
        } else {
            pki.create_ca()?;
        }
        pki.issue("server", "/CN=postgres", &format!("IP:{}", options.address))?;
        let [port] = free_ports()?;
        let postgres = Self {
            server: None,
            directory,
            programs,
            options,
            port,
        };
        fs::write(postgres.file("pg_hba.conf"), AUTHENTICATION)?;
        fs::write(postgres.file("pg_ident.conf"), "")?;
        fs::write(postgres.file("postgresql.conf"), postgres.configuration())?;
        programs::hand_over(postgres.directory())?;
        Ok(postgres)
    }

    /// Returns `postgresql.conf`. It is outside the data directory, so a base backup does not copy
    /// the address of the primary to its standby.
    fn configuration(&self) -> String {
        let directory = self.directory().display();
        let address = self.options.address;
        let port = self.port;
        let settings = self.options.settings.join("\n");
        format!(
            "data_directory = '{directory}/data'
listen_addresses = '{address}'
port = {port}
unix_socket_directories = '{directory}'
unix_socket_permissions = 0700
ssl = on
ssl_cert_file = '{directory}/server.crt'
ssl_key_file = '{directory}/server.key'
password_encryption = scram-sha-256
shared_buffers = 16MB
wal_keep_size = 128MB
{settings}
"
        )
    }

    fn command(&self, program: &str) -> Command {
        let namespace = self.options.namespace.as_deref();
        programs::unprivileged(&self.programs.join(program), namespace)
    }

    fn file(&self, name: &str) -> PathBuf {
        self.directory().join(name)
    }

    fn running(&self) -> Result<&Server> {
        self.server.as_ref().context("the server is down")
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        if let Some(server) = self.server.take() {
            // Unlike SIGKILL, this lets the server remove its shared memory. If it fails, the
            // server is killed.
            let _ = server.shut_down(Signal::QUIT);
        }
    }
}
