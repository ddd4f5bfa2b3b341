//! What an address says behind its path: filters, sorting and place, so that it can be sent to others.

use std::collections::BTreeMap;

/// The query of an address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query(BTreeMap<String, String>);

// === impl Query ===

impl Query {
    /// Reads what stands behind the request mark; parts without a value say nothing.
    pub fn parse(text: &str) -> Self {
        let pairs = form_urlencoded::parse(text.as_bytes()).into_owned();
        Self(pairs.filter(|(_, value)| !value.is_empty()).collect())
    }

    pub(crate) fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// The address of the same page with one part changed. An empty value takes it away.
    pub(crate) fn with(&self, name: &str, value: &str) -> String {
        let mut parts = self.0.clone();
        parts.insert(name.to_owned(), value.to_owned());
        parts.retain(|_, value| !value.is_empty());
        let mut address = form_urlencoded::Serializer::for_suffix(String::from("?"), 1);
        address.extend_pairs(parts).finish()
    }
}
