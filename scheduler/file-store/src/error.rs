//! Errors for opening the store, serving it, and individual requests.

use std::{io, path::PathBuf};

use tonic::{Code, Status};

/// The reason why the store cannot be opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// Another process has the file open. The store allows only one writer.
    #[error(
        "the job store {0} is in use by another process: stop that process or choose another \
         directory"
    )]
    Locked(PathBuf),
    /// A newer release wrote the file in an unsupported format. The file was not modified.
    #[error(
        "the job store {path} was written by a newer release: its format is {found}, but this \
         release supports up to {known}; use the newer release"
    )]
    Newer {
        /// Path of the store's file.
        path: PathBuf,
        /// The format version of the file.
        found: i64,
        /// The newest format that this release reads.
        known: i64,
    },
    /// The directory cannot be created or written to.
    #[error("failed to open {path}, which must be writable by the user of this process")]
    Directory {
        /// Path of the store's directory.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The file cannot be read or written, or is corrupt.
    #[error(
        "failed to read the job store {path}; if it is corrupt, move it away, start with an empty \
         store, and restore a backup of the jobs"
    )]
    Storage {
        /// Path of the store's file.
        path: PathBuf,
        /// The underlying database error.
        source: redb::Error,
    },
}

/// The reason why the store stopped serving. Acknowledged writes are still present when the store
/// is reopened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServeError {
    /// The file can no longer be read or written.
    #[error("failed to store jobs")]
    Storage(#[from] redb::Error),
    /// The writer thread panicked.
    #[error("the thread that stores jobs panicked")]
    Panicked,
    /// The gRPC server failed.
    #[error("failed to serve the etcd API")]
    Server(#[from] tonic::transport::Error),
}

/// The reason why a request failed. The `etcdserver:` texts must match etcd's exactly, because etcd
/// clients identify errors by their text.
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
    /// The request uses an etcd feature that this store does not implement. etcd has no such error.
    #[error("this store does not support {0}; use etcd instead")]
    Unsupported(&'static str),
    /// The file cannot be read or written. The store shuts down after this error.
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
            Error::Unsupported(_) => Code::Unimplemented,
            Error::Stopped | Error::Storage(_) => Code::Unavailable,
        };
        Self::new(code, error.to_string())
    }
}
