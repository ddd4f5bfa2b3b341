//! The placement table that is sent to sidecars. It lists the hosts of each actor type.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
};

use crate::{address::Address, host::Host, rings::Rings, stream::StreamId};

const NO_STREAM: StreamId = StreamId(0);

/// The hosts of each actor type, ordered by name and updated incrementally.
///
/// Terminating hosts are omitted unless a type has no other hosts. A type with a held host is
/// *frozen*: hosts can leave its list, but no host can join it.
#[derive(Debug, Default)]
pub struct Table {
    types: BTreeMap<String, TypeHosts>,
    /// The sum of the hashes of all entries that are sent to sidecars.
    content: u64,
}

/// The lifecycle state of a host's pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HostState {
    /// The pod is not being deleted.
    Active,
    /// The pod is being deleted, so its actors move to other hosts.
    Terminating,
}

/// The hosts of one actor type.
#[derive(Debug, Default)]
struct TypeHosts {
    active: Row,
    terminating: Row,
    frozen: Option<Frozen>,
}

/// The hosts of an actor type while some of them are held.
#[derive(Debug, Default)]
struct Frozen {
    /// The hosts that are sent to sidecars, all keyed by [`NO_STREAM`].
    row: Row,
    /// The names of the held hosts. Never empty.
    held: BTreeSet<Arc<str>>,
}

/// A set of hosts, keyed by name and stream.
#[derive(Debug, Default)]
struct Row {
    hosts: BTreeMap<(Arc<str>, StreamId), Arc<Address>>,
    /// A checksum of these hosts: the sum of the hashes of their table entries, as sidecars would
    /// receive them.
    content: u64,
}

// === impl Table ===

impl Table {
    /// Returns each actor type with its hosts. Types and hosts are sorted bytewise.
    pub fn types(&self) -> impl Iterator<Item = (&str, impl Iterator<Item = &Address>)> {
        let types = self.types.iter();
        types.map(|(name, hosts)| (name.as_str(), hosts.published().newest().map(Arc::as_ref)))
    }

    /// Returns a snapshot of the table as sidecars would receive it now.
    pub(crate) fn rings(&self) -> Rings {
        let ring = |hosts: &TypeHosts| hosts.published().newest().cloned().collect();
        let types = self.types.iter();
        let rings = types.map(|(name, hosts)| (name.as_str().into(), ring(hosts)));
        Rings::new(rings.collect())
    }

    /// Returns a hash of the table as sidecars would receive it. The hash does not depend on the
    /// order of events, or on how many streams report the same host.
    pub(crate) fn content(&self) -> u64 {
        self.content
    }

    /// Returns true if a host of the actor type is held.
    pub(crate) fn is_frozen(&self, entity: &str) -> bool {
        self.types
            .get(entity)
            .is_some_and(|hosts| hosts.frozen.is_some())
    }

    pub(crate) fn insert(&mut self, stream: StreamId, host: &Host, state: HostState) {
        let address = Arc::new(Address::of(host));
        let key = (Arc::from(host.name.as_str()), stream);
        for entity in host.entities.iter().collect::<BTreeSet<_>>() {
            self.change(entity, |hosts| {
                hosts.row(state).insert(entity, &key, &address);
            });
        }
    }

    pub(crate) fn remove(&mut self, stream: StreamId, host: &Host, state: HostState) {
        let key = (Arc::from(host.name.as_str()), stream);
        for entity in host.entities.iter().collect::<BTreeSet<_>>() {
            self.change(entity, |hosts| hosts.row(state).remove(entity, &key));
        }
    }

    /// Keeps the host `name` in the list of an actor type until [`Self::release`] is called, and
    /// freezes the type. `ring` is the list that the host knows.
    pub(crate) fn hold(&mut self, entity: &str, name: &str, ring: &[Arc<Address>]) {
        self.change(entity, |hosts| {
            let is_first = hosts.frozen.is_none();
            let is_added = |address: &&Arc<Address>| {
                address.name == name || (is_first && hosts.is_connected(&address.name))
            };
            let added: Vec<_> = ring.iter().filter(is_added).collect();
            let frozen = hosts.frozen.get_or_insert_default();
            frozen.held.insert(name.into());
            for address in added {
                let key = (address.name.as_str().into(), NO_STREAM);
                frozen.row.insert(entity, &key, address);
            }
        });
    }

    /// Undoes [`Self::hold`]. After the last release, the table lists the connected hosts again.
    pub(crate) fn release(&mut self, entity: &str, name: &str) {
        self.change(entity, |hosts| {
            hosts.frozen.take_if(|frozen| {
                frozen.held.remove(name);
                frozen.held.is_empty()
            });
        });
    }

    /// Removes the host `name` from a frozen actor type, unless the host is connected or held.
    ///
    /// Removing a host from a consistent hash ring moves only the actors of that host. A held host
    /// therefore keeps all actors that its last table assigned to it.
    pub(crate) fn prune(&mut self, entity: &str, name: &str) {
        self.change(entity, |hosts| {
            let is_connected = hosts.is_connected(name);
            if let Some(frozen) = &mut hosts.frozen
                && !is_connected
                && !frozen.held.contains(name)
            {
                frozen.row.remove(entity, &(name.into(), NO_STREAM));
            }
        });
    }

    /// Applies `change` to the hosts of an actor type and updates the content hash.
    fn change(&mut self, entity: &str, change: impl FnOnce(&mut TypeHosts)) {
        if !self.types.contains_key(entity) {
            self.types.insert(entity.to_owned(), TypeHosts::default());
        }
        let Some(hosts) = self.types.get_mut(entity) else {
            return;
        };
        let before = hosts.published().content;
        change(hosts);
        let after = hosts.published().content;
        self.content = self.content.wrapping_sub(before).wrapping_add(after);
        if hosts.published().hosts.is_empty() {
            self.types.remove(entity);
        }
    }
}

// === impl TypeHosts ===

impl TypeHosts {
    fn row(&mut self, state: HostState) -> &mut Row {
        match state {
            HostState::Active => &mut self.active,
            HostState::Terminating => &mut self.terminating,
        }
    }

    fn is_connected(&self, name: &str) -> bool {
        let name = Arc::from(name);
        let rows = [&self.active, &self.terminating];
        rows.iter().any(|row| row.get(&name).is_some())
    }

    /// Returns the hosts that are sent to sidecars.
    fn published(&self) -> &Row {
        if let Some(frozen) = &self.frozen {
            &frozen.row
        } else if self.active.hosts.is_empty() {
            &self.terminating
        } else {
            &self.active
        }
    }
}

// === impl Row ===

impl Row {
    fn insert(&mut self, entity: &str, key: &(Arc<str>, StreamId), address: &Arc<Address>) {
        self.change(entity, &key.0, |hosts| {
            hosts.insert(key.clone(), Arc::clone(address));
        });
    }

    fn remove(&mut self, entity: &str, key: &(Arc<str>, StreamId)) {
        self.change(entity, &key.0, |hosts| drop(hosts.remove(key)));
    }

    fn change(
        &mut self,
        entity: &str,
        name: &Arc<str>,
        change: impl FnOnce(&mut BTreeMap<(Arc<str>, StreamId), Arc<Address>>),
    ) {
        let before = self.digest(entity, name);
        change(&mut self.hosts);
        let after = self.digest(entity, name);
        self.content = self.content.wrapping_sub(before).wrapping_add(after);
    }

    /// Returns the address that the newest stream of the host with this name has reported.
    fn get(&self, name: &Arc<str>) -> Option<&Arc<Address>> {
        let of_name = (Arc::clone(name), NO_STREAM)..=(Arc::clone(name), StreamId(u64::MAX));
        let (_, address) = self.hosts.range(of_name).next_back()?;
        Some(address)
    }

    /// Returns the hash of the entry for the host with this name, or 0 if there is no such host.
    fn digest(&self, entity: &str, name: &Arc<str>) -> u64 {
        self.get(name).map_or(0, |address| {
            let mut hasher = DefaultHasher::new();
            (entity, address).hash(&mut hasher);
            hasher.finish()
        })
    }

    /// Returns one entry per host name. While a sidecar reconnects, two streams can have the same
    /// name, and the newer stream takes precedence.
    fn newest(&self) -> impl Iterator<Item = &Arc<Address>> {
        let mut hosts = self.hosts.iter().peekable();
        std::iter::from_fn(move || {
            let ((name, _), mut address) = hosts.next()?;
            while let Some((_, newer)) = hosts.next_if(|((next, _), _)| next == name) {
                address = newer;
            }
            Some(address)
        })
    }
}

// === impl Address ===

impl Address {
    fn of(host: &Host) -> Self {
        Self {
            name: host.name.clone(),
            id: host.id.clone(),
            port: host.port,
            is_verified: host.is_verified,
        }
    }
}
