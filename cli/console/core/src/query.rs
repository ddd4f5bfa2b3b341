//! The query string of a page. It holds the filters, sort order and page number, so that users can
//! share a link to what they see.

use std::collections::BTreeMap;

/// The parsed query string of a URL.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query(BTreeMap<String, String>);

// === impl Query ===

impl Query {
    /// Parses a query string without the leading `?`. Parameters with an empty value are ignored.
    pub fn parse(text: &str) -> Self {
        let pairs = form_urlencoded::parse(text.as_bytes()).into_owned();
        Self(pairs.filter(|(_, value)| !value.is_empty()).collect())
    }

    /// Returns a copy that turns off live updates.
    #[must_use]
    pub fn paused(&self) -> Self {
        Self::parse(&self.with("live", "off")[1..])
    }

    pub(crate) fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub(crate) fn optional(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Returns the query string, including the leading `?`, with one parameter changed. An empty
    /// `value` removes the parameter.
    pub(crate) fn with(&self, name: &str, value: &str) -> String {
        let mut parts = self.0.clone();
        parts.insert(name.to_owned(), value.to_owned());
        parts.retain(|_, value| !value.is_empty());
        let mut address = form_urlencoded::Serializer::for_suffix(String::from("?"), 1);
        address.extend_pairs(parts).finish()
    }
}
