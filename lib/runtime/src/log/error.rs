//! Errors in the logging flags.

use std::io;

/// An error from setting up logging.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogError {
    #[error("--log-level \"{0}\" is not one of debug, info, warn, error, fatal")]
    Level(String),
    #[error("failed to open log file \"{path}\"")]
    File {
        path: String,
        #[source]
        source: io::Error,
    },
    #[error("{flag} \"{value}\" is not a non-negative integer")]
    Number { flag: &'static str, value: String },
    #[error("--log-file-compression \"{0}\" is neither none nor gzip")]
    Compression(String),
}
