//! Builds Trilby's container images, Debian packages and offline bundle from compiled binaries.
//!
//! The tests and the release workflow both use this crate. The released images and packages are
//! therefore the same as the tested ones. The crate also exports helpers for running commands,
//! verifying downloads and printing progress. The code that manages the local cluster uses these
//! helpers too.

pub mod base;
pub mod bundle;
pub mod command;
pub mod debian;
pub mod download;
pub mod files;
mod glibc;
pub mod image;
pub mod packages;
pub mod progress;

use std::path::PathBuf;

/// Locations of the compiled binaries that go into the bundle.
#[derive(Clone, Debug)]
pub struct Binaries {
    /// Directory of the workspace binaries, such as `target/release`.
    pub programs: PathBuf,
    /// Path of Dapr's sidecar. The file must be named `daprd`.
    pub daprd: PathBuf,
    /// Path of the etcd server that the scheduler starts.
    pub etcd: PathBuf,
}

/// Returns the name of the host's architecture, as container images, Debian and Go spell it.
pub fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}
