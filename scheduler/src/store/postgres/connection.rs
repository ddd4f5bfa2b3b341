//! Connections to the database, on which every statement has a deadline.
//!
//! The store uses no named statements, session settings, session locks or notifications, so it
//! works behind a connection pooler in transaction mode.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use tokio::{fs, task::JoinSet, time::timeout};
use tokio_postgres::{
    Client, Error, Row,
    config::SslMode,
    types::{ToSql, Type},
};
use tokio_postgres_rustls::MakeRustlsConnect;
use trilby_scheduler_core::election::TERM;

use super::{
    fault::{Cause, Fault},
    url,
};

/// The default deadline of a statement or a connection attempt. The leader could not use a later
/// response to a renewal.
pub(super) const TIMEOUT: Duration = TERM;

/// The parameters of a statement.
pub(super) type Parameters<'p> = &'p [(&'p (dyn ToSql + Sync), Type)];

/// The files that describe how to connect. They are read for each connection, so that a changed
/// password or CA needs no restart.
#[derive(Clone, Debug)]
pub(crate) struct Connector {
    pub(crate) url_file: PathBuf,
    pub(crate) ca_file: Option<PathBuf>,
}

/// An open connection. Dropping it closes the socket.
///
/// A statement is never canceled. PostgreSQL reports success if a commit is canceled while it waits
/// for a synchronous standby.
#[derive(Debug)]
pub(super) struct Connection {
    client: Client,
    /// Contains the task that reads and writes the socket.
    driver: JoinSet<Result<(), Error>>,
}

// === impl Connector ===

impl Connector {
    pub(super) async fn connect(&self) -> Result<Connection, Fault> {
        let text = fs::read_to_string(&self.url_file).await;
        let text = text.map_err(|error| unreadable(Cause::Url, &self.url_file, &error))?;
        let url = url::parse(&text)?;
        let roots = match self.ca_file.as_ref().or(url.ca_file.as_ref()) {
            _ if url.config.get_ssl_mode() == SslMode::Disable => Vec::new(),
            Some(file) => read_certificates(file).await?,
            None => rustls_native_certs::load_native_certs().certs,
        };
        let connecting = Box::pin(url.config.connect(tls(roots)));
        let (client, socket) = within(TIMEOUT, connecting).await?;
        let mut driver = JoinSet::new();
        driver.spawn(socket);
        Ok(Connection { client, driver })
    }
}

async fn read_certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, Fault> {
    let pem = fs::read(file).await;
    let pem = pem.map_err(|error| unreadable(Cause::Certificate, file, &error))?;
    let certificates: Result<_, _> = CertificateDer::pem_slice_iter(&pem).collect();
    certificates.map_err(|error| unreadable(Cause::Certificate, file, &error))
}

fn unreadable(cause: Cause, file: &Path, error: &dyn std::error::Error) -> Fault {
    Fault::new(cause, format!("failed to read {}: {error}", file.display()))
}

fn tls(certificates: Vec<CertificateDer<'static>>) -> MakeRustlsConnect {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates);
    let config = ClientConfig::builder().with_root_certificates(roots);
    MakeRustlsConnect::new(config.with_no_client_auth())
}

// === impl Connection ===

impl Connection {
    /// Executes one statement in its own transaction, and returns after the commit.
    pub(super) async fn query(
        &self,
        statement: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, Fault> {
        self.query_within(TIMEOUT, statement, parameters).await
    }

    /// Like [`Self::query`], with another deadline.
    pub(super) async fn query_within(
        &self,
        limit: Duration,
        statement: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, Fault> {
        within(limit, self.client.query_typed(statement, parameters)).await
    }

    /// Like [`Self::query`], for a statement that returns exactly one row.
    pub(super) async fn query_one(
        &self,
        statement: &str,
        parameters: Parameters<'_>,
    ) -> Result<Row, Fault> {
        only(self.query(statement, parameters).await?)
    }

    /// Executes a script that has no parameters.
    pub(super) async fn execute(&self, script: &str) -> Result<(), Fault> {
        within(TIMEOUT, self.client.batch_execute(script)).await
    }

    pub(super) fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    /// Waits until the server or the network closes the connection.
    pub(super) async fn closed(&mut self) -> Fault {
        match self.driver.join_next().await {
            Some(Ok(Err(error))) => error.into(),
            _ => Fault::new(Cause::Unreachable, "the connection was closed"),
        }
    }
}

/// Returns the row of a statement that returns exactly one.
pub(super) fn only(rows: Vec<Row>) -> Result<Row, Fault> {
    let [row] = rows.try_into().map_err(|_| {
        Fault::new(
            Cause::Other,
            "a table of the schema trilby has lost its only row",
        )
    })?;
    Ok(row)
}

async fn within<T>(
    limit: Duration,
    request: impl Future<Output = Result<T, Error>>,
) -> Result<T, Fault> {
    match timeout(limit, request).await {
        Ok(result) => Ok(result?),
        Err(_) => Err(Fault::new(Cause::Timeout, format!("waited for {limit:?}"))),
    }
}
