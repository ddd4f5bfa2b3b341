//! Labels and selectors, stored as hashes. This saves memory in clusters with tens of thousands of
//! pods.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

/// The labels of a pod, or the selector of a Service.
#[derive(Debug)]
pub(crate) struct Labels(Box<[u64]>);

impl Labels {
    pub(super) fn new(labels: Option<&BTreeMap<String, String>>) -> Self {
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        let labels = labels.into_iter().flatten();
        Self(labels.map(|label| hasher.hash_one(label)).collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns true if a Service with this selector selects a pod with `labels`. An empty selector
    /// selects no pods.
    pub(crate) fn selects(&self, labels: &Self) -> bool {
        !self.is_empty() && self.0.iter().all(|label| labels.0.contains(label))
    }
}
