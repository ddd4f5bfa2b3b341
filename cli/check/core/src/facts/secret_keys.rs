//! The keys of the Secrets that protect data or connections. Trilby's operator reports on them, so they
//! are read only before a migration from Dapr.

use std::collections::{BTreeMap, BTreeSet};

use trilby_operator_core::{
    resource::Resource,
    secrets::required_keys,
    status::{Presence, reports_secrets},
};

use crate::{Facts, ObjectKey};

impl Facts {
    /// Returns the Secrets that hold a security setting, and on which no status reports.
    pub fn unchecked_secrets(&self) -> BTreeSet<ObjectKey> {
        let mut secrets = BTreeSet::new();
        for resource in self.resources.values() {
            if !resource.secrets().is_empty() && !reports_secrets(resource) {
                let object = resource.to_value();
                let keys = required_keys(resource.kind(), &object).into_iter();
                secrets.extend(keys.map(|(name, _)| key(resource, name)));
            }
        }
        secrets
    }

    /// Records the keys of a Secret, `None` if it does not exist, or the error of the request.
    pub fn record_secret(&mut self, secret: ObjectKey, keys: Result<Option<Vec<String>>, String>) {
        let found = |keys: Vec<String>| Presence::Found(keys.into_iter().map(Box::from).collect());
        let presence = keys.map(|keys| keys.map_or(Presence::Missing, found));
        self.secrets.insert(secret, presence);
    }

    /// Returns the Secrets of `resource` that have been read.
    pub(crate) fn secrets_of(&self, resource: &Resource) -> BTreeMap<Box<str>, Presence> {
        let names = resource
            .secrets()
            .iter()
            .filter(|_| !reports_secrets(resource));
        let known = names.filter_map(|name| {
            let presence = self.secrets.get(&key(resource, name))?.as_ref().ok()?;
            Some((name.clone(), presence.clone()))
        });
        known.collect()
    }

    /// Returns the first error in reading a Secret.
    pub(crate) fn unread_secret(&self) -> Option<&str> {
        let mut results = self.secrets.values();
        results.find_map(|result| result.as_ref().err().map(String::as_str))
    }
}

fn key(resource: &Resource, secret: &str) -> ObjectKey {
    ObjectKey::new("Secret", resource.namespace(), secret)
}
