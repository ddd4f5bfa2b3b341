//! A queue in which namespaces take turns, so that one tenant cannot delay the reads of the others.

use std::collections::{HashMap, VecDeque};

use super::SecretKey;

/// Returns the keys of each namespace in order, and one key of each namespace in turn.
#[derive(Debug, Default)]
pub(super) struct FairQueue {
    /// The namespaces that have keys, in the order of their turns.
    turns: VecDeque<Box<str>>,
    /// The keys of each namespace in `turns`. No list is empty.
    keys: HashMap<Box<str>, VecDeque<SecretKey>>,
}

impl FairQueue {
    pub(super) fn push(&mut self, key: SecretKey) {
        let namespace = Box::<str>::from(key.0.namespace.as_str());
        let keys = self.keys.entry(namespace.clone()).or_default();
        if keys.is_empty() {
            self.turns.push_back(namespace);
        }
        keys.push_back(key);
    }

    pub(super) fn pop(&mut self) -> Option<SecretKey> {
        let namespace = self.turns.pop_front()?;
        let keys = self.keys.get_mut(&namespace)?;
        let key = keys.pop_front();
        if keys.is_empty() {
            self.keys.remove(&namespace);
        } else {
            self.turns.push_back(namespace);
        }
        key
    }

    /// Removes the keys for which `keep` returns false.
    pub(super) fn retain(&mut self, keep: impl Fn(&SecretKey) -> bool) {
        self.keys.retain(|_, keys| {
            keys.retain(&keep);
            !keys.is_empty()
        });
        self.turns
            .retain(|namespace| self.keys.contains_key(namespace));
    }
}
