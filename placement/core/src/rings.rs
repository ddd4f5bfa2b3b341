//! An immutable copy of a table.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

use crate::address::{Address, MESSAGE_LIMIT};

/// The hash rings that sidecars build from one table: the hosts of each actor type.
#[derive(Clone, Debug, Default)]
pub struct Rings {
    by_type: BTreeMap<Arc<str>, Vec<Arc<Address>>>,
    /// A lower bound of the encoded size of the table, in bytes.
    bytes: usize,
    is_updating: bool,
    /// The actor types of each host. This index is built on first use, because most tables are
    /// replaced before any host is looked up.
    by_host: OnceLock<BTreeMap<Arc<Address>, Vec<Arc<str>>>>,
}

// === impl Rings ===

impl Rings {
    pub(crate) fn new(by_type: BTreeMap<Arc<str>, Vec<Arc<Address>>>) -> Self {
        let entry_bytes = |address: &Arc<Address>| 2 * address.name.len() + address.id.len();
        let bytes = by_type
            .iter()
            .map(|(actor_type, ring)| {
                actor_type.len() + ring.iter().map(entry_bytes).sum::<usize>()
            })
            .sum();
        Self {
            by_type,
            bytes,
            is_updating: false,
            by_host: OnceLock::new(),
        }
    }

    /// Returns a copy for which [`Self::is_updating`] is true.
    pub(crate) fn updating(&self) -> Self {
        Self {
            is_updating: true,
            ..self.clone()
        }
    }

    /// Returns true if sidecars with a lease may have received the UPDATE of a later table.
    pub(crate) fn is_updating(&self) -> bool {
        self.is_updating
    }

    /// Returns false if the table is known to exceed the message size limit. In that case, no
    /// sidecar can have received the table.
    pub(crate) fn fits_in_a_message(&self) -> bool {
        self.bytes <= MESSAGE_LIMIT
    }

    /// Returns each pair of an actor type and a host in its ring.
    pub fn entries(&self) -> impl Iterator<Item = (&str, &Address)> {
        self.by_type
            .iter()
            .flat_map(|(actor_type, ring)| ring.iter().map(|address| (&**actor_type, &**address)))
    }

    pub(crate) fn ring(&self, actor_type: &str) -> &[Arc<Address>] {
        self.by_type.get(actor_type).map_or(&[], Vec::as_slice)
    }

    /// Returns a map from each host to its actor types, sorted by host name.
    pub(crate) fn hosts(&self) -> &BTreeMap<Arc<Address>, Vec<Arc<str>>> {
        self.by_host.get_or_init(|| {
            let mut by_host = BTreeMap::<_, Vec<_>>::new();
            for (actor_type, ring) in &self.by_type {
                for address in ring {
                    let types = by_host.entry(Arc::clone(address)).or_default();
                    types.push(Arc::clone(actor_type));
                }
            }
            by_host
        })
    }

    /// Returns the actor types whose hash rings contain the named host.
    pub fn types_of(&self, name: &str) -> Vec<Arc<str>> {
        let named = self.named(name);
        named.flat_map(|(_, types)| types).cloned().collect()
    }

    /// Returns true if the named host connected from the IP address in its name.
    pub(crate) fn is_verified(&self, name: &str) -> bool {
        self.named(name).any(|(address, _)| address.is_verified)
    }

    fn named(&self, name: &str) -> impl Iterator<Item = (&Arc<Address>, &Vec<Arc<str>>)> {
        let first = Address {
            name: name.into(),
            id: String::new(),
            port: i64::MIN,
            is_verified: false,
        };
        let hosts = self.hosts().range::<Address, _>(first..);
        hosts.take_while(move |(address, _)| address.name == name)
    }
}

/// Builds the rings from hosts and their actor types.
impl FromIterator<(Address, Vec<String>)> for Rings {
    fn from_iter<I: IntoIterator<Item = (Address, Vec<String>)>>(hosts: I) -> Self {
        let mut by_type = BTreeMap::<_, Vec<_>>::new();
        for (address, types) in hosts {
            let address = Arc::new(address);
            for actor_type in types {
                let ring = by_type.entry(actor_type.into()).or_default();
                ring.push(Arc::clone(&address));
            }
        }
        Self::new(by_type)
    }
}
