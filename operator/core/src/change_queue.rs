//! The changes that one stream has not sent yet.
//!
//! A slow sidecar never holds up others and never costs more than one entry for each resource:
//! changes of the same resource are joined while they wait.
//!
//! A resource that was deleted and made again is told of as that: sidecars remember the generation of
//! what they run, and ignore an update that begins anew at the first (Dapr 1.19).

use std::collections::{HashMap, VecDeque};

use crate::change::Change;

/// The changes that one stream has not sent yet, oldest first, all from one namespace.
#[derive(Debug, Default)]
pub struct ChangeQueue {
    /// Names of the resources.
    order: VecDeque<Box<str>>,
    changes: HashMap<Box<str>, Change>,
}

// === impl ChangeQueue ===

impl ChangeQueue {
    /// Adds a change, joined with an earlier one of the same resource.
    pub fn push(&mut self, change: Change) {
        let Some(name) = change.resource().map(|it| Box::<str>::from(it.name())) else {
            return;
        };
        if let Some(waiting) = self.changes.get_mut(&name) {
            *waiting = waiting.clone().followed_by(change);
        } else {
            self.order.push_back(name.clone());
            self.changes.insert(name, change);
        }
    }

    /// Takes a change back that was popped last and not told of. It comes first again, joined with
    /// what happened to the resource since.
    pub fn put_back(&mut self, mut change: Change) {
        let Some(name) = change.resource().map(|it| Box::<str>::from(it.name())) else {
            return;
        };
        if let Some(waiting) = self.changes.remove(&name) {
            change = change.followed_by(waiting);
            self.order.retain(|other| *other != name);
        }
        self.order.push_front(name.clone());
        self.changes.insert(name, change);
    }

    /// The oldest change that is still one. A replacement is two: deletion, then creation.
    ///
    /// What the sidecar may know comes last: each such change waits for a turn, and a restart makes all of
    /// them needless.
    pub fn pop(&mut self) -> Option<Change> {
        while let Some(name) = self.pop_name() {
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

    fn pop_name(&mut self) -> Option<Box<str>> {
        let is_news = |name| self.changes.get(name).is_some_and(|it| !it.may_be_known);
        let position = self.order.iter().position(is_news);
        self.order.remove(position.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;
    use rstest::rstest;
    use serde_json::json;

    use super::*;
    use crate::change::EventType;
    use crate::fixtures::component_with;
    use crate::index::Index;
    use crate::resource::Resource;

    fn revision(name: &str, revision: u8) -> Resource {
        component_with(name, &json!({"spec": {"revision": revision}}))
    }

    /// Name and revision of what is popped, each as new.
    fn pop_all(queue: &mut ChangeQueue) -> Vec<(String, u64)> {
        let changes = std::iter::from_fn(|| queue.pop());
        let new = changes.map(|change| {
            assert_eq!(change.old, None);
            change.new.unwrap()
        });
        let revision = |it: &Resource| it.to_value()["spec"]["revision"].as_u64().unwrap();
        new.map(|it| (it.name().to_owned(), revision(&it)))
            .collect()
    }

    #[test]
    fn changes_of_a_resource_are_joined_where_the_first_waits_also_if_it_was_put_back() {
        let (mut index, mut queue) = (Index::default(), ChangeQueue::default());
        for (name, number) in [("b", 1), ("a", 1), ("b", 2), ("c", 1)] {
            queue.push(index.apply(revision(name, number)).unwrap());
        }
        queue.push(index.delete(&revision("c", 1)).unwrap());
        let first = queue.pop().unwrap();
        queue.push(index.apply(revision("b", 3)).unwrap());
        queue.put_back(first);
        assert_eq!(pop_all(&mut queue), [("b".into(), 3), ("a".into(), 1)]);
    }

    /// As when it is deleted just after a sidecar has started with it, while that waits to be told of it.
    #[rstest]
    fn the_deletion_of_what_may_be_known_is_told(#[values(false, true)] is_put_back: bool) {
        let (resource, mut queue) = (Arc::new(revision("a", 1)), ChangeQueue::default());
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
    fn a_replacement_is_a_deletion_and_a_creation(#[case] uid: &str, #[case] told: &[EventType]) {
        let component = |uid, generation| {
            let fields = json!({"metadata": {"uid": uid, "generation": generation}});
            component_with("c", &fields)
        };
        let (mut index, mut queue) = (Index::default(), ChangeQueue::default());
        index.apply(component("a", 7));
        queue.push(index.delete(&component("a", 7)).unwrap());
        queue.push(index.apply(component(uid, 1)).unwrap());
        let changes = std::iter::from_fn(|| queue.pop());
        let events: Vec<_> = changes.map(|it| it.for_app("app").unwrap().0).collect();
        assert_eq!(events, told);
    }

    proptest! {
        /// However changes and reads interleave, a reader ends with what is there.
        #[test]
        fn readers_converge(steps in prop::collection::vec((0..4_u8, 0..3_u8, any::<bool>()), 0..60)) {
            let (mut index, mut queue) = (Index::default(), ChangeQueue::default());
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
                        tell(&mut known, change);
                    }
                }
            }
            while let Some(change) = queue.pop() {
                tell(&mut known, change);
            }
            let there: HashMap<String, Arc<Resource>> =
                index.list("default").map(|it| (it.name().to_owned(), Arc::clone(it))).collect();
            prop_assert_eq!(known, there);
        }
    }

    fn tell(known: &mut HashMap<String, Arc<Resource>>, change: Change) {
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
