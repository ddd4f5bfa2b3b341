//! Machines that are one control plane together.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
};

use anyhow::{Context, Result, ensure};
use rustix::system::uname;

/// Where the machines elect the one that places actors, and where their etcds meet.
const ELECTION: u16 = 8201;
const ETCD: u16 = 2380;

/// The machines by name, an odd number, and which of them this is.
#[derive(Clone, Debug)]
pub(crate) struct Peers {
    pub(crate) own: String,
    hosts: BTreeMap<String, String>,
}

// === impl Peers ===

impl Peers {
    /// Reads entries such as `vm1=10.0.0.1`; there are no peers without any. This machine is the one of its
    /// host name, unless another is given.
    ///
    /// # Errors
    /// If it is not among them, or one machine less would tolerate as many failures.
    pub(crate) fn parse(own: Option<&str>, entries: &[String]) -> Result<Option<Self>> {
        if entries.is_empty() {
            return Ok(None);
        }
        let entry = |entry: &String| {
            let parts = entry.split_once('=');
            let (name, host) =
                parts.with_context(|| format!("peers: {entry} is not like vm1: 10.0.0.1"))?;
            ensure!(
                !host.contains(':') || host.parse::<IpAddr>().is_ok(),
                "peers: {host} is no address or name; the ports are always {ELECTION} and {ETCD}"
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
        let (count, names) = (
            hosts.len(),
            hosts.keys().cloned().collect::<Vec<_>>().join(", "),
        );
        ensure!(
            hosts.contains_key(&own),
            "peers: this machine is {own}, and not among {names}; `name` says which it is"
        );
        ensure!(
            count % 2 == 1,
            "peers: {count} machines tolerate no more failures than {}: use {} or {}",
            count - 1,
            count - 1,
            count + 1
        );
        ensure!(
            hosts.values().collect::<BTreeSet<_>>().len() == count,
            "peers: two machines have the same address"
        );
        Ok(Some(Self { own, hosts }))
    }

    /// Address or name of this machine.
    pub(crate) fn own_host(&self) -> &str {
        &self.hosts[&self.own]
    }

    /// Where this machine answers at a port.
    pub(crate) fn own_address(&self, port: u16) -> String {
        address(self.own_host(), port)
    }

    /// Where all machines answer at a port.
    pub(crate) fn addresses(&self, port: u16) -> String {
        self.list(|_, host| address(host, port))
    }

    /// Their hosts alone.
    pub(crate) fn hosts(&self) -> String {
        self.list(|_, host| host.to_owned())
    }

    /// As [`Peers::parse`] reads them.
    pub(crate) fn entries(&self) -> String {
        self.list(|name, host| format!("{name}={host}"))
    }

    /// As placement has it.
    pub(crate) fn election(&self) -> String {
        self.list(|name, host| format!("{name}={}", address(host, ELECTION)))
    }

    /// As etcd has it.
    pub(crate) fn etcd(&self) -> String {
        self.list(|name, host| format!("{name}=https://{}", address(host, ETCD)))
    }

    fn list(&self, text: impl Fn(&str, &str) -> String) -> String {
        let texts = self.hosts.iter().map(|(name, host)| text(name, host));
        texts.collect::<Vec<_>>().join(",")
    }
}

/// An IPv6 address stands in brackets.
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
    fn each_part_has_the_machines_as_it_wants_them() {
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
    fn refuses_what_makes_no_majority_or_is_about_others() {
        let refusal = |own, entries: &[&str]| peers(own, entries).unwrap_err().to_string();
        assert!(refusal("a", &["a=1", "b=2"]).ends_with("use 1 or 3"));
        assert!(refusal("x", &["a=1", "b=2", "c=3"]).contains("not among a, b, c"));
        assert!(refusal("a", &["a"]).contains("a is not like vm1: 10.0.0.1"));
        assert!(refusal("a", &["a=10.0.0.1:8201"]).contains("the ports are always"));
        assert!(refusal("a", &["a=1", "b=1", "c=3"]).contains("the same address"));
    }
}
