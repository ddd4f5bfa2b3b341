//! Decides which Kubernetes objects of a shared instance to apply and which to delete.

use std::collections::BTreeMap;

use serde_json::Value;

use super::desired::DesiredObject;
use crate::kind::{LocalObjectKey, ObjectKind};
use crate::registry::observed::ObservedObject;

/// Pod annotation that holds the UID of the instance's service account.
const ACCOUNT_UID: &str = "trilby.dev/service-account-uid";

/// Cache of the objects that were last applied for one shared instance. The controller uses the
/// cache to avoid applying unchanged objects again.
#[derive(Debug, Default)]
pub struct AppliedObjects(BTreeMap<LocalObjectKey, Applied>);

#[derive(Debug, PartialEq)]
struct Applied {
    body: Value,
    uid: Box<str>,
    fields: Option<Value>,
}

/// The action to take for one Kubernetes object of a shared instance.
#[derive(Debug, PartialEq)]
pub enum Step {
    /// Create or update the object with server-side apply.
    Apply {
        /// The object to apply.
        desired: DesiredObject,
        /// True if the object is known to belong to the shared instance. If false, the caller must
        /// check the owner before it applies the object.
        is_owned: bool,
    },
    /// Delete an object that the shared instance no longer needs.
    Delete {
        /// Kind and name of the object to delete.
        key: LocalObjectKey,
        /// UID of the object to delete.
        uid: Box<str>,
    },
}

// === impl AppliedObjects ===

impl AppliedObjects {
    /// Returns the actions that turn the `observed` objects into the `desired` objects. `owner` is
    /// the UID of the `SharedInstance`.
    pub fn steps(
        &self,
        owner: &str,
        desired: Vec<DesiredObject>,
        observed: &BTreeMap<LocalObjectKey, ObservedObject>,
    ) -> Vec<Step> {
        let mut steps = delete_steps(owner, &desired, observed);
        for desired in desired {
            let desired = self.with_account(desired);
            let object = observed.get(&desired.key);
            let own = object.filter(|object| object.owner.as_deref() == Some(owner));
            if !own.is_some_and(|object| self.is_up_to_date(&desired, object)) {
                let is_owned = own.is_some();
                steps.push(Step::Apply { desired, is_owned });
            }
        }
        steps
    }

    /// Annotates a workload's pod template with the UID of the service account that was last applied.
    /// The tokens of a deleted account stay invalid, so a new account must replace the pods.
    pub fn with_account(&self, mut desired: DesiredObject) -> DesiredObject {
        let account = LocalObjectKey::new(ObjectKind::ServiceAccount, &desired.key.name);
        if let Some(account) = self
            .0
            .get(&account)
            .filter(|_| desired.key.kind.is_workload())
        {
            let metadata = &mut desired.body["spec"]["template"]["metadata"];
            metadata["annotations"][ACCOUNT_UID] = Value::from(&*account.uid);
        }
        desired
    }

    /// Records an applied object together with the state that the API server returned for it.
    pub fn insert(&mut self, desired: DesiredObject, result: ObservedObject) {
        let entry = Applied {
            body: desired.body,
            uid: result.uid,
            fields: result.fields,
        };
        self.0.insert(desired.key, entry);
    }

    /// Returns true if the object is unchanged since it was last applied. The object counts as
    /// changed if another field manager has taken over or removed one of Trilby's managed fields.
    fn is_up_to_date(&self, desired: &DesiredObject, object: &ObservedObject) -> bool {
        self.0.get(&desired.key).is_some_and(|applied| {
            applied.body == desired.body
                && applied.uid == object.uid
                && applied.fields == object.fields
        })
    }
}

/// Returns a delete action for each object that the shared instance owns but no longer needs. The
/// Secret is never deleted. After a strategy change, the old Deployment or DaemonSet is kept until
/// its replacement has a ready pod.
fn delete_steps(
    owner: &str,
    desired: &[DesiredObject],
    observed: &BTreeMap<LocalObjectKey, ObservedObject>,
) -> Vec<Step> {
    let is_desired = |key: &LocalObjectKey| desired.iter().any(|desired| desired.key == *key);
    let serves = |(key, object): (&LocalObjectKey, &ObservedObject)| {
        key.kind.is_workload() && is_desired(key) && object.counts.ready > 0
    };
    let replaced = observed.iter().any(serves);
    let can_delete = |key: &LocalObjectKey| {
        !is_desired(key) && key.kind != ObjectKind::Secret && (replaced || !key.kind.is_workload())
    };
    let own_objects = observed
        .iter()
        .filter(|(_, object)| object.owner.as_deref() == Some(owner));
    own_objects
        .filter(|(key, _)| can_delete(key))
        .map(|(key, object)| Step::Delete {
            key: key.clone(),
            uid: object.uid.clone(),
        })
        .collect()
}

#[cfg(test)]
mod tests;
