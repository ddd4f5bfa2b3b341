//! The keys of the Secrets that protect data or connections. Trilby's operator reports on them, so they
//! are read only before a migration from Dapr.

use std::collections::{BTreeMap, BTreeSet};

use trilby_operator_core::{
    resource::Resource,
    secrets::{Secret, required_keys},
    status::{Presence, reports_secrets},
};

use super::OPERATOR;
use crate::{Facts, ObjectKey};

type SecretData = BTreeMap<String, Vec<u8>>;

impl Facts {
    /// Returns the Secrets that hold a security setting, and on which no status reports.
    pub fn unchecked_secrets(&self) -> BTreeSet<ObjectKey> {
        let mut secrets = BTreeSet::new();
        for resource in self.resources.values() {
            if !resource.secrets().is_empty() && !reports_secrets(resource) {
                let object = resource.to_value();
                let keys = required_keys(resource.kind(), &object).into_iter();
                secrets.extend(keys.map(|(name, _)| secret_key(resource.namespace(), name)));
            }
        }
        if self.has_dapr_operator() {
            for (key, workload) in &self.workloads {
                let tokens = workload.template.token_secrets().iter();
                secrets.extend(tokens.map(|token| secret_key(&key.namespace, &token.name)));
            }
        }
        secrets
    }

    /// Returns true if the cluster runs the operator of Dapr's control plane.
    pub(crate) fn has_dapr_operator(&self) -> bool {
        let mut services = self.services();
        services.any(|service| service.name == OPERATOR && !service.is_trilby())
    }

    /// Returns true if the key `token` of a Secret is known to be empty.
    pub(crate) fn has_empty_token(&self, namespace: &str, secret: &str) -> bool {
        self.empty_tokens.contains(&secret_key(namespace, secret))
    }

    /// Records the data of a Secret, `None` if it does not exist, or the error of the request. The values
    /// are discarded.
    pub fn record_secret(&mut self, secret: ObjectKey, data: Result<Option<SecretData>, String>) {
        let read = data.map(|data| data.map(Secret::new));
        if read.iter().flatten().any(Secret::has_empty_token) {
            self.empty_tokens.insert(secret.clone());
        }
        let found = |read: Secret| Presence::Found(read.keys().map(Box::from).collect());
        let presence = read.map(|read| read.map_or(Presence::Missing, found));
        self.secrets.insert(secret, presence);
    }

    /// Returns the Secrets of `resource` that have been read.
    pub(crate) fn secrets_of(&self, resource: &Resource) -> BTreeMap<Box<str>, Presence> {
        let names = resource
            .secrets()
            .iter()
            .filter(|_| !reports_secrets(resource));
        let known = names.filter_map(|name| {
            let presence = self
                .secrets
                .get(&secret_key(resource.namespace(), name))?
                .as_ref()
                .ok()?;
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

fn secret_key(namespace: &str, name: &str) -> ObjectKey {
    ObjectKey::new("Secret", namespace, name)
}
