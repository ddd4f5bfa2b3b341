//! The reasons why the scheduler cannot use its database, and what an operator can do about them.

use std::{error::Error as _, fmt, io};

use tokio_postgres::Error;
use tonic::Status;
use trilby_runtime::chain;

/// A failure of the database or of the connection to it.
#[derive(Clone, Debug)]
pub(super) struct Fault {
    pub(super) cause: Cause,
    /// What the driver or the server reported. It contains no password and no job data.
    detail: String,
    is_rejection: bool,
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
    Locked,
    Slow,
    SharedDatabase,
    Moved,
    OtherCopy,
    /// The database lacks writes. The number is the value of the flag that accepts their loss.
    Outdated(i64),
    Synchronizing,
    Watermark,
    Clock,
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
            Self::Locked => (
                "another session holds a lock",
                "find it in pg_stat_activity and pg_locks, and finish or terminate its transaction",
            ),
            Self::Slow => (
                "a statement takes too long",
                "look for a long transaction or an abandoned replication slot that prevents \
                 vacuum, and check the server's load",
            ),
            Self::Moved => (
                "the URL now leads to another database",
                "the scheduler reconnects, and checks that this database has all jobs",
            ),
            Self::OtherCopy => (
                "the leader uses another database than this replica",
                "give all replicas the same URL, and make it lead to only one writable server",
            ),
            Self::Outdated(_) => (
                "the database lacks acknowledged jobs",
                "point the URL to the previous database, or to a copy that has all of its writes",
            ),
            Self::Synchronizing => (
                "logical replication is still copying the database",
                "wait until it has finished, or point the URL to the previous database",
            ),
            Self::Watermark => (
                "the record of the previous database is unreadable",
                "restore access to it, or run helm upgrade if it is a missing ConfigMap",
            ),
            Self::Clock => (
                "the clocks of this replica and of the database differ",
                "synchronize both with NTP",
            ),
            Self::Other => ("a statement failed", "read the server's log"),
        }
    }

    fn of_state(code: &str) -> Self {
        match code {
            "42501" => Self::Privileges,
            "25006" => Self::ReadOnly,
            "53100" => Self::Full,
            // A lock timeout or a deadlock.
            "55P03" | "40P01" => Self::Locked,
            // A statement timeout, or a cancellation by an administrator.
            "57014" => Self::Slow,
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
            is_rejection: false,
        }
    }

    /// Creates the fault for an error that the server has reported, given its SQLSTATE.
    pub(super) fn of_server(code: &str, message: &str) -> Self {
        let cause = Cause::of_state(code);
        // These classes mean that the schema or one of its objects is missing.
        let is_schema_broken = code.starts_with("42") || code.starts_with("3F");
        let is_local = [Cause::Locked, Cause::Slow, Cause::Full, Cause::Other].contains(&cause);
        Self {
            is_rejection: is_local && !is_schema_broken,
            ..Self::new(cause, message)
        }
    }

    /// Returns true if the server has rolled back one statement, and other statements can succeed.
    pub(super) fn is_rejection(&self) -> bool {
        self.is_rejection
    }

    /// Makes this a fault that ends the connection.
    pub(super) fn of_connection(self) -> Self {
        Self::new(self.cause, self.detail)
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
            Some(error) => Self::of_server(error.code().code(), error.message()),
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
        write!(formatter, "{problem} ({}); {remedy}", self.detail)?;
        if let Cause::Outdated(last_write) = self.cause {
            write!(
                formatter,
                ". If neither exists, set postgres-accept-data-loss (in Helm, \
                 dapr_scheduler.postgres.acceptDataLoss) to {last_write}. The missing jobs are then \
                 lost, and the jobs that have run or were deleted since the copy run again; see \
                 docs/guides/postgresql-operations.md"
            )?;
        }
        Ok(())
    }
}
