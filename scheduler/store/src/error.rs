//! What is refused, and why the store can't be used.

use std::{io, path::PathBuf};

use tonic::{Code, Status};

/// Why the store can't be opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// There is one writer alone.
    #[error("another process uses the jobs in {0}: end it, or choose another directory")]
    Locked(PathBuf),
    /// Nothing was changed.
    #[error(
        "the jobs in {path} are of a newer release: their format is {found}, and this release knows \
         {known}; use the newer one"
    )]
    Newer {
        /// The file.
        path: PathBuf,
        /// Its format.
        found: i64,
        /// The newest format that this release reads.
        known: i64,
    },
    /// The directory can't be made or written.
    #[error("open {path}, which the user of this process must be able to write to")]
    Directory {
        /// The directory.
        path: PathBuf,
        /// What the system says.
        source: io::Error,
    },
    /// The file can't be read or written, or is damaged.
    #[error(
        "read the jobs in {path}; if it is damaged, put a copy in its place, or remove it with all jobs"
    )]
    Storage {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        source: redb::Error,
    },
}

/// Why the store ended. What was acknowledged is there when it is opened again.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServeError {
    /// The file can't be read or written any more.
    #[error("store jobs")]
    Storage(#[from] redb::Error),
    /// The thread that writes is gone.
    #[error("the thread that stores jobs panicked")]
    Panicked,
    /// The server failed.
    #[error("serve etcd's API")]
    Server(#[from] tonic::transport::Error),
}

/// Why a request fails. The texts are etcd's: its clients tell errors apart by them.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("etcdserver: key is not provided")]
    EmptyKey,
    #[error("etcdserver: too many operations in txn request")]
    TooManyOperations,
    #[error("etcdserver: duplicate key given in txn request")]
    DuplicateKey,
    #[error("etcdserver: mvcc: required revision has been compacted")]
    Compacted,
    #[error("etcdserver: mvcc: required revision is a future revision")]
    FutureRevision,
    #[error("etcdserver: mvcc: database space exceeded")]
    NoSpace,
    #[error("etcdserver: requested lease not found")]
    LeaseNotFound,
    #[error("etcdserver: lease already exists")]
    LeaseExists,
    #[error("etcdserver: too large lease TTL")]
    LeaseTooLong,
    #[error("etcdserver: too many requests")]
    TooManyRequests,
    #[error("etcdserver: server stopped")]
    Stopped,
    /// Not of etcd.
    #[error("this store does not know {0}; use an etcd for that")]
    Unknown(&'static str),
    /// The store ends with it.
    #[error("the store failed: {0}")]
    Storage(redb::Error),
}

impl<E: Into<redb::Error>> From<E> for Error {
    fn from(error: E) -> Self {
        Self::Storage(error.into())
    }
}

impl From<Error> for Status {
    fn from(error: Error) -> Self {
        let code = match error {
            Error::EmptyKey | Error::TooManyOperations | Error::DuplicateKey => {
                Code::InvalidArgument
            }
            Error::Compacted | Error::FutureRevision | Error::LeaseTooLong => Code::OutOfRange,
            Error::NoSpace | Error::TooManyRequests => Code::ResourceExhausted,
            Error::LeaseNotFound => Code::NotFound,
            Error::LeaseExists => Code::FailedPrecondition,
            Error::Unknown(_) => Code::Unimplemented,
            Error::Stopped | Error::Storage(_) => Code::Unavailable,
        };
        Self::new(code, error.to_string())
    }
}
