//! An index of all resources of one kind. The index converts watch events into resource changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use trilby_model::NamespacedName;

use crate::change::Change;
use crate::resource::Resource;

/// An in-memory index of all resources of one kind.
#[derive(Debug, Default)]
pub struct Index {
    was_listed: bool,
    resources: BTreeMap<NamespacedName, Arc<Resource>>,
}

// === impl Index ===

impl Index {
    /// Replaces all resources and returns the changes. The first call returns no changes, because
    /// sidecars start from that initial state.
    pub fn reset(&mut self, resources: Vec<Resource>) -> Vec<Change> {
        let mut before = std::mem::take(&mut self.resources);
        let mut changes = Vec::new();
        for new in resources.into_iter().map(Arc::new) {
            let key = NamespacedName::new(new.namespace(), new.name());
            changes.extend(Change::between(before.remove(&key), Arc::clone(&new)));
            self.resources.insert(key, new);
        }
        changes.extend(before.into_values().map(Change::deletion));
        let was_listed = std::mem::replace(&mut self.was_listed, true);
        if was_listed { changes } else { Vec::new() }
    }

    /// Adds or replaces a resource. Returns the change, or `None` if the content is the same.
    pub fn apply(&mut self, resource: Resource) -> Option<Change> {
        let new = Arc::new(resource);
        let key = NamespacedName::new(new.namespace(), new.name());
        Change::between(self.resources.insert(key, Arc::clone(&new)), new)
    }

    /// Records that a Secret value of a resource changed at `time`. Returns `None` if the resource
    /// no longer exists.
    pub fn rotate(&mut self, resource: &Resource, time: Timestamp) -> Option<Change> {
        let key = NamespacedName::new(resource.namespace(), resource.name());
        let stored = self.resources.get_mut(&key)?;
        let new = Arc::new(stored.rotated_at(time));
        let old = std::mem::replace(stored, Arc::clone(&new));
        Some(Change::new(Some(old), Some(new)))
    }

    /// Removes a resource. The returned change contains the stored version, which sidecars received
    /// last. The object from the watch's delete event may be incomplete, so the change does not use
    /// that object.
    pub fn delete(&mut self, resource: &Resource) -> Option<Change> {
        let key = NamespacedName::new(resource.namespace(), resource.name());
        self.resources.remove(&key).map(Change::deletion)
    }

    /// Returns the resources of a namespace, sorted by name.
    pub fn list(&self, namespace: &str) -> impl Iterator<Item = &Arc<Resource>> {
        let resources = self.resources.range(NamespacedName::new(namespace, "")..);
        resources
            .map(|(_, resource)| resource)
            .take_while(move |resource| resource.namespace() == namespace)
    }

    /// Returns all resources, sorted by namespace and name.
    pub fn all(&self) -> impl Iterator<Item = &Arc<Resource>> {
        self.resources.values()
    }

    /// Returns the resource with the given namespace and name.
    pub fn get(&self, namespace: &str, name: &str) -> Option<&Arc<Resource>> {
        self.resources.get(&NamespacedName::new(namespace, name))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixtures::{component, component_with};

    /// Returns the old and new resource name of each change.
    fn names(changes: &[Change]) -> Vec<[&str; 2]> {
        fn name(side: Option<&Arc<Resource>>) -> &str {
            side.map_or("", |resource| resource.name())
        }
        changes
            .iter()
            .map(|change| [name(change.old.as_ref()), name(change.new.as_ref())])
            .collect()
    }

    #[test]
    fn first_list_has_no_changes_and_later_lists_are_diffed() {
        let mut index = Index::default();
        let first = ["same", "gone", "new-content"].map(component);
        assert_eq!(index.reset(first.into()), []);
        let newer = component_with("new-content", &json!({"spec": {"type": "x"}}));
        let changes = index.reset(vec![component("same"), component("added"), newer]);
        assert_eq!(
            names(&changes),
            [["", "added"], ["new-content", "new-content"], ["gone", ""]]
        );
    }

    #[test]
    fn ignores_replays_and_deletion_carries_stored_version() {
        let mut index = Index::default();
        let scoped = || component_with("a", &json!({"scopes": ["app"]}));
        assert!(index.apply(scoped()).is_some());
        assert!(index.apply(scoped()).is_none());
        let change = index.delete(&component("a")).unwrap();
        assert!(!change.old.unwrap().is_visible_to("other"));
        assert!(index.delete(&component("a")).is_none());
        assert_eq!(index.list("default").count(), 0);
    }

    #[test]
    fn namespaces_are_isolated() {
        let mut index = Index::default();
        index.apply(component("a"));
        let counts =
            ["defaul", "default", "default2"].map(|namespace| index.list(namespace).count());
        assert_eq!(counts, [0, 1, 0]);
        assert!(index.get("default", "a").is_some() && index.get("other", "a").is_none());
    }
}
