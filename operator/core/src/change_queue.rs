//! The queue of changes that one update stream has not sent yet.
//!
//! Pending changes of the same resource are merged. A slow sidecar therefore never blocks other
//! sidecars, and its queue holds at most one entry per resource.
//!
//! A resource that was deleted and recreated is sent as a deletion followed by a creation. An
//! update would not work, because the generation of the recreated resource starts again at 1.
//! Sidecars remember the generation of each loaded resource and would ignore such an update (Dapr
//! 1.19).

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use crate::change::Change;
use crate::resource::Resource;

/// The changes that one stream has not sent yet, oldest first, all from one namespace.
#[derive(Debug, Default)]
pub struct ChangeQueue {
    /// Resource names, in the order in which their changes were queued.
    order: VecDeque<Box<str>>,
    /// The same for [deferred](is_deferred) changes, which are not in `order`.
    deferred: VecDeque<Box<str>>,
    changes: HashMap<Box<str>, Change>,
}

// === impl ChangeQueue ===

impl ChangeQueue {
    /// Adds a change, merging it with a pending change of the same resource.
    pub fn push(&mut self, change: Change) {
        let Some(name) = change
            .resource()
            .map(|resource| Box::<str>::from(resource.name()))
        else {
            return;
        };
        let was_deferred = self.changes.get(&name).map(is_deferred);
        let change = match self.changes.remove(&name) {
            Some(waiting) => waiting.followed_by(change),
            None => change,
        };
        if was_deferred != Some(is_deferred(&change)) {
            if was_deferred.is_some() {
                self.remove_name(&name);
            }
            self.order_of(&change).push_back(name.clone());
        }
        self.changes.insert(name, change);
    }

    /// Adds a resource that the sidecar may already have, unless a change of it is pending.
    pub fn resend(&mut self, resource: Arc<Resource>) {
        if !self.changes.contains_key(resource.name()) {
            self.push(Change::missed(resource));
        }
    }

    /// Puts the most recently popped change back into the queue. Call this if the change was not
    /// sent. The change is merged with any later change of the same resource.
    ///
    /// A change that restarts the sidecar stays first, because any restart would load it. Other
    /// changes go last, so that they do not block the rest of the queue.
    pub fn put_back(&mut self, mut change: Change) {
        let Some(name) = change
            .resource()
            .map(|resource| Box::<str>::from(resource.name()))
        else {
            return;
        };
        if let Some(waiting) = self.changes.remove(&name) {
            change = change.followed_by(waiting);
            self.remove_name(&name);
        }
        if change.restarts_sidecars() {
            self.order_of(&change).push_front(name.clone());
        } else {
            self.order.push_back(name.clone());
        }
        self.changes.insert(name, change);
    }

    /// Removes and returns the oldest change. Skips merged changes that have no net effect. A
    /// resource that was deleted and recreated is returned as two changes: a deletion, then a
    /// creation.
    pub fn pop(&mut self) -> Option<Change> {
        while let Some(name) = self.order.pop_front().or_else(|| self.deferred.pop_front()) {
            let mut change = self.changes.remove(&name)?;
            if change.is_replacement() {
                let new = change.new.take();
                self.order.push_front(name.clone());
                self.changes.insert(name, Change::new(None, new));
            }
            if change.old != change.new {
                return Some(change);
            }
        }
        None
    }

    /// Returns the number of resources that have a pending change.
    pub fn pending(&self) -> usize {
        self.changes.len()
    }

    fn order_of(&mut self, change: &Change) -> &mut VecDeque<Box<str>> {
        if is_deferred(change) {
            &mut self.deferred
        } else {
            &mut self.order
        }
    }

    fn remove_name(&mut self, name: &str) {
        self.order.retain(|other| **other != *name);
        self.deferred.retain(|other| **other != *name);
    }
}

/// Returns true for a replayed change that restarts the sidecar. Such changes are sent last. Each of
/// them must wait until the sidecar may restart, and a single restart makes all of them unnecessary.
fn is_deferred(change: &Change) -> bool {
    change.may_be_known && change.restarts_sidecars()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rstest::rstest;
    use serde_json::json;

    use super::*;
    use crate::change::EventType;
    use crate::fixtures::component_with;
    use crate::index::Index;

    fn revision(name: &str, revision: u8) -> Resource {
        component_with(name, &json!({"spec": {"revision": revision}}))
    }

    /// Drains the queue and returns the name and revision of each change. Every change must be a
    /// creation.
    fn pop_all(queue: &mut ChangeQueue) -> Vec<(String, u64)> {
        let changes = std::iter::from_fn(|| queue.pop());
        let new = changes.map(|change| {
            assert_eq!(change.old, None);
            change.new.unwrap()
        });
        let revision =
            |resource: &Resource| resource.to_value()["spec"]["revision"].as_u64().unwrap();
        new.map(|resource| (resource.name().to_owned(), revision(&resource)))
            .collect()
    }

    #[test]
    fn a_change_that_is_put_back_is_merged_and_goes_last() {
        let mut index = Index::default();
        let mut queue = ChangeQueue::default();
        for (name, number) in [("b", 1), ("a", 1), ("b", 2), ("c", 1)] {
            queue.push(index.apply(revision(name, number)).unwrap());
        }
        queue.push(index.delete(&revision("c", 1)).unwrap());
        let first = queue.pop().unwrap();
        queue.push(index.apply(revision("b", 3)).unwrap());
        queue.put_back(first);
        assert_eq!(pop_all(&mut queue), [("a".into(), 1), ("b".into(), 3)]);
    }

    /// Checks that a deletion is sent even if a replayed change of the same resource is still
    /// pending. This happens when a resource is deleted just after a sidecar started with it.
    #[rstest]
    fn sends_deletion_of_replayed_resource(#[values(false, true)] is_put_back: bool) {
        let resource = Arc::new(revision("a", 1));
        let mut queue = ChangeQueue::default();
        queue.push(Change::missed(Arc::clone(&resource)));
        let waiting = is_put_back.then(|| queue.pop().unwrap());
        queue.push(Change::deletion(Arc::clone(&resource)));
        if let Some(waiting) = waiting {
            queue.put_back(waiting);
        }
        assert_eq!(queue.pop(), Some(Change::deletion(resource)));
    }

    #[rstest]
    #[case::another_object("b", &[EventType::Deleted, EventType::Created])]
    #[case::the_same_object("a", &[EventType::Updated])]
    fn a_replacement_is_a_deletion_and_a_creation(
        #[case] uid: &str,
        #[case] expected: &[EventType],
    ) {
        let component = |uid, generation| {
            let fields = json!({"metadata": {"uid": uid, "generation": generation}});
            component_with("c", &fields)
        };
        let mut index = Index::default();
        let mut queue = ChangeQueue::default();
        index.apply(component("a", 7));
        queue.push(index.delete(&component("a", 7)).unwrap());
        queue.push(index.apply(component(uid, 1)).unwrap());
        let changes = std::iter::from_fn(|| queue.pop());
        let events: Vec<_> = changes
            .map(|change| change.for_app("app").unwrap().0)
            .collect();
        assert_eq!(events, expected);
    }

    proptest! {
        /// Checks that a reader of the queue ends up with the contents of the index, for any order
        /// of changes and reads.
        #[test]
        fn readers_converge(steps in prop::collection::vec((0..4_u8, 0..3_u8, any::<bool>()), 0..60)) {
            let mut index = Index::default();
            let mut queue = ChangeQueue::default();
            let mut known: HashMap<String, Arc<Resource>> = HashMap::new();
            for (revision, which, read) in steps {
                let fields = json!({"metadata": {"uid": (revision % 2).to_string()}, "spec": revision});
                let resource = component_with(&format!("c{which}"), &fields);
                let change =
                    if revision == 0 { index.delete(&resource) } else { index.apply(resource) };
                if let Some(change) = change {
                    queue.push(change);
                }
                if read && let Some(change) = queue.pop() {
                    if revision % 3 == 0 {
                        queue.put_back(change);
                    } else {
                        deliver(&mut known, change);
                    }
                }
            }
            while let Some(change) = queue.pop() {
                deliver(&mut known, change);
            }
            let current: HashMap<String, Arc<Resource>> =
                index.list("default").map(|resource| (resource.name().to_owned(), Arc::clone(resource))).collect();
            prop_assert_eq!(known, current);
        }
    }

    fn deliver(known: &mut HashMap<String, Arc<Resource>>, change: Change) {
        let (event, resource) = change.for_app("app").unwrap();
        let name = resource.name().to_owned();
        let old = match event {
            EventType::Deleted => known.remove(&name),
            _ => known.insert(name, Arc::clone(&resource)),
        };
        assert_eq!(old.is_none(), event == EventType::Created);
        if event == EventType::Updated {
            assert!(!old.unwrap().is_replaced_by(&resource));
        }
    }
}
