//! The schedulers' volumes, and the power failure that discards their unsynced writes.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::{Result, ensure};
use tokio::time::sleep;
use trilby_test_process::{Signal, output, signal, usage};
use trilby_testbed::{Node, Testbed, eventually};

/// The size of a volume. Its image is stored in memory, so filling it uses this much of the host's
/// memory.
const VOLUME_SIZE: &str = "1G";
/// Calls `EXT4_IOC_SHUTDOWN` with `NOLOGFLUSH` for the file system of the first argument.
const SHUT_DOWN: &str = "import fcntl, os, struct, sys; \
    fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587D, struct.pack('I', 2))";
/// A file that is never synced, and so must not survive.
const CANARY: &str = "unsynced";

/// Gives each scheduler a small ext4 volume. Call this before any node starts.
pub(super) fn create_volumes(testbed: &Testbed) -> Result<()> {
    // Each node has a mount namespace, whose copy of a mount would keep the file system in use.
    output(Command::new("mount").args(["--make-rshared", "/"]))?;
    for node in Node::SCHEDULERS {
        let mut mkfs = Command::new("mkfs.ext4");
        output(mkfs.args(["-q", "-m0"]).arg(image(node)).arg(VOLUME_SIZE))?;
        fs::create_dir(testbed.volume(node))?;
        mount(node, &testbed.volume(node))?;
    }
    Ok(())
}

/// Cuts the power of all schedulers at once, and starts them again after `duration`.
pub(super) async fn fail(testbed: &Testbed, duration: Duration) -> Result<()> {
    let mut pids = Vec::new();
    for node in Node::SCHEDULERS {
        pids.extend(usage::family(testbed.member(node)?.pid()?)?);
    }
    pids.iter().try_for_each(|&pid| signal(pid, Signal::STOP))?;
    for node in Node::SCHEDULERS {
        let volume = testbed.volume(node);
        fs::write(volume.join(CANARY), CANARY)?;
        output(Command::new("python3").args(["-c", SHUT_DOWN]).arg(&volume))?;
        testbed.member(node)?.kill()?;
        eventually(async || output(Command::new("umount").arg(&volume))).await?;
    }
    sleep(duration).await;
    for node in Node::SCHEDULERS {
        let volume = testbed.volume(node);
        mount(node, &volume)?;
        let canary = fs::read(volume.join(CANARY)).unwrap_or_default();
        ensure!(canary.is_empty(), "{node} has kept an unsynced write");
        testbed.member(node)?.restart()?;
    }
    Ok(())
}

/// Returns the path of a volume's image. The testbed has its own tmpfs at `/run`.
fn image(node: Node) -> PathBuf {
    format!("/run/{node}.ext4").into()
}

fn mount(node: Node, volume: &Path) -> Result<()> {
    let mut mount = Command::new("mount");
    output(mount.arg("--options=loop").arg(image(node)).arg(volume)).map(drop)
}
