//! Parses the list of placement replicas in `--initial-cluster`.

use std::collections::BTreeMap;

/// The addresses of all placement replicas, by ID. Always includes this replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peers {
    own: String,
    all: BTreeMap<String, String>,
}

/// The reason why a list of replicas is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PeersError {
    /// This replica is not in the list.
    #[error(
        "--initial-cluster does not include this replica's --id \"{id}\" (listed IDs: {listed})"
    )]
    OwnMissing {
        /// The ID of this replica.
        id: String,
        /// The comma-separated IDs in the list.
        listed: String,
    },
}

// === impl Peers ===

impl Peers {
    /// Parses entries of the form `id=host:port`. As in Dapr, an entry without exactly one `=` is
    /// skipped. If two entries have the same ID, the last one wins.
    ///
    /// # Errors
    /// Returns an error if no entry has the ID `id`.
    pub fn parse<'e>(
        id: &str,
        entries: impl IntoIterator<Item = &'e str>,
    ) -> Result<Self, PeersError> {
        let all: BTreeMap<_, _> = entries.into_iter().filter_map(entry).collect();
        if all.contains_key(id) {
            return Ok(Self {
                own: id.into(),
                all,
            });
        }
        let listed = all.into_keys().collect::<Vec<_>>().join(", ");
        Err(PeersError::OwnMissing {
            id: id.into(),
            listed,
        })
    }

    /// Returns the `host:port` of this replica.
    pub fn own_address(&self) -> &str {
        self.all.get(&self.own).map_or("", String::as_str)
    }

    /// Returns the ID of this replica.
    pub fn own(&self) -> &str {
        &self.own
    }

    /// Returns the IDs of all replicas.
    pub fn ids(&self) -> impl Iterator<Item = &str> {
        self.all.keys().map(String::as_str)
    }

    /// Returns the `host:port` of the replica with this ID.
    pub fn address(&self, id: &str) -> Option<&str> {
        self.all.get(id).map(String::as_str)
    }

    /// Returns the number of replicas, including this one.
    pub fn count(&self) -> usize {
        self.all.len()
    }
}

fn entry(text: &str) -> Option<(String, String)> {
    let mut parts = text.split('=').map(str::trim);
    match (parts.next(), parts.next(), parts.next()) {
        (Some(id), Some(address), None) => Some((id.into(), address.into())),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_list_and_skips_malformed_entries() {
        let peers = Peers::parse("a", ["a = h:1 ", "b=h:2", "c", "d=e=f", ""]).unwrap();
        assert_eq!((peers.own_address(), peers.count()), ("h:1", 2));
    }

    #[test]
    fn rejects_list_without_own_id() {
        let error = Peers::parse("x", ["a=h:1", "b=h:2"]).unwrap_err();
        assert!(error.to_string().contains("--initial-cluster"), "{error}");
        assert!(error.to_string().contains("a, b"), "{error}");
    }
}
