//! The hosts that form a multi-host control plane.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
};

use anyhow::{Context, Result, ensure};
use rustix::system::uname;

/// Port for placement's leader election.
const ELECTION_PORT: u16 = 8201;
/// Port for traffic between etcd members.
const ETCD_PEER_PORT: u16 = 2380;

/// All hosts of the control plane, keyed by name. Also stores the name of this host. The number of
/// hosts is always odd.
#[derive(Clone, Debug)]
pub(crate) struct Peers {
    pub(crate) own: String,
    hosts: BTreeMap<String, String>,
}

// === impl Peers ===

impl Peers {
    /// Parses entries such as `vm1=10.0.0.1`. Returns `None` if there are no entries. `own` is the
    /// name of this host and defaults to the system's hostname.
    ///
    /// # Errors
    /// Fails if an entry is malformed, this host is not listed, the number of hosts is even, or two
    /// hosts have the same address.
    pub(crate) fn parse(own: Option<&str>, entries: &[String]) -> Result<Option<Self>> {
        if entries.is_empty() {
            return Ok(None);
        }
        let entry = |entry: &String| {
            let parts = entry.split_once('=');
            let (name, host) = parts.with_context(|| {
                format!(
                    "peers: invalid entry {entry}; expected a name and an address, such as vm1: \
                     10.0.0.1"
                )
            })?;
            ensure!(
                !host.contains(':') || host.parse::<IpAddr>().is_ok(),
                "peers: {host} is not an IP address or hostname; omit the port, because the ports \
                 are always {ELECTION_PORT} and {ETCD_PEER_PORT}"
            );
            Ok((name.to_owned(), host.to_owned()))
        };
        let hosts = entries
            .iter()
            .map(entry)
            .collect::<Result<BTreeMap<_, _>>>()?;
        let own = own.map_or_else(
            || uname().nodename().to_string_lossy().into_owned(),
            str::to_owned,
        );
        let count = hosts.len();
        let names = hosts.keys().cloned().collect::<Vec<_>>().join(", ");
        ensure!(
            hosts.contains_key(&own),
            "peers: this host's name, {own}, is not among {names}; set `name` to one of them"
        );
        ensure!(
            count % 2 == 1,
            "peers: the number of hosts must be odd, because {count} hosts tolerate no more \
             failures than {}; use {} or {}",
            count - 1,
            count - 1,
            count + 1
        );
        ensure!(
            hosts.values().collect::<BTreeSet<_>>().len() == count,
            "peers: two hosts have the same address"
        );
        Ok(Some(Self { own, hosts }))
    }

    /// Returns the IP address or hostname of this host.
    pub(crate) fn own_host(&self) -> &str {
        &self.hosts[&self.own]
    }

    /// Returns the `host:port` address of this host.
    pub(crate) fn own_address(&self, port: u16) -> String {
        address(self.own_host(), port)
    }

    /// Returns the comma-separated `host:port` addresses of all hosts.
    pub(crate) fn addresses(&self, port: u16) -> String {
        self.list(|_, host| address(host, port))
    }

    /// Returns the comma-separated addresses of all hosts, without ports.
    pub(crate) fn hosts(&self) -> String {
        self.list(|_, host| host.to_owned())
    }

    /// Returns the name and the address of each host.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.hosts.iter().map(|(name, host)| (&**name, &**host))
    }

    /// Returns the comma-separated `name=host` entries, in the format that [`Peers::parse`] reads.
    pub(crate) fn entries(&self) -> String {
        self.list(|name, host| format!("{name}={host}"))
    }

    /// Returns the value of placement's `--initial-cluster` flag.
    pub(crate) fn election(&self) -> String {
        self.list(|name, host| format!("{name}={}", address(host, ELECTION_PORT)))
    }

    /// Returns the value of the scheduler's `--etcd-initial-cluster` flag.
    pub(crate) fn etcd(&self) -> String {
        self.list(|name, host| format!("{name}=https://{}", address(host, ETCD_PEER_PORT)))
    }

    fn list(&self, text: impl Fn(&str, &str) -> String) -> String {
        let texts = self.hosts.iter().map(|(name, host)| text(name, host));
        texts.collect::<Vec<_>>().join(",")
    }
}

/// Formats `host:port`, with brackets around an IPv6 address.
pub(crate) fn address(host: &str, port: u16) -> String {
    host.parse().map_or_else(
        |_| format!("{host}:{port}"),
        |host: IpAddr| SocketAddr::new(host, port).to_string(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peers(own: &str, entries: &[&str]) -> Result<Option<Peers>> {
        let entries = entries.iter().map(ToString::to_string);
        Peers::parse(Some(own), &entries.collect::<Vec<_>>())
    }

    #[test]
    fn formats_peers_for_each_service() {
        let peers = peers("b", &["a=10.0.0.1", "b=fd00::1", "c=vm3"])
            .unwrap()
            .unwrap();
        assert_eq!(peers.own_address(1), "[fd00::1]:1");
        assert_eq!(peers.hosts(), "10.0.0.1,fd00::1,vm3");
        assert_eq!(
            peers.election(),
            "a=10.0.0.1:8201,b=[fd00::1]:8201,c=vm3:8201"
        );
        assert!(peers.etcd().starts_with("a=https://10.0.0.1:2380,"));
    }

    #[test]
    fn rejects_invalid_peers() {
        let error = |own, entries: &[&str]| peers(own, entries).unwrap_err().to_string();
        assert!(error("a", &["a=1", "b=2"]).ends_with("use 1 or 3"));
        assert!(error("x", &["a=1", "b=2", "c=3"]).contains("not among a, b, c"));
        assert!(error("a", &["a"]).contains("invalid entry a; expected a name and an address"));
        assert!(error("a", &["a=10.0.0.1:8201"]).contains("the ports are always"));
        assert!(error("a", &["a=1", "b=1", "c=3"]).contains("the same address"));
    }
}
