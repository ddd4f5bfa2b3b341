//! A connection pooler in front of a [`Postgres`].

use std::{fs, net::TcpStream, path::Path};

use anyhow::Result;

use crate::{DATABASE, PASSWORD, Postgres, ROLE, programs, server::Server, url};
use trilby_test_process::free_ports;

/// A PgBouncer in transaction mode. Dropping this value stops it.
#[derive(Debug)]
pub struct PgBouncer {
    _server: Server,
    host: String,
}

impl PgBouncer {
    /// Starts a pooler on a free port, with the address, certificate and password of `postgres`.
    ///
    /// The pooler uses its few server connections in turn, so a client that depends on the state
    /// of a session fails quickly.
    pub fn start(postgres: &Postgres) -> Result<Self> {
        let [port] = free_ports()?;
        let address = postgres.options.address;
        let directory = postgres.directory().display();
        let configuration = format!(
            "[databases]
{DATABASE} = host={address} port={server_port}
[pgbouncer]
listen_addr = {address}
listen_port = {port}
unix_socket_dir =
pool_mode = transaction
default_pool_size = 3
server_round_robin = 1
auth_type = scram-sha-256
auth_file = {directory}/pgbouncer.users
client_tls_sslmode = require
client_tls_cert_file = {directory}/server.crt
client_tls_key_file = {directory}/server.key
",
            server_port = postgres.port,
        );
        let file = postgres.file("pgbouncer.ini");
        fs::write(&file, configuration)?;
        let users = format!("\"{ROLE}\" \"{PASSWORD}\"\n");
        fs::write(postgres.file("pgbouncer.users"), users)?;
        let namespace = postgres.options.namespace.as_deref();
        let mut command = programs::unprivileged(Path::new(programs::PGBOUNCER), namespace);
        command.arg(file);
        let is_ready = || TcpStream::connect((address, port)).is_ok();
        Ok(Self {
            _server: Server::start(command, &postgres.file("pgbouncer.log"), is_ready)?,
            host: format!("{address}:{port}"),
        })
    }

    /// Returns the URL with which a scheduler connects through the pooler.
    pub fn url(&self) -> String {
        url(&self.host)
    }
}
