//! A network without a gateway, which connects simulated hosts to the isolated host of a test.

use std::{fs, path::Path, process::Command};

use trilby_test_process::{Process, output, until};

use crate::dev::machine::DEADLINE;

/// The address of the isolated host itself.
pub(crate) const OWN_ADDRESS: &str = "10.7.0.254";

pub(crate) fn ip(args: &str) {
    output(Command::new("ip").args(args.split(' '))).unwrap();
}

pub(crate) fn create() {
    ip("link add machines type bridge");
    ip(&format!("addr add {OWN_ADDRESS}/24 dev machines"));
    ip("link set machines up");
}

/// Runs a shell script on a new host, whose interface `eth0` appears shortly after the start. `args`
/// begins with the host's name, which is also its folder in `home`.
pub(crate) fn boot(home: &Path, script: &str, args: &[&str]) -> Process {
    let mut boot = Command::new("unshare");
    boot.args(["--net", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    boot.args(["sh", "-ec", script]).args(args);
    let log = home.join(args[0]).join("log");
    let boot = Process::start(boot.current_dir(home), &log).unwrap();
    let id = boot.pid();
    let network = |id: &str| fs::read_link(Path::new("/proc").join(id).join("ns/net")).ok();
    let outer = network("self");
    let has_own = || Ok((network(&id.to_string()) != outer).then_some(()));
    until("the host has its own network namespace", DEADLINE, has_own).unwrap();
    ip(&format!(
        "link add vm{id} type veth peer name eth0 netns {id}"
    ));
    ip(&format!("link set vm{id} master machines up"));
    boot
}

/// Connects or disconnects a host, without a notification to the others.
pub(crate) fn set_link(host: &Process, is_up: bool) {
    let state = if is_up { "up" } else { "down" };
    ip(&format!("link set vm{} {state}", host.pid()));
}
