//! The roster: the format in which the leader replicates its placement tables to followers.
//!
//! Each host is stored as one string, called its *record*. A record is a JSON array of the name,
//! the app ID, the port, the actor types, and whether the name is verified.

use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use serde::{Deserialize, Serialize};

use crate::{address::Address, rings::Rings};

/// The maximum size of a roster in bytes of JSON, so that a snapshot fits in one message.
const MAX_BYTES: usize = 4_000_000;
/// The maximum size of one namespace in bytes, enough for about 7,000 workflow hosts.
const MAX_NAMESPACE_BYTES: usize = 1_500_000;
/// The maximum size of one log entry, in bytes. This also limits the size of one host record.
const MAX_ENTRY_BYTES: usize = 256 << 10;
/// The size of the JSON syntax around the namespace and the records of a [`Change`], in bytes.
const CHANGE_OVERHEAD: usize = 40;
/// The marker record that replaces a namespace's table if the table is too large. The marker cannot
/// be decoded as a host. It tells a new leader that the namespace's hosts are unknown.
const OVERSIZED: &str = "oversized";
/// The marker record of a table that a dissemination round is replacing.
const UPDATING: &str = "updating";

/// The host records of each namespace. Namespaces without hosts are omitted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster(BTreeMap<String, BTreeSet<String>>);

/// A change to one namespace: the host records to add and the host records to remove.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    namespace: String,
    joined: Vec<String>,
    left: Vec<String>,
}

/// The log entries that bring a roster (the replicated placement tables) up to date.
#[derive(Debug, Default)]
pub struct Update {
    /// The entries in the order in which they must be written. Each is at most 256 KiB.
    ///
    /// Namespaces are sorted by their new size, so evictions come first and large tables last. New
    /// records are added before old ones are removed. This sequence matters if only some entries
    /// are applied. A host whose record changed then remains in the hash rings of the types that it
    /// still hosts.
    pub entries: Vec<Vec<Change>>,
    /// The namespaces whose tables exceed a size limit. The log entries replace each such table
    /// with a marker. Truncating the table instead would produce hash rings that differ from those
    /// that sidecars use.
    pub oversized: Vec<String>,
    /// The free space in the last entry, in bytes.
    free_bytes: usize,
}

// === impl Roster ===

impl Roster {
    /// Returns pairs of namespace and placement table. A table is `None` if it was too large to
    /// replicate.
    pub fn tables(&self) -> impl Iterator<Item = (&str, Option<Rings>)> {
        self.0.iter().map(|(namespace, records)| {
            let hosts = records.iter().filter(|record| *record != UPDATING);
            let mut table: Option<Rings> = hosts.map(|record| decode(record)).collect();
            if records.contains(UPDATING) {
                table = table.as_ref().map(Rings::updating);
            }
            (namespace.as_str(), table)
        })
    }

    /// Returns the number of hosts in all namespaces.
    pub fn count(&self) -> usize {
        let records = self.0.values().flatten();
        let is_host = |record: &&String| ![OVERSIZED, UPDATING].contains(&record.as_str());
        records.filter(is_host).count()
    }

    /// Returns the log entries that replace the tables of these namespaces. If the roster is full,
    /// the entries evict the largest namespaces. A large tenant therefore cannot displace a small
    /// one.
    pub fn update<'t>(&self, tables: impl IntoIterator<Item = (&'t str, &'t Rings)>) -> Update {
        let mut update = Update::default();
        let mut desired = BTreeMap::new();
        for (namespace, rings) in tables {
            let records = encode(namespace, rings).unwrap_or_else(|| update.evict(namespace));
            desired.insert(namespace, records);
        }
        self.make_room(&mut desired, &mut update);
        let mut desired = Vec::from_iter(desired);
        desired.sort_by_cached_key(|(namespace, records)| size(namespace, records));
        let none = BTreeSet::new();
        for (namespace, records) in desired {
            update.replace(namespace, self.0.get(namespace).unwrap_or(&none), &records);
        }
        update
    }

    /// Adds evictions to `desired` until the resulting roster is within its size limit.
    fn make_room<'n>(
        &'n self,
        desired: &mut BTreeMap<&'n str, BTreeSet<String>>,
        update: &mut Update,
    ) {
        let current = self
            .0
            .iter()
            .map(|(name, records)| (name.as_str(), records));
        let kept = current.filter(|(name, _)| !desired.contains_key(name));
        let all = kept.chain(desired.iter().map(|(name, records)| (*name, records)));
        let mut sizes: BinaryHeap<_> = all
            .map(|(name, records)| (size(name, records), name))
            .collect();
        let mut used: usize = sizes.iter().map(|(bytes, _)| bytes).sum();
        while used > MAX_BYTES
            && let Some((bytes, namespace)) = sizes.pop()
        {
            let mut marker = update.evict(namespace);
            // A roster that is full of markers has to drop some of them.
            if size(namespace, &marker) >= bytes {
                marker.clear();
            }
            let remaining = size(namespace, &marker);
            used -= bytes - remaining;
            sizes.push((remaining, namespace));
            desired.insert(namespace, marker);
        }
    }

    /// Applies one change.
    pub fn apply(&mut self, change: &Change) {
        let records = self.0.entry(change.namespace.clone()).or_default();
        records.extend(change.joined.iter().cloned());
        for record in &change.left {
            records.remove(record);
        }
        if records.is_empty() {
            self.0.remove(&change.namespace);
        }
    }
}

// === impl Update ===

impl Update {
    /// Returns a count for each changed namespace: the number of log entries that must be written
    /// before the namespace's change is complete.
    pub fn entries_needed(&self) -> BTreeMap<String, usize> {
        let entries = self.entries.iter().zip(1..);
        let changes = entries.flat_map(|(entry, count)| {
            entry
                .iter()
                .map(move |change| (change.namespace.clone(), count))
        });
        changes.collect()
    }

    /// Adds the namespace to `oversized`, and returns the marker record that replaces its table.
    fn evict(&mut self, namespace: &str) -> BTreeSet<String> {
        self.oversized.push(namespace.into());
        [OVERSIZED.into()].into()
    }

    fn replace(&mut self, namespace: &str, current: &BTreeSet<String>, desired: &BTreeSet<String>) {
        for record in desired.difference(current) {
            let change = self.change_for(namespace, record);
            change.joined.push(record.clone());
        }
        for record in current.difference(desired) {
            let change = self.change_for(namespace, record);
            change.left.push(record.clone());
        }
    }

    /// Returns the namespace's [`Change`] in the last log entry. Starts a new entry if `record`
    /// does not fit in the last one.
    fn change_for(&mut self, namespace: &str, record: &str) -> &mut Change {
        let bytes = entry_bytes(namespace, record);
        if bytes > self.free_bytes {
            self.entries.push(Vec::new());
            self.free_bytes = MAX_ENTRY_BYTES;
        }
        self.free_bytes = self.free_bytes.saturating_sub(bytes);
        let last = self.entries.len() - 1;
        let entry = &mut self.entries[last];
        let current = entry.pop_if(|change| change.namespace == namespace);
        entry.push_mut(current.unwrap_or_else(|| Change {
            namespace: namespace.into(),
            joined: Vec::new(),
            left: Vec::new(),
        }))
    }
}

/// Returns the host records of a table. Returns `None` if the records exceed the size limit for a
/// namespace, or if one record does not fit in a log entry.
fn encode(namespace: &str, rings: &Rings) -> Option<BTreeSet<String>> {
    let records = rings.hosts().iter().map(|(address, types)| {
        let types: Vec<&str> = types.iter().map(AsRef::as_ref).collect();
        let Address {
            name,
            id,
            port,
            is_verified,
        } = &**address;
        serde_json::to_string(&(name, id, port, types, is_verified))
            .ok()
            .filter(|record| entry_bytes(namespace, record) <= MAX_ENTRY_BYTES)
    });
    let marker = rings.is_updating().then(|| Some(UPDATING.to_owned()));
    let records = records.chain(marker).collect::<Option<_>>()?;
    (size(namespace, &records) <= MAX_NAMESPACE_BYTES).then_some(records)
}

fn decode(record: &str) -> Option<(Address, Vec<String>)> {
    let (name, id, port, types, is_verified) = serde_json::from_str(record).ok()?;
    let address = Address {
        name,
        id,
        port,
        is_verified,
    };
    Some((address, types))
}

/// Returns the size of a namespace in a snapshot, in bytes.
fn size(namespace: &str, records: &BTreeSet<String>) -> usize {
    match records.iter().map(|record| json_bytes(record)).sum() {
        0 => 0,
        bytes => bytes + json_bytes(namespace) + "[]".len(),
    }
}

/// Returns the size of a change that contains only this record, in bytes.
fn entry_bytes(namespace: &str, record: &str) -> usize {
    CHANGE_OVERHEAD + json_bytes(namespace) + json_bytes(record)
}

/// Returns an upper bound for a string's size in JSON. The size includes the quotes and a
/// separator.
fn json_bytes(text: &str) -> usize {
    let escaped = text.bytes().map(|byte| match byte {
        0..0x20 => 6,
        b'"' | b'\\' => 2,
        _ => 1,
    });
    escaped.sum::<usize>() + 3
}

#[cfg(test)]
mod tests {
    use proptest::{collection, prelude::*};

    use super::*;

    fn rings(hosts: impl IntoIterator<Item = (String, Vec<String>)>) -> Rings {
        let address = |name: String| Address {
            is_verified: name == "a",
            name,
            id: "app".into(),
            port: 7,
        };
        let hosts = hosts.into_iter();
        hosts.map(|(name, types)| (address(name), types)).collect()
    }

    /// Returns a table of approximately the given size in kilobytes.
    fn large(kilobytes: usize) -> Rings {
        rings((0..kilobytes).map(|host| (host.to_string(), vec!["\"".repeat(240)])))
    }

    fn write(roster: &mut Roster, namespace: &str, table: &Rings) -> Update {
        let update = roster.update([(namespace, table)]);
        let changes = update.entries.iter().flatten();
        changes.for_each(|change| roster.apply(change));
        update
    }

    #[test]
    fn entries_and_snapshots_stay_within_their_limits() {
        let mut roster = Roster::default();
        for (namespace, fits) in [("a", true), ("b", true), ("c", false)] {
            let update = write(&mut roster, namespace, &large(1_400));
            assert_eq!(update.oversized.is_empty(), fits, "{namespace}");
            for entry in update.entries {
                assert!(serde_json::to_vec(&entry).unwrap().len() <= MAX_ENTRY_BYTES);
            }
        }
        assert_eq!(roster.count(), 2_800);
        assert!(serde_json::to_vec(&roster).unwrap().len() <= MAX_BYTES);
    }

    #[test]
    fn an_oversized_table_is_removed_rather_than_truncated() {
        let large_host = rings([("a".into(), vec!["x".repeat(MAX_ENTRY_BYTES)])]);
        for table in [large(1_600), large_host] {
            let mut roster = Roster::default();
            write(&mut roster, "shop", &large(1));
            assert_eq!(write(&mut roster, "shop", &table).oversized, ["shop"]);
            assert_eq!(roster.count(), 0);
            assert!(matches!(roster.tables().next(), Some(("shop", None))));
        }
    }

    #[test]
    fn a_full_roster_evicts_its_largest_namespace() {
        let mut roster = Roster::default();
        for (namespace, kilobytes) in [("a", 1_200), ("b", 1_400), ("c", 1_100), ("small", 1)] {
            let update = write(&mut roster, namespace, &large(kilobytes));
            assert!(update.oversized.is_empty(), "{namespace}");
        }
        assert_eq!(write(&mut roster, "small", &large(400)).oversized, ["b"]);
        let unknown = roster.tables().filter(|(_, table)| table.is_none());
        assert_eq!(unknown.map(|(name, _)| name).collect::<Vec<_>>(), ["b"]);
        assert_eq!(roster.count(), 2_700);
        assert!(serde_json::to_vec(&roster).unwrap().len() <= MAX_BYTES);
    }

    #[test]
    fn small_table_is_written_before_large_table() {
        let big = large(1_000);
        let small = large(1);
        let update = Roster::default().update([("big", &big), ("small", &small)]);
        let needed = update.entries_needed();
        assert!(update.entries.len() > 1);
        assert_eq!((needed["small"], needed["big"]), (1, update.entries.len()));
    }

    #[test]
    fn a_follower_knows_whether_a_table_is_being_replaced() {
        let mut roster = Roster::default();
        for (table, is_updating) in [(large(2).updating(), true), (large(2), false)] {
            write(&mut roster, "shop", &table);
            let (_, read) = roster.tables().next().unwrap();
            assert_eq!(read.unwrap().is_updating(), is_updating);
            assert_eq!(roster.count(), 2);
        }
    }

    fn any_table() -> impl Strategy<Value = Rings> {
        let types = collection::btree_set("[x\"\n]", 1..3).prop_map(Vec::from_iter);
        collection::btree_map("[a-e]", types, 1..5).prop_map(rings)
    }

    proptest! {
        #[test]
        fn a_follower_reads_the_table_that_the_leader_wrote(old in any_table(), new in any_table()) {
            let mut roster = Roster::default();
            write(&mut roster, "shop", &old);
            write(&mut roster, "shop", &new);
            let (_, read) = roster.tables().next().unwrap();
            let read = read.unwrap();
            prop_assert_eq!(read.hosts(), new.hosts());
            prop_assert!(write(&mut roster, "shop", &new).entries.is_empty());
        }
    }
}
