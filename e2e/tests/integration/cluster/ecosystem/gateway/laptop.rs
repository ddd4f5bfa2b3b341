//! A host outside the cluster: a network namespace behind a NAT router, which is another namespace.
//!
//! ```text
//! laptop 192.168.77.2 ── router (masquerade) 10.246.0.2 ── 10.246.0.1 this host ── Gateway
//! ```
//!
//! The cluster has no route to the laptop's address, so only the laptop can open connections.

use std::{collections::BTreeMap, ffi::OsStr, fs, path::PathBuf, process::Command};

use tempfile::TempDir;
use trilby_test_process::output;

use super::install::Gateway;

const CREATE: &str = "
    ip netns add trilby-router
    ip netns add trilby-laptop
    ip link add trilby-wan type veth peer name wan netns trilby-router
    ip addr add 10.246.0.1/30 dev trilby-wan
    ip link set trilby-wan up
    router() { ip netns exec trilby-router \"$@\"; }
    router ip link add lan type veth peer name eth0 netns trilby-laptop
    router ip addr add 10.246.0.2/30 dev wan
    router ip addr add 192.168.77.1/24 dev lan
    router ip link set wan up
    router ip link set lan up
    router ip route add default via 10.246.0.1
    router sh -c 'echo 1 > /proc/sys/net/ipv4/ip_forward'
    router nft 'add table ip nat; add chain ip nat out { type nat hook postrouting priority 100; }'
    router nft 'add rule ip nat out oifname wan masquerade'
    ip -n trilby-laptop addr add 192.168.77.2/24 dev eth0
    ip -n trilby-laptop link set eth0 up
    ip -n trilby-laptop link set lo up
    ip -n trilby-laptop route add default via 192.168.77.1
";
const REMOVE: &str =
    "ip link del trilby-wan; ip netns del trilby-laptop; ip netns del trilby-router; true";

/// The host. Its namespaces are removed when this value is dropped.
pub(super) struct Laptop {
    folder: TempDir,
}

impl Laptop {
    /// Creates a host on which `hosts` resolve to the Gateway.
    pub(super) fn create(gateway: &Gateway, hosts: &[String]) -> Self {
        shell(REMOVE);
        let laptop = Self {
            folder: tempfile::tempdir().unwrap(),
        };
        shell(&format!("set -e{CREATE}"));
        let entries = format!(
            "127.0.0.1 localhost\n{} {}\n",
            gateway.address,
            hosts.join(" ")
        );
        fs::write(laptop.file("hosts"), entries).unwrap();
        fs::write(laptop.file("ca.pem"), &gateway.ca).unwrap();
        laptop
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Returns a command that runs on the host. Its environment has only `PATH`, the variables of
    /// `key`, and the variables that make TLS libraries trust the Gateway's private CA.
    pub(super) fn command(
        &self,
        program: impl AsRef<OsStr>,
        key: &BTreeMap<String, String>,
    ) -> Command {
        let mut command = Command::new("ip");
        let with_hosts = r#"mount --bind "$0" /etc/hosts && exec "$@""#;
        command.args(["netns", "exec", "trilby-laptop", "sh", "-c", with_hosts]);
        command.arg(self.file("hosts")).arg(program);
        command
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap())
            .envs(key);
        let trust = [
            "SSL_CERT_FILE",
            "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH",
            "NODE_EXTRA_CA_CERTS",
        ];
        command.envs(trust.map(|name| (name, self.file("ca.pem"))));
        command
    }

    /// Sends a GET request, and returns the status and the body. A path goes to the Dapr API of `key`.
    pub(super) fn get(&self, key: &BTreeMap<String, String>, url: &str) -> (u16, String) {
        let mut curl = self.command("curl", key);
        curl.args([
            "--silent",
            "--max-time",
            "30",
            "--write-out",
            "\n%{http_code}",
        ]);
        if url.starts_with('/') {
            curl.args([
                "--header",
                &format!("dapr-api-token: {}", key["DAPR_API_TOKEN"]),
            ]);
            curl.arg(format!("{}{url}", key["DAPR_HTTP_ENDPOINT"]));
        } else {
            curl.arg(url);
        }
        let printed = String::from_utf8(curl.output().unwrap().stdout).unwrap();
        let (body, status) = printed.rsplit_once('\n').unwrap();
        (status.parse().unwrap(), body.to_owned())
    }

    /// Makes the router drop all packets while `meanwhile` runs.
    pub(super) fn while_offline(meanwhile: impl FnOnce()) {
        let nft = |rule: &str| shell(&format!("ip netns exec trilby-router nft '{rule}'"));
        nft(
            "add table ip cut; add chain ip cut packets { type filter hook forward priority 0; policy drop; }",
        );
        meanwhile();
        nft("delete table ip cut");
    }
}

impl Drop for Laptop {
    fn drop(&mut self) {
        shell(REMOVE);
    }
}

fn shell(script: &str) {
    output(Command::new("sh").args(["-c", script])).unwrap();
}
