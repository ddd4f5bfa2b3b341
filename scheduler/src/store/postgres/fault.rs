//! The reasons why the scheduler cannot use its database, and what an operator can do about them.

use std::{error::Error as _, fmt, io};

use tokio_postgres::{Error, error::SqlState};
use tonic::Status;
use trilby_runtime::chain;

/// A failure of the database or of the connection to it.
#[derive(Clone, Debug)]
pub(super) struct Fault {
    pub(super) cause: Cause,
    /// What the driver or the server reported. It contains no password and no job data.
    detail: String,
}

/// The kinds of [`Fault`], each with its own remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    Url,
    Certificate,
    Login,
    Privileges,
    NewerSchema,
    ReadOnly,
    Full,
    Unreachable,
    Timeout,
    SharedDatabase,
    Other,
}

// === impl Cause ===

impl Cause {
    /// Returns the error for clients. It omits the detail, which is meant for operators.
    pub(super) fn status(self) -> Status {
        let (problem, _) = self.texts();
        Status::unavailable(format!("the scheduler cannot use PostgreSQL: {problem}"))
    }

    /// Returns the problem and its remedy.
    fn texts(self) -> (&'static str, &'static str) {
        match self {
            Self::Url => (
                "the connection URL is invalid",
                "set it to postgres://USER:PASSWORD@HOST:PORT/DATABASE, and percent-encode special \
                 characters in the password",
            ),
            Self::Certificate => (
                "the TLS connection cannot be verified",
                "provide the CA that issued the server's certificate and use a host name that the \
                 certificate lists, or add sslmode=disable to the URL if the server has no TLS",
            ),
            Self::Login => (
                "the server rejects the login",
                "correct the user, password and database in the URL, and check pg_hba.conf",
            ),
            Self::Privileges => (
                "the role lacks a privilege",
                "grant the role CREATE on the database, and make it the owner of the schema trilby \
                 and its objects if they exist",
            ),
            Self::NewerSchema => (
                "the schema belongs to a newer release",
                "upgrade the scheduler, or use another database",
            ),
            Self::ReadOnly => (
                "the database is read-only",
                "point the URL to the primary server, and check default_transaction_read_only",
            ),
            Self::Full => (
                "the database is full",
                "enlarge its disk, or delete jobs and run VACUUM trilby.jobs",
            ),
            Self::Unreachable => (
                "the server is unreachable",
                "check that it runs and accepts connections, the host and port in the URL, and the \
                 network policies",
            ),
            Self::Timeout => (
                "the server does not respond",
                "check its load, its locks, its synchronous standbys and the network",
            ),
            Self::SharedDatabase => (
                "another scheduler with the same address uses the database",
                "give each installation its own database, and each replica its own address",
            ),
            Self::Other => ("a statement failed", "read the server's log"),
        }
    }

    fn of_state(state: &SqlState) -> Self {
        match state.code() {
            "42501" => Self::Privileges,
            "25006" => Self::ReadOnly,
            "53100" => Self::Full,
            // A lock timeout or a statement timeout.
            "55P03" | "57014" => Self::Timeout,
            // The database does not exist.
            "3D000" => Self::Login,
            code if code.starts_with("28") => Self::Login,
            code if code.starts_with("08") || code.starts_with("57") => Self::Unreachable,
            // There are too many connections.
            "53300" => Self::Unreachable,
            _ => Self::Other,
        }
    }

    /// Classifies an error of the driver, which does not expose its kinds of error.
    fn of_driver(error: &Error) -> Self {
        let io = error.source().and_then(|source| source.downcast_ref());
        let text = chain(error);
        match io.map(io::Error::kind) {
            _ if text.contains("does not allow writes") => Self::ReadOnly,
            None | Some(io::ErrorKind::InvalidData) if text.contains("TLS") => Self::Certificate,
            Some(_) => Self::Unreachable,
            None if error.is_closed() => Self::Unreachable,
            None if text.starts_with("invalid configuration") => Self::Url,
            None if text.starts_with("authentication") => Self::Login,
            None => Self::Other,
        }
    }
}

// === impl Fault ===

impl Fault {
    pub(super) fn new(cause: Cause, detail: impl Into<String>) -> Self {
        Self {
            cause,
            detail: detail.into(),
        }
    }
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        match error.as_db_error() {
            // PgBouncer reports a wrong password as a protocol violation.
            Some(error) if error.message().contains("authentication failed") => {
                Self::new(Cause::Login, error.message())
            }
            // The server's detail and hint can quote a job, so only its message is used.
            Some(error) => Self::new(Cause::of_state(error.code()), error.message()),
            None => Self::new(Cause::of_driver(&error), chain(&error)),
        }
    }
}

impl From<Fault> for Status {
    fn from(fault: Fault) -> Self {
        fault.cause.status()
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (problem, remedy) = self.cause.texts();
        write!(formatter, "{problem} ({}); {remedy}", self.detail)
    }
}
