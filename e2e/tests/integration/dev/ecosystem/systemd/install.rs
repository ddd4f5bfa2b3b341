//! Installs servers and app hosts as docs/guides/three-servers.md and docs/guides/app-hosts.md
//! describe.

use std::{
    array,
    path::{Path, PathBuf},
    process::Command,
};

use trilby_packaging::packages;
use trilby_test_process::{output, program};
use trilby_test_tools::Group;

use super::{WAIT_FOR_STATUS, app::TRAVEL, machine::Machine};
use crate::tools::tool;

pub(super) fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Boots `N` hosts, of which the first `servers` form the control plane. The others join as app hosts,
/// for the test app and for `apps`.
pub(super) fn hosts<const N: usize>(home: &Path, servers: usize, apps: &[&str]) -> [Machine; N] {
    write_packages(home);
    let machines: [Machine; N] = array::from_fn(|index| Machine::boot(home, index + 1));
    for machine in &machines {
        machine.run("dpkg --install /shared/trilby*.deb");
        machine.run(WAIT_FOR_STATUS);
    }
    let (servers, app_hosts) = machines.split_at(servers);
    let first = &servers[0];
    let join = |machine: &Machine, flags: &str| {
        let token = first.run(&format!("trilby server join-token {flags}"));
        let (token, address) = (token.trim(), &first.address);
        machine.run(&format!("echo {token} | trilby server join {address}"));
    };
    for server in &servers[1..] {
        join(server, "");
    }
    for server in servers {
        server.write("/etc/trilby/config.yaml", &configuration(servers));
        server.run("systemctl restart trilby");
    }
    first.run(WAIT_FOR_STATUS);
    let apps = [apps, &[TRAVEL]].concat().join(",");
    for app_host in app_hosts {
        let name = &app_host.name;
        join(app_host, &format!("--app-host {name} --apps {apps}"));
        app_host.run("systemctl restart trilby");
        app_host.run(WAIT_FOR_STATUS);
        app_host.run("install /shared/.dapr/bin/daprd /usr/local/bin");
    }
    machines
}

fn configuration(servers: &[Machine]) -> String {
    let version = "daprd-version: 1.18.12";
    if servers.len() == 1 {
        return version.to_owned();
    }
    let entry = |server: &Machine| format!("{}: {}", server.name, server.address);
    let peers: Vec<_> = servers.iter().map(entry).collect();
    format!("{version}\npeers: {{{}}}", peers.join(", "))
}

fn write_packages(home: &Path) {
    let folder = tempfile::tempdir().unwrap();
    let written = packages::write(
        folder.path(),
        &workspace(),
        &program("trilby"),
        &tool(Group::Etcd, "scheduler/etcd"),
        env!("CARGO_PKG_VERSION"),
    );
    output(Command::new("cp").args(written.unwrap()).arg(home)).unwrap();
}
