//! Connections to the database, on which the server and the client limit every statement.
//!
//! The store uses no named statements, session settings, session locks or notifications, so it
//! works behind a connection pooler in transaction mode.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use futures::future::join3;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use tokio::{task::JoinSet, time::timeout};
use tokio_postgres::{
    Client, Error, Row,
    config::SslMode,
    types::{ToSql, Type},
};
use tokio_postgres_rustls::MakeRustlsConnect;
use trilby_scheduler_core::election::TERM;

use super::{
    fault::{Cause, Fault},
    url::{self, Url},
};

/// Timeout for a connection attempt.
const CONNECT_TIMEOUT: Duration = TERM;
/// The client waits at least this long, because no timeout of the server applies to a commit. The
/// leader could not use a later response to a renewal.
const MIN_DEADLINE: Duration = TERM;
/// How much longer than the server's timeout the client waits for a response.
const RESPONSE_TIME: Duration = Duration::from_secs(3);
/// Makes the server abort a statement if the client has gone. The setting needs PostgreSQL 14.
const CHECK_CONNECTION: &str = "DO $$ BEGIN
    PERFORM set_config('client_connection_check_interval', '2s', true);
    EXCEPTION WHEN OTHERS THEN NULL;
    END $$";

/// The times after which the server aborts a statement.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timeouts {
    pub(super) statement: Duration,
    /// The longest wait for one lock.
    pub(super) lock: Duration,
}

/// A parameter of a statement.
pub(super) type Parameter<'p> = (&'p (dyn ToSql + Sync), Type);
pub(super) type Parameters<'p> = &'p [Parameter<'p>];

/// The files that describe how to connect. They are read for each connection, so that a changed
/// password or CA needs no restart.
#[derive(Clone, Debug)]
pub(super) struct Connector {
    pub(super) url_file: PathBuf,
    pub(super) ca_file: Option<PathBuf>,
}

/// An open connection. Dropping it closes the socket.
///
/// The client never cancels a statement. PostgreSQL reports success if a commit is canceled while it waits
/// for a synchronous standby.
#[derive(Debug)]
pub(super) struct Connection {
    /// The [`Url::target`] that this connection was opened with.
    pub(super) target: String,
    client: Client,
    /// Contains the task that reads and writes the socket.
    driver: JoinSet<Result<(), Error>>,
}

// === impl Timeouts ===

impl Timeouts {
    pub(super) const DEFAULT: Self = Self::of(Duration::from_secs(5));

    /// Returns the timeouts of a statement that may run for this time.
    pub(super) const fn of(statement: Duration) -> Self {
        let lock = Duration::from_secs(4);
        Self { statement, lock }
    }

    /// Returns the script that begins a transaction with these timeouts.
    pub(super) fn begin(self) -> String {
        let is_long = self.statement > Self::DEFAULT.statement;
        format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL statement_timeout = {}; \
             SET LOCAL lock_timeout = {}; SET LOCAL idle_in_transaction_session_timeout = {}; {}",
            self.statement.as_millis(),
            self.lock.as_millis(),
            MIN_DEADLINE.as_millis(),
            if is_long { CHECK_CONNECTION } else { "" },
        )
    }
}

// === impl Connector ===

impl Connector {
    pub(super) async fn url(&self) -> Result<Url, Fault> {
        let text = trilby_files::read_value(&self.url_file).await;
        url::parse(&text.map_err(|error| unreadable(Cause::Url, &self.url_file, &error))?)
    }

    pub(super) async fn connect(&self) -> Result<Connection, Fault> {
        let url = self.url().await?;
        let roots = match self.ca_file.as_ref().or(url.ca_file.as_ref()) {
            _ if url.config.get_ssl_mode() == SslMode::Disable => Vec::new(),
            Some(file) => read_certificates(file).await?,
            None => rustls_native_certs::load_native_certs().certs,
        };
        let connecting = Box::pin(url.config.connect(tls(roots)?));
        let (client, socket) = within(CONNECT_TIMEOUT, connecting).await??;
        let mut driver = JoinSet::new();
        driver.spawn(socket);
        Ok(Connection {
            target: url.target(),
            client,
            driver,
        })
    }
}

async fn read_certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, Fault> {
    let pem = trilby_files::read_pem(file).await;
    let pem = pem.map_err(|error| unreadable(Cause::Certificate, file, &error))?;
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem).collect();
    let certificates =
        certificates.map_err(|error| unreadable(Cause::Certificate, file, &error))?;
    if certificates.is_empty() {
        let detail = format!("{} contains no PEM certificate", file.display());
        return Err(Fault::new(Cause::Certificate, detail));
    }
    Ok(certificates)
}

fn unreadable(cause: Cause, file: &Path, error: &dyn std::error::Error) -> Fault {
    Fault::new(cause, format!("failed to read {}: {error}", file.display()))
}

fn tls(certificates: Vec<CertificateDer<'static>>) -> Result<MakeRustlsConnect, Fault> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates);
    let config =
        ClientConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
            .with_safe_default_protocol_versions()
            .map_err(|error| Fault::new(Cause::Other, format!("failed to configure TLS: {error}")))?
            .with_root_certificates(roots);
    Ok(MakeRustlsConnect::new(config.with_no_client_auth()))
}

// === impl Connection ===

impl Connection {
    /// Executes one statement in its own transaction, and returns after the commit.
    ///
    /// # Errors
    /// If the fault [`Fault::is_rejection`], the statement had no effect and the connection is still
    /// usable. After any other fault, the statement may or may not have been applied.
    pub(super) async fn query(
        &self,
        statement: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, Fault> {
        self.query_within(Timeouts::DEFAULT, statement, parameters)
            .await
    }

    /// Like [`Self::query`], with other timeouts.
    pub(super) async fn query_within(
        &self,
        timeouts: Timeouts,
        statement: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, Fault> {
        let begin = timeouts.begin();
        // The driver sends each request when it is first polled, so the three take one round trip.
        // After a failed statement, `COMMIT` rolls the transaction back.
        let transaction = join3(
            self.client.batch_execute(&begin),
            self.client.query_typed(statement, parameters),
            self.client.batch_execute("COMMIT"),
        );
        let deadline = MIN_DEADLINE.max(timeouts.statement + RESPONSE_TIME);
        let (started, rows, committed) = within(deadline, transaction).await?;
        match (started, rows, committed) {
            (Ok(()), rows, Ok(())) => Ok(rows?),
            (Err(error), ..) | (_, Err(error), _) | (.., Err(error)) => {
                Err(Fault::from(error).of_connection())
            }
        }
    }

    /// Executes a script that has no parameters. Use it only in a transaction that has begun with
    /// [`Timeouts::begin`], or to begin one.
    pub(super) async fn execute(&self, script: &str) -> Result<(), Fault> {
        Ok(within(MIN_DEADLINE, self.client.batch_execute(script)).await??)
    }

    /// Like [`Self::execute`], for a statement that returns rows.
    pub(super) async fn query_in_transaction(&self, statement: &str) -> Result<Vec<Row>, Fault> {
        Ok(within(MIN_DEADLINE, self.client.query_typed(statement, &[])).await??)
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

async fn within<T>(limit: Duration, request: impl Future<Output = T>) -> Result<T, Fault> {
    let response = timeout(limit, request).await;
    response.map_err(|_| Fault::new(Cause::Timeout, format!("waited for {limit:?}")))
}

#[cfg(test)]
mod tests {
    use tempfile::NamedTempFile;

    use super::*;

    fn file(text: &str) -> NamedTempFile {
        let file = NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        file
    }

    #[tokio::test]
    async fn reads_files_with_a_byte_order_mark() {
        let url = file("\u{feff}postgres://db/jobs\r\n");
        let connector = Connector {
            url_file: url.path().to_owned(),
            ca_file: None,
        };
        let url = connector.url().await.unwrap();
        assert_eq!(url.config.get_dbname(), Some("jobs"));
        let pem = "\u{feff}-----BEGIN CERTIFICATE-----\r\nAAAA\r\n-----END CERTIFICATE-----\r\n";
        let certificates = read_certificates(file(&pem.repeat(2)).path()).await;
        assert_eq!(certificates.unwrap().len(), 2);
    }

    #[tokio::test]
    async fn names_a_ca_file_without_certificates() {
        let fault = read_certificates(file("AAAA").path()).await.unwrap_err();
        assert!(fault.to_string().contains("no PEM certificate"), "{fault}");
    }
}
