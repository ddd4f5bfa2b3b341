use anyhow::{Result, ensure};
use std::fs;
use std::path::Path;
use std::process::Command;
use trilby_packaging::{command::output, debian, progress::Progress};

/// cgroup v1 controllers that the kubelet requires. cgroup v2 has all controllers in one hierarchy.
const CONTROLLERS: [&str; 4] = ["cpu", "cpuset", "memory", "pids"];

/// Checks the prerequisites that cannot be installed automatically. This check reports a missing
/// prerequisite before any work starts.
pub(crate) fn check() -> Result<()> {
    root()?;
    cgroups()?;
    kernel()
}

pub(crate) fn root() -> Result<()> {
    ensure!(
        rustix::process::geteuid().is_root(),
        "the local cluster requires root to create network namespaces, cgroups and mounts: run \
         the same command as root"
    );
    Ok(())
}

fn cgroups() -> Result<()> {
    let root = Path::new("/sys/fs/cgroup");
    let v2 = root.join("cgroup.controllers").exists();
    for controller in CONTROLLERS {
        ensure!(
            v2 || root.join(controller).is_dir(),
            "the cgroup controller {controller} is not mounted under {}, but pods require it",
            root.display()
        );
    }
    Ok(())
}

fn kernel() -> Result<()> {
    ensure!(
        output(Command::new("unshare").args(["--net", "true"])).is_ok(),
        "failed to create a network namespace, which each pod requires (if this is a container, \
         it must be privileged)"
    );
    ensure!(
        loaded("overlay", overlay_known),
        "the kernel does not support overlayfs, which containerd requires for images"
    );
    ensure!(
        loaded("br_netfilter", || Path::new("/proc/sys/net/bridge")
            .exists()),
        "the kernel does not support br_netfilter, which Services require between pods on the \
         same node"
    );
    Ok(())
}

/// Checks that the `cni0` bridge does not exist yet. An existing bridge may belong to another
/// cluster, and `down` would remove it.
pub(crate) fn check_network() -> Result<()> {
    ensure!(
        !Path::new("/sys/class/net/cni0").exists(),
        "the bridge cni0 already exists, so another Kubernetes cluster may be running on this \
         host: stop it first, or run `ip link delete cni0` if nothing uses the bridge"
    );
    Ok(())
}

fn overlay_known() -> bool {
    fs::read_to_string("/proc/filesystems").is_ok_and(|list| list.contains("\toverlay"))
}

/// Returns true if a kernel module is built in, is already loaded, or can be loaded now.
fn loaded(module: &str, known: impl Fn() -> bool) -> bool {
    let load = || {
        debian::ensure(&[("/sbin/modprobe", "kmod")], Progress)?;
        output(Command::new("modprobe").arg(module))
    };
    known() || (load().is_ok() && known())
}
