//! The table sidecars get: for each actor type the hosts that serve it.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
};

use crate::{host::Host, rings::Rings, stream::StreamId};

/// The most that a sidecar accepts in one message, in bytes: gRPC-Go's default, which it does not
/// raise.
pub const MESSAGE_LIMIT: usize = 4 * 1024 * 1024;

/// What a sidecar reads of a host in a table: the ring key, the app to authenticate, the port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address {
    /// `Host.name`: the key of the host in the ring, and where it is called.
    pub name: String,
    /// `Host.id`: the app ID the caller expects in the host's certificate.
    pub id: String,
    /// `Host.port`.
    pub port: i64,
    /// `Host.is_verified`. It is replicated with the table, but not sent to sidecars.
    pub is_verified: bool,
}

/// The hosts of each actor type, ordered by name, kept up to date host by host.
///
/// Terminating hosts are left out, unless a type has no others. A frozen type keeps a fixed list
/// of hosts, whichever hosts are connected.
#[derive(Debug, Default)]
pub struct Table {
    types: BTreeMap<String, TypeHosts>,
    /// The sum of the hashes of all that a sidecar would read.
    content: u64,
}

/// Whether the pod of a host is being deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HostState {
    /// It is not.
    Active,
    /// It is; actors move to other hosts.
    Terminating,
}

/// The hosts of one type.
#[derive(Debug, Default)]
struct TypeHosts {
    active: Row,
    terminating: Row,
    frozen: Option<Row>,
}

/// Hosts by name and stream.
#[derive(Debug, Default)]
struct Row {
    hosts: BTreeMap<(Arc<str>, StreamId), Arc<Address>>,
    /// The sum of the hashes of what a sidecar would read of them.
    content: u64,
}

// === impl Table ===

impl Table {
    /// Each type with its hosts; both in bytewise order.
    pub fn types(&self) -> impl Iterator<Item = (&str, impl Iterator<Item = &Address>)> {
        let types = self.types.iter();
        types.map(|(name, hosts)| (name.as_str(), hosts.chosen().newest().map(Arc::as_ref)))
    }

    /// Returns a copy of what sidecars would read now.
    pub(crate) fn rings(&self) -> Rings {
        let ring = |hosts: &TypeHosts| hosts.chosen().newest().cloned().collect();
        let types = self.types.iter();
        let rings = types.map(|(name, hosts)| (name.as_str().into(), ring(hosts)));
        Rings::new(rings.collect())
    }

    /// Differs when what sidecars would read differs. A host that is there twice under one name
    /// makes no difference, nor does the order of events.
    pub(crate) fn content(&self) -> u64 {
        self.content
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

    /// Lists exactly these hosts for the type until [`Self::thaw`].
    pub(crate) fn freeze(&mut self, entity: &str, ring: &[Arc<Address>]) {
        let mut row = Row::default();
        for address in ring {
            row.insert(
                entity,
                &(address.name.as_str().into(), StreamId(0)),
                address,
            );
        }
        self.change(entity, |hosts| hosts.frozen = Some(row));
    }

    /// Lists the connected hosts for the type again.
    pub(crate) fn thaw(&mut self, entity: &str) {
        self.change(entity, |hosts| hosts.frozen = None);
    }

    /// Changes the hosts of a type and keeps `content` up to date.
    fn change(&mut self, entity: &str, change: impl FnOnce(&mut TypeHosts)) {
        if !self.types.contains_key(entity) {
            self.types.insert(entity.to_owned(), TypeHosts::default());
        }
        let Some(hosts) = self.types.get_mut(entity) else {
            return;
        };
        let before = hosts.chosen().content;
        change(hosts);
        let after = hosts.chosen().content;
        self.content = self.content.wrapping_sub(before).wrapping_add(after);
        if hosts.chosen().hosts.is_empty() {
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

    /// The hosts that are sent to sidecars.
    fn chosen(&self) -> &Row {
        if let Some(frozen) = &self.frozen {
            frozen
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

    /// A hash of what sidecars read of the host with this name; 0 if there is none.
    fn digest(&self, entity: &str, name: &Arc<str>) -> u64 {
        let of_name = (Arc::clone(name), StreamId(0))..=(Arc::clone(name), StreamId(u64::MAX));
        let newest = self.hosts.range(of_name).next_back();
        newest.map_or(0, |(_, address)| {
            let mut hasher = DefaultHasher::new();
            (entity, address).hash(&mut hasher);
            hasher.finish()
        })
    }

    /// Two streams may carry one name while a sidecar reconnects; the newer one speaks for it.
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
