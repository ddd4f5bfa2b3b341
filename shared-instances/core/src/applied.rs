//! Which objects need to be applied, and which may go.

use std::collections::BTreeMap;

use serde_json::Value;

use super::kind::ObjectKind;
use super::objects::DesiredObject;
use super::observed::{ObjectKey, ObservedObject};

/// What was applied last of one instance. An object that still is as it was applied is not applied
/// again.
#[derive(Debug, Default)]
pub struct AppliedObjects(BTreeMap<ObjectKey, Applied>);

#[derive(Debug, PartialEq)]
struct Applied {
    body: Value,
    uid: Box<str>,
    fields: Option<Value>,
}

/// One thing to do about an object.
#[derive(Debug, PartialEq)]
pub enum Step {
    /// Make it so.
    Apply {
        /// The object.
        wanted: DesiredObject,
        /// Whether it is known to be the instance's; else it has to be looked at first.
        known: bool,
    },
    /// It is in the way, and someone else's.
    Blocked(ObjectKey),
    /// It is not wanted any more.
    Delete {
        /// Which.
        key: ObjectKey,
        /// Its identity.
        uid: Box<str>,
    },
}

// === impl AppliedObjects ===

impl AppliedObjects {
    /// What to do about the objects of an instance with the identity `owner`.
    pub fn steps(
        &self,
        owner: &str,
        wanted: Vec<DesiredObject>,
        observed: &BTreeMap<ObjectKey, ObservedObject>,
    ) -> Vec<Step> {
        let mut steps = superfluous(owner, &wanted, observed);
        for wanted in wanted {
            match observed.get(&wanted.key) {
                Some(object) if object.owner.as_deref() != Some(owner) => {
                    steps.push(Step::Blocked(wanted.key));
                }
                Some(object) if self.holds(&wanted, object) => {}
                object => {
                    let known = object.is_some();
                    steps.push(Step::Apply { wanted, known });
                }
            }
        }
        steps
    }

    /// Remembers what was applied, and what the API server made of it.
    pub fn insert(&mut self, wanted: DesiredObject, became: ObservedObject) {
        let entry = Applied {
            body: wanted.body,
            uid: became.uid,
            fields: became.fields,
        };
        self.0.insert(wanted.key, entry);
    }

    /// Fields that others took, or removed, are no longer among ours.
    fn holds(&self, wanted: &DesiredObject, object: &ObservedObject) -> bool {
        self.0.get(&wanted.key).is_some_and(|applied| {
            applied.body == wanted.body
                && applied.uid == object.uid
                && applied.fields == object.fields
        })
    }
}

/// What the instance has and does not need. Instances of the former strategy go only when there are
/// some of the present one.
fn superfluous(
    owner: &str,
    wanted: &[DesiredObject],
    observed: &BTreeMap<ObjectKey, ObservedObject>,
) -> Vec<Step> {
    let is_wanted = |key: &ObjectKey| wanted.iter().any(|wanted| wanted.key == *key);
    let serves = |(key, object): (&ObjectKey, &ObservedObject)| {
        key.kind.is_workload() && is_wanted(key) && object.counts.ready > 0
    };
    let replaced = observed.iter().any(serves);
    let may_go = |key: &ObjectKey| {
        !is_wanted(key) && key.kind != ObjectKind::Secret && (replaced || !key.kind.is_workload())
    };
    let ours = observed
        .iter()
        .filter(|(_, object)| object.owner.as_deref() == Some(owner));
    ours.filter(|(key, _)| may_go(key))
        .map(|(key, object)| Step::Delete {
            key: key.clone(),
            uid: object.uid.clone(),
        })
        .collect()
}

#[cfg(test)]
mod tests;
