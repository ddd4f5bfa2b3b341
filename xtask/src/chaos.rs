//! `cargo xtask chaos`: builds and runs the black-box fault test (docs/testing/method.md).

use std::{path::Path, process::Command};

use anyhow::{Context, Result, ensure};
use clap::Args;
use trilby_test_postgres as postgres;
use trilby_test_tools::{Group, Progress, Tools, debian, runtimes};

use crate::build::{self, Profile};

/// Arguments of `cargo xtask chaos`. They are passed unchanged to the `chaos` binary, which also
/// handles `--help`.
#[derive(Debug, Args)]
#[command(disable_help_flag = true)]
pub(crate) struct Chaos {
    /// Options to pass to the fault test
    #[arg(allow_hyphen_values = true)]
    options: Vec<String>,
}

/// Builds and runs the fault test. Fails if the test finds a violation.
pub(crate) fn run(workspace: &Path, chaos: &Chaos) -> Result<()> {
    let wants_help = |option: &String| option == "--help" || option == "-h";
    let (profile, programs): (_, &[_]) = if chaos.options.iter().any(wants_help) {
        (Profile::Dev, &["chaos"])
    } else {
        Tools::ensure(workspace, &[Group::Daprd, Group::Etcd], Progress)?;
        (
            Profile::Release,
            &["chaos", "placement", "scheduler", "sentry"],
        )
    };
    if !chaos.options.iter().any(wants_help) {
        let packages = [
            ("/usr/sbin/ip", "iproute2"),
            ("/usr/sbin/mkfs.ext4", "e2fsprogs"),
            ("/usr/bin/strace", "strace"),
        ];
        debian::ensure(&packages, Progress)?;
        runtimes::python()?;
    }
    if chaos.options.iter().any(|option| option == "--postgres") {
        // The test has no access to the network.
        postgres::ensure(workspace)?;
    }
    build::programs(workspace, profile, "the fault test", programs, Progress)?;
    let mut test = Command::new(profile.folder(workspace).join("chaos"));
    test.current_dir(workspace).args(&chaos.options);
    let status = test.status().context("failed to start the fault test")?;
    ensure!(status.success(), "the fault test failed ({status})");
    Ok(())
}
