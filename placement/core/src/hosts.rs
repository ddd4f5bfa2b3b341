//! The host that each stream has reported, and the table built from these hosts.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use crate::{
    address::Address,
    host::Host,
    stream::StreamId,
    table::{HostState, Table},
};

/// The hosts that have at least one actor type, keyed by stream. This struct also owns the
/// [`Table`], so that the hosts and the table are always consistent.
#[derive(Debug, Default)]
pub struct Hosts {
    by_stream: BTreeMap<StreamId, Host>,
    table: Table,
    revision: u64,
    /// Addresses of pods that are being deleted.
    terminating: Arc<BTreeSet<IpAddr>>,
}

// === impl Hosts ===

impl Hosts {
    /// Returns the table built from these hosts.
    pub fn table(&self) -> &Table {
        &self.table
    }

    /// Returns a counter that increases with every change to the table.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns all hosts, ordered by stream ID.
    pub fn iter(&self) -> impl Iterator<Item = &Host> {
        self.by_stream.values()
    }

    pub(crate) fn contains(&self, stream: StreamId) -> bool {
        self.by_stream.contains_key(&stream)
    }

    /// Records the host that a stream reported, and returns true if anything changed. A host that
    /// reports no actor types is removed.
    pub(crate) fn report(&mut self, stream: StreamId, mut host: Host) -> bool {
        host.entities.sort_unstable();
        let changed = match self.by_stream.get(&stream) {
            None => !host.entities.is_empty(),
            Some(current) => current.differs(&host),
        };
        if changed {
            let previous = self.take(stream);
            self.insert(stream, host);
            previous.inspect(|host| self.prune(host));
        }
        changed
    }

    /// Removes the host of a stream. Returns true if the stream had one.
    pub(crate) fn remove(&mut self, stream: StreamId) -> bool {
        self.take(stream).inspect(|host| self.prune(host)).is_some()
    }

    /// Sets the addresses of pods that are being deleted. Returns true if this changes the table
    /// that is sent to sidecars.
    pub(crate) fn set_terminating(&mut self, terminating: Arc<BTreeSet<IpAddr>>) -> bool {
        let before = self.table.content();
        for (stream, host) in &self.by_stream {
            let was = host_state(&self.terminating, host);
            let is = host_state(&terminating, host);
            if was != is {
                self.table.remove(*stream, host, was);
                self.table.insert(*stream, host, is);
                self.revision += 1;
            }
        }
        self.terminating = terminating;
        self.table.content() != before
    }

    /// Returns true if the pod of the stream's host is terminating.
    pub(crate) fn is_terminating(&self, stream: StreamId) -> bool {
        let host = self.by_stream.get(&stream);
        host.is_some_and(|host| host_state(&self.terminating, host) == HostState::Terminating)
    }

    /// Keeps a host in the ring of an actor type. See [`Table::hold`].
    pub(crate) fn hold(&mut self, actor_type: &str, name: &str, ring: &[Arc<Address>]) {
        self.table.hold(actor_type, name, ring);
        self.revision += 1;
    }

    /// Undoes [`Self::hold`]. The host stays in the ring only if it is connected.
    pub(crate) fn release(&mut self, actor_type: &str, name: &str) {
        self.table.release(actor_type, name);
        self.table.prune(actor_type, name);
        self.revision += 1;
    }

    fn take(&mut self, stream: StreamId) -> Option<Host> {
        let host = self.by_stream.remove(&stream)?;
        self.table
            .remove(stream, &host, host_state(&self.terminating, &host));
        self.revision += 1;
        Some(host)
    }

    fn prune(&mut self, host: &Host) {
        for actor_type in &host.entities {
            self.table.prune(actor_type, &host.name);
        }
    }

    fn insert(&mut self, stream: StreamId, host: Host) {
        if !host.entities.is_empty() {
            let state = host_state(&self.terminating, &host);
            self.table.insert(stream, &host, state);
            self.revision += 1;
            self.by_stream.insert(stream, host);
        }
    }
}

/// Returns whether the host's pod is terminating. The name of a host is its pod IP and a port.
fn host_state(terminating: &BTreeSet<IpAddr>, host: &Host) -> HostState {
    let address = || host.name.parse::<SocketAddr>().ok();
    if !terminating.is_empty() && address().is_some_and(|socket| terminating.contains(&socket.ip()))
    {
        HostState::Terminating
    } else {
        HostState::Active
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(name: &str, entities: &[&str]) -> Host {
        let entities = entities.iter().map(ToString::to_string).collect();
        Host {
            name: name.into(),
            entities,
            ..Host::default()
        }
    }

    fn rows(hosts: &Hosts) -> Vec<(String, Vec<String>)> {
        let names = |addresses: Vec<&Address>| {
            addresses
                .into_iter()
                .map(|address| address.name.clone())
                .collect()
        };
        let types = hosts.table().types();
        types
            .map(|(kind, hosts)| (kind.to_owned(), names(hosts.collect())))
            .collect()
    }

    #[test]
    fn updates_table_when_hosts_change() {
        let mut hosts = Hosts::default();
        assert!(hosts.report(StreamId(1), host("b", &["x", "y"])));
        assert!(hosts.report(StreamId(2), host("a", &["y"])));
        assert!(
            !hosts.report(StreamId(1), host("b", &["y", "x"])),
            "reordering the types must not count as a change"
        );
        let both = vec!["a".to_owned(), "b".to_owned()];
        assert_eq!(
            rows(&hosts),
            [("x".into(), vec!["b".into()]), ("y".into(), both)]
        );

        assert!(hosts.report(StreamId(1), host("b", &["z"])));
        assert_eq!(
            rows(&hosts),
            [
                ("y".into(), vec!["a".into()]),
                ("z".into(), vec!["b".into()])
            ]
        );
        assert!(
            hosts.report(StreamId(1), host("b", &[])),
            "removing the last type must count as a change"
        );
        assert!(!hosts.contains(StreamId(1)));
        assert!(hosts.remove(StreamId(2)));
        assert_eq!(rows(&hosts), []);
    }

    #[test]
    fn lists_duplicate_name_once_with_data_of_newest_stream() {
        let mut hosts = Hosts::default();
        for (stream, id) in [(1, "old"), (2, "new")] {
            let host = Host {
                id: id.into(),
                ..host("a", &["x", "x"])
            };
            assert!(hosts.report(StreamId(stream), host));
        }
        let ids = |hosts: &Hosts| -> Vec<String> {
            hosts
                .table()
                .types()
                .flat_map(|(_, hosts)| hosts.map(|address| address.id.clone()))
                .collect()
        };
        assert_eq!(ids(&hosts), ["new"]);
        assert!(hosts.remove(StreamId(2)));
        assert_eq!(ids(&hosts), ["old"]);
    }

    #[test]
    fn updates_table_when_address_changes() {
        let mut hosts = Hosts::default();
        hosts.report(StreamId(1), host("a", &["x"]));
        assert!(hosts.report(StreamId(1), host("b", &["x"])));
        assert_eq!(rows(&hosts), [("x".into(), vec!["b".into()])]);
    }

    fn terminating(addresses: &[&str]) -> Arc<BTreeSet<IpAddr>> {
        let parsed = addresses.iter().map(|address| address.parse().unwrap());
        Arc::new(parsed.collect())
    }

    #[test]
    fn omits_terminating_host_unless_type_has_no_active_host() {
        let mut hosts = Hosts::default();
        hosts.report(StreamId(1), host("10.0.0.1:50002", &["x", "y"]));
        hosts.report(StreamId(2), host("[fd00::2]:50002", &["y"]));
        assert!(hosts.set_terminating(terminating(&["10.0.0.1", "10.0.0.9"])));
        let only = |name: &str| vec![name.to_owned()];
        assert_eq!(
            rows(&hosts),
            [
                ("x".into(), only("10.0.0.1:50002")),
                ("y".into(), only("[fd00::2]:50002"))
            ]
        );
        assert!(
            !hosts.set_terminating(terminating(&["10.0.0.1"])),
            "no host has the removed address, so the table must not change"
        );
        assert!(
            hosts.set_terminating(terminating(&["10.0.0.1", "fd00::2"])),
            "now y has only terminating hosts"
        );
        assert_eq!(rows(&hosts)[1].1.len(), 2);
        assert!(hosts.remove(StreamId(1)));
        assert_eq!(rows(&hosts), [("y".into(), only("[fd00::2]:50002"))]);
    }

    #[test]
    fn lists_new_host_that_reuses_address_of_terminated_pod() {
        let mut hosts = Hosts::default();
        hosts.set_terminating(terminating(&["10.0.0.1"]));
        hosts.report(StreamId(1), host("10.0.0.1:50002", &["x"]));
        hosts.report(StreamId(2), host("10.0.0.2:50002", &["x"]));
        assert_eq!(rows(&hosts)[0].1, ["10.0.0.2:50002"]);
        assert!(hosts.set_terminating(terminating(&[])));
        assert_eq!(rows(&hosts)[0].1, ["10.0.0.1:50002", "10.0.0.2:50002"]);
    }
}
