//! A host that boots systemd from an overlay of the root file system.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result};
use trilby_test_process::{Process, output, until};

use crate::dev::{machine::DEADLINE, network};

/// `$0` is the host's name, and `$1` its address. The overlay's changes survive a restart. The units
/// that the real host has enabled do not start.
const BOOT: &str = r#"
cd "$0"
until ip link set eth0 up 2>/dev/null; do sleep 0.1; done
ip link set lo up
ip addr add "$1/24" dev eth0
mount -t overlay overlay -o lowerdir=/,upperdir=upper,workdir=work root
if [ ! -e root/shared ]; then
    rm -rf root/etc/systemd/system/* root/etc/fstab root/usr/sbin/policy-rc.d root/var/lib/man-db/auto-update
    echo "$0" >root/etc/hostname
    mkdir root/shared
fi
# Each systemd manages the control group in which it starts.
for hierarchy in /sys/fs/cgroup /sys/fs/cgroup/unified /sys/fs/cgroup/systemd; do
    if [ -e $hierarchy/cgroup.procs ]; then
        mkdir -p "$hierarchy/trilby-test-$0"
        find "$hierarchy/trilby-test-$0" -mindepth 1 -depth -type d -delete
        echo $$ >"$hierarchy/trilby-test-$0/cgroup.procs"
    fi
done
mount -t tmpfs tmpfs /run
exec systemd-nspawn --directory=root --machine="$0" --register=no --keep-unit     --link-journal=no --resolv-conf=off --timezone=off --console=pipe --bind-ro="$PWD/..":/shared     --boot -- systemd.unit=multi-user.target
"#;

pub(super) struct Machine {
    home: PathBuf,
    pub(super) name: String,
    pub(super) address: String,
    process: Process,
}

impl Machine {
    /// Boots the host `vmNUMBER`, with the changes of its earlier runs. It sees `home` as `/shared`.
    pub(super) fn boot(home: &Path, number: usize) -> Self {
        let name = format!("vm{number}");
        let address = format!("10.7.0.{number}");
        for folder in ["upper", "work", "root"] {
            fs::create_dir_all(home.join(&name).join(folder)).unwrap();
        }
        let machine = Self {
            process: network::boot(home, BOOT, &[&name, &address]),
            home: home.to_owned(),
            name,
            address,
        };
        let has_booted = || Ok(machine.try_run("systemctl is-active basic.target").ok());
        let booted = until("systemd has started", DEADLINE, has_booted);
        booted.unwrap_or_else(|error| panic!("{error}: {}", machine.process.log()));
        machine
    }

    /// Runs a shell script as root, and returns its output.
    pub(super) fn run(&self, script: &str) -> String {
        self.try_run(script).unwrap()
    }

    pub(super) fn try_run(&self, script: &str) -> Result<String> {
        let mut enter = Command::new("nsenter");
        enter.args(["--all", "--target", &self.systemd()?]);
        enter
            .env_clear()
            .env("PATH", "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
        output(enter.args(["sh", "-ec", script])).context(self.name.clone())
    }

    /// Repeats a shell script until it succeeds.
    pub(super) fn retry(&self, script: &str) {
        let mut last = Ok(String::new());
        let result = until(script, DEADLINE, || {
            last = self.try_run(script);
            Ok(last.is_ok().then_some(()))
        });
        result.unwrap_or_else(|error| panic!("{error}: {last:?}"));
    }

    /// Writes a file that all users may read, unless its directory forbids that.
    pub(super) fn write(&self, file: &str, text: &str) {
        self.run(&format!(
            "install -D --mode 644 /dev/stdin {file} <<'EOF'\n{text}\nEOF"
        ));
    }

    /// Returns the ID that the test sees for the oldest process of a program that systemd has started.
    pub(super) fn service_pid(&self, program: &str) -> u32 {
        let systemd = self.systemd().unwrap();
        let mut pgrep = Command::new("pgrep");
        pgrep.args(["--oldest", "--exact", "--parent", &systemd, program]);
        output(&mut pgrep).unwrap().trim().parse().unwrap()
    }

    pub(super) fn set_link(&self, is_up: bool) {
        network::set_link(&self.process, is_up);
    }

    /// Cuts the power.
    pub(super) fn kill(&mut self) {
        self.set_link(false);
        self.process.kill().unwrap();
    }

    pub(super) fn boot_again(&mut self) {
        *self = Self::boot(&self.home, self.name[2..].parse().unwrap());
    }

    /// Returns the process ID of systemd, whose parents are `systemd-nspawn` and `unshare`.
    fn systemd(&self) -> Result<String> {
        let child = |pid: &str| output(Command::new("pgrep").args(["--newest", "--parent", pid]));
        let nspawn = child(&self.process.pid().to_string())?;
        let mut pgrep = Command::new("pgrep");
        let systemd = output(pgrep.args(["--exact", "--parent", nspawn.trim(), "systemd"]))?;
        Ok(systemd.trim().to_owned())
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let journal = self.try_run("journalctl --no-pager --lines=80");
            eprintln!("{}:\n{}", self.name, journal.unwrap_or_default());
        }
    }
}
