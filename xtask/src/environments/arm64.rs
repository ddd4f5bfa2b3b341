//! Cross-compiles the images for arm64, and runs them on the local cluster with qemu. Kubernetes and
//! daprd keep the host's architecture.

use std::{fs, path::Path, process::Command};

use anyhow::{Context, Result};
use trilby_cluster::{Cluster, Spec};
use trilby_packaging::{base::Base, image::PROGRAMS};
use trilby_test_process::output;
use trilby_test_tools::{Group, Progress, Tools, debian};

use crate::{
    build::{self, Profile},
    local::{self, Binaries},
    nextest,
};

const TARGET: &str = "aarch64-unknown-linux-gnu";
/// Has its own lock, so that other builds need not wait.
const OUTPUT: &str = "target/arm64";
const COMPILER: &str = "/usr/bin/aarch64-linux-gnu-gcc";
const BINFMT_MISC: &str = "/proc/sys/fs/binfmt_misc";
/// Debian's rule for `binfmt_misc`. Its flag `F` makes the emulator work inside containers.
const BINFMT_RULE: &str = "/usr/lib/binfmt.d/qemu-aarch64.conf";
/// Together, these tests run a workflow, and start each image except the CLI's.
const TESTS: [&str; 3] = [
    "all_demo_steps_pass",
    "all_demo_steps_with",
    "rollouts::demo_step",
];

/// Runs the demo's tests against the emulated images.
pub(super) fn test(workspace: &Path) -> Result<()> {
    install_toolchain()?;
    let folder = workspace.join(OUTPUT).join(TARGET).join("release");
    compile(workspace)?;
    let groups = [Group::Arm64Etcd, Group::Daprd];
    let tools = Tools::ensure(workspace, &groups, Progress)?;
    let binaries = Binaries {
        base: Base::build(workspace, "arm64")?,
        programs: &PROGRAMS,
        folder,
        etcd: tools.path("arm64/etcd"),
    };
    let cluster = Cluster::new(workspace)?;
    cluster.up(Spec::default(), Progress)?;
    let images = local::load(&cluster, &tools, &binaries)?;
    build::services(workspace, Profile::Release, Progress)?;
    let mut tests = nextest::command(workspace, "cluster", Profile::Release)?;
    tests.envs(images.environment()).args(TESTS);
    nextest::run(workspace, &mut tests, "see the output above")
}

fn install_toolchain() -> Result<()> {
    let packages = [
        (COMPILER, "gcc-aarch64-linux-gnu"),
        (
            "/usr/aarch64-linux-gnu/lib/libc.so",
            "libc6-dev-arm64-cross",
        ),
        (BINFMT_RULE, "qemu-user-static"),
    ];
    debian::ensure(&packages, Progress)?;
    output(Command::new("rustup").args(["target", "add", TARGET]))?;
    register_emulator().context("failed to register qemu with binfmt_misc")
}

/// Does what systemd does after the installation of qemu, for hosts without systemd.
fn register_emulator() -> Result<()> {
    let rules = Path::new(BINFMT_MISC);
    if !rules.join("register").exists() {
        output(Command::new("mount").args(["--types=binfmt_misc", "binfmt_misc", BINFMT_MISC]))?;
    }
    if !rules.join("qemu-aarch64").exists() {
        fs::write(rules.join("register"), fs::read(BINFMT_RULE)?)?;
    }
    Ok(())
}

fn compile(workspace: &Path) -> Result<()> {
    let mut cargo = Command::new("cargo");
    cargo.current_dir(workspace);
    cargo.env("CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER", COMPILER);
    cargo.args(["build", "--locked", "--release", "--target", TARGET]);
    cargo.args(["--target-dir", OUTPUT]);
    cargo.args(PROGRAMS.iter().flat_map(|name| ["--bin", name]));
    build::compile(&mut cargo, "the services for arm64", Progress)
}
