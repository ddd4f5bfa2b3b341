//! All resources of one kind, and what changed with each event of a watch.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::change::Change;
use crate::resource::Resource;

/// All resources of one kind.
#[derive(Debug, Default)]
pub struct Index {
    was_listed: bool,
    /// By namespace and name.
    resources: BTreeMap<(Box<str>, Box<str>), Arc<Resource>>,
}

fn key(namespace: &str, name: &str) -> (Box<str>, Box<str>) {
    (namespace.into(), name.into())
}

// === impl Index ===

impl Index {
    /// Replaces everything. The first list is where sidecars begin, so it is no change.
    pub fn reset(&mut self, resources: Vec<Resource>) -> Vec<Change> {
        let mut before = std::mem::take(&mut self.resources);
        let mut changes = Vec::new();
        for new in resources.into_iter().map(Arc::new) {
            let key = key(new.namespace(), new.name());
            changes.extend(Change::between(before.remove(&key), Arc::clone(&new)));
            self.resources.insert(key, new);
        }
        changes.extend(before.into_values().map(Change::deletion));
        let was_listed = std::mem::replace(&mut self.was_listed, true);
        if was_listed { changes } else { Vec::new() }
    }

    /// Adds or replaces a resource.
    pub fn apply(&mut self, resource: Resource) -> Option<Change> {
        let new = Arc::new(resource);
        let key = key(new.namespace(), new.name());
        Change::between(self.resources.insert(key, Arc::clone(&new)), new)
    }

    /// Removes a resource. What is reported is what sidecars were told last: the final object of
    /// a watch may say less.
    pub fn delete(&mut self, resource: &Resource) -> Option<Change> {
        let key = key(resource.namespace(), resource.name());
        self.resources.remove(&key).map(Change::deletion)
    }

    /// The resources of a namespace, by name.
    pub fn list(&self, namespace: &str) -> impl Iterator<Item = &Arc<Resource>> {
        let resources = self.resources.range(key(namespace, "")..);
        resources
            .map(|(_, resource)| resource)
            .take_while(move |resource| resource.namespace() == namespace)
    }

    /// All resources, by namespace and name.
    pub fn all(&self) -> impl Iterator<Item = &Arc<Resource>> {
        self.resources.values()
    }

    /// One resource.
    pub fn get(&self, namespace: &str, name: &str) -> Option<&Arc<Resource>> {
        self.resources.get(&key(namespace, name))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixtures::{component, component_with};

    /// Names before and after.
    fn names(changes: &[Change]) -> Vec<[&str; 2]> {
        fn name(side: Option<&Arc<Resource>>) -> &str {
            side.map_or("", |resource| resource.name())
        }
        changes
            .iter()
            .map(|it| [name(it.old.as_ref()), name(it.new.as_ref())])
            .collect()
    }

    #[test]
    fn the_first_list_is_no_change_and_later_ones_are_compared() {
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
    fn replays_are_no_change_and_a_deletion_reports_what_was_known() {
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
    fn namespaces_are_apart() {
        let mut index = Index::default();
        index.apply(component("a"));
        let counts = ["defaul", "default", "default2"].map(|it| index.list(it).count());
        assert_eq!(counts, [0, 1, 0]);
        assert!(index.get("default", "a").is_some() && index.get("other", "a").is_none());
    }
}
