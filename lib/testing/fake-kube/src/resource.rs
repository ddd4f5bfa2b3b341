//! Parses Kubernetes API paths and query strings.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;

/// Target of an API path: a collection, an object or a subresource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Resource {
    pub(crate) api_version: String,
    /// API group, empty for the core group. All versions of a kind share the same objects.
    pub(crate) group: String,
    pub(crate) plural: String,
    /// Namespace, or `None` for all namespaces.
    pub(crate) namespace: Option<String>,
    pub(crate) name: Option<String>,
    pub(crate) subresource: Option<String>,
}

/// Unique identifier of a stored object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    pub(crate) group: String,
    pub(crate) plural: String,
    pub(crate) namespace: String,
    pub(crate) name: String,
}

// === impl Resource ===

impl Resource {
    /// Parses an API path. Returns `None` if it is not a resource path under `/api` or `/apis`.
    pub(crate) fn parse(path: &str) -> Option<Self> {
        let segments: Vec<&str> = path.trim_matches('/').split('/').collect();
        let (group, version, rest) = match &*segments {
            ["api", version, rest @ ..] => ("", *version, rest),
            ["apis", group, version, rest @ ..] => (*group, *version, rest),
            _ => return None,
        };
        let (namespace, rest) = match rest {
            // Subresources of the Namespace object itself.
            ["namespaces", _, "status" | "finalize"] => (None, rest),
            ["namespaces", namespace, _, ..] => (Some(*namespace), &rest[2..]),
            _ => (None, rest),
        };
        let api_version = match group {
            "" => version.to_owned(),
            group => format!("{group}/{version}"),
        };
        let segment = |index: usize| rest.get(index).map(|segment| decoded(segment));
        Some(Self {
            api_version,
            group: group.to_owned(),
            plural: segment(0)?,
            namespace: namespace.map(decoded),
            name: segment(1),
            subresource: segment(2),
        })
    }

    pub(crate) fn key(&self, name: &str) -> Key {
        Key {
            group: self.group.clone(),
            plural: self.plural.clone(),
            namespace: self.namespace.clone().unwrap_or_default(),
            name: name.to_owned(),
        }
    }

    pub(crate) fn contains(&self, key: &Key) -> bool {
        let named = |filter: &Option<String>, actual: &str| {
            filter.as_ref().is_none_or(|name| name == actual)
        };
        key.group == self.group
            && key.plural == self.plural
            && named(&self.namespace, &key.namespace)
            && named(&self.name, &key.name)
    }
}

fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Parses a query string. If a parameter is repeated, the last value wins.
pub(crate) fn query(text: &str) -> BTreeMap<String, String> {
    let pairs = text.split('&').filter_map(|pair| pair.split_once('='));
    let decoded = |text: &str| decoded(&text.replace('+', " "));
    pairs
        .map(|(name, value)| (decoded(name), decoded(value)))
        .collect()
}
