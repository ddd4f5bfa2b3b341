//! Where a run finds its programs and writes its logs.

use std::path::PathBuf;

use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct Paths {
    /// Directory of Trilby's sentry, scheduler and placement
    #[arg(long, value_name = "DIR", default_value = "target/release")]
    pub(crate) trilby: PathBuf,
    /// Directory of Dapr's sentry, scheduler and placement
    #[arg(long, value_name = "DIR", default_value = ".cache/bin/original")]
    pub(crate) dapr: PathBuf,
    /// Directory of the daprd and scheduler/etcd binaries
    #[arg(long, value_name = "DIR", default_value = ".cache/bin")]
    pub(crate) tools: PathBuf,
    /// Python interpreter that has the packages of e2e/parity/app/requirements.txt
    #[arg(
        long,
        value_name = "FILE",
        default_value = ".cache/venvs/parity/bin/python"
    )]
    pub(crate) python: PathBuf,
    /// Directory for the logs
    #[arg(long, value_name = "DIR", default_value = "target/parity")]
    pub(crate) output: PathBuf,
}
