//! Finds the updates of a configuration store that a subscriber has missed.
//!
//! A store sends an update only to its current subscribers. The relay therefore reads the items when
//! the app subscribes and after each new subscription, and sends the app the differences.

use std::collections::{BTreeMap, HashMap, HashSet};

use percent_encoding::{AsciiSet, utf8_percent_encode};
use prost::Message;
use serde_json::{Value, json};

use crate::{affinity::RESERVED, api::table::DAPR, rendezvous, route::decoded};

/// The metadata that names PostgreSQL's channel. A read would take it for a filter, and find nothing
/// (components-contrib: `configuration/postgres`).
const CHANNEL: &str = "pgNotifyChannel";

/// The characters of a key that the path of an update has encoded.
const IN_PATH: &AsciiSet = &RESERVED.remove(b'/').remove(b':');

/// Items by their keys.
pub type Items = BTreeMap<String, Item>;

/// An item of a store. A deleted item is empty.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Item {
    /// The item's value.
    #[prost(string, tag = "1")]
    pub value: String,
    #[prost(string, tag = "2")]
    version: String,
    #[prost(btree_map = "string, string", tag = "3")]
    metadata: BTreeMap<String, String>,
}

/// A message from daprd to a subscriber.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Update {
    /// The ID of the subscription.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The items that have changed.
    #[prost(btree_map = "string, message", tag = "2")]
    pub items: Items,
}

/// A request to subscribe to items, or to read them.
#[derive(Message)]
struct Selection {
    #[prost(string, tag = "1")]
    store: String,
    #[prost(string, repeated, tag = "2")]
    keys: Vec<String>,
    #[prost(btree_map = "string, string", tag = "3")]
    metadata: BTreeMap<String, String>,
}

#[derive(Message)]
struct Selected {
    #[prost(btree_map = "string, message", tag = "1")]
    items: Items,
}

#[derive(Message)]
struct Cancellation {
    #[prost(string, tag = "2")]
    id: String,
}

/// The values that a subscriber knows.
#[derive(Debug, Default)]
pub struct Known {
    digests: HashMap<String, u64>,
    /// The keys that daprd has updated since the last read began. The read may have older values.
    updated: HashSet<String>,
}

/// A request about a subscription over HTTP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HttpCall<'a> {
    /// Subscribes to a store.
    Subscribe {
        /// The store's name, as the path has it.
        store: &'a str,
        /// Path and query of the request that reads the same items.
        read: String,
    },
    /// Cancels the subscription with this ID.
    Unsubscribe(&'a str),
}

/// Returns the path and the message of the gRPC call that reads the items of a subscription.
pub fn grpc_read(path: &str, request: &[u8]) -> (String, Vec<u8>) {
    let mut selection = Selection::decode(request).unwrap_or_default();
    let metadata = &mut selection.metadata;
    metadata.retain(|name, _| !name.eq_ignore_ascii_case(CHANNEL));
    (
        path.replace("/Subscribe", "/Get"),
        selection.encode_to_vec(),
    )
}

/// Reads the items from the response to [`grpc_read`].
pub fn grpc_items(message: &[u8]) -> Option<Items> {
    Some(Selected::decode(message).ok()?.items)
}

/// Returns true for the gRPC methods that cancel a subscription.
pub fn is_cancellation(path: &str) -> bool {
    let method = path.strip_prefix(DAPR);
    method.is_some_and(|method| method.starts_with("UnsubscribeConfiguration"))
}

/// Reads the subscription's ID from the message of such a method.
pub fn canceled_id(message: &[u8]) -> Option<String> {
    Some(Cancellation::decode(message).ok()?.id)
}

/// Reads items from a JSON object (Dapr: `onGetConfiguration` in `pkg/api/http/http.go`).
pub fn json_items(object: &Value) -> Items {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let item = |item: &Value| {
        let metadata = item["metadata"].as_object().into_iter().flatten();
        let metadata = metadata.map(|(name, value)| (name.clone(), text(value)));
        Item {
            value: text(&item["value"]),
            version: text(&item["version"]),
            metadata: metadata.collect(),
        }
    };
    let entries = object.as_object().into_iter().flatten();
    let items = entries.map(|(key, value)| (key.clone(), item(value)));
    items.collect()
}

// === impl Update ===

impl Update {
    /// Reads a gRPC message. An invalid one has no items.
    pub fn from_message(message: &[u8]) -> Self {
        Self::decode(message).unwrap_or_default()
    }

    /// Returns the gRPC message.
    pub fn to_message(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    /// Returns the paths to which daprd would post this update.
    pub fn paths(&self, store: &str) -> Vec<String> {
        let path = |key| {
            format!(
                "/configuration/{store}/{}",
                utf8_percent_encode(key, IN_PATH)
            )
        };
        self.items.keys().map(|key| path(key)).collect()
    }

    /// Returns the body that daprd would post to the app, which omits empty fields.
    pub fn to_json(&self) -> String {
        let item = |item: &Item| {
            let fields = [
                ("value", json!(item.value)),
                ("version", json!(item.version)),
                ("metadata", json!(item.metadata)),
            ];
            let is_set = |(_, value): &(_, Value)| value != "" && *value != json!({});
            fields.into_iter().filter(is_set).collect::<Value>()
        };
        let items = self.items.iter().map(|(key, value)| (key, item(value)));
        json!({"id": self.id, "items": items.collect::<Value>()}).to_string()
    }
}

// === impl Known ===

impl Known {
    /// Records the items that daprd has sent to the subscriber.
    pub fn record(&mut self, items: &Items) {
        for (key, item) in items {
            self.set(key, item);
            self.updated.insert(key.clone());
        }
    }

    /// Records that a read of the store begins.
    pub fn begin_read(&mut self) {
        self.updated.clear();
    }

    /// Records the result of that read, and returns the items that the subscriber lacks.
    pub fn finish_read(&mut self, mut items: Items) -> Items {
        for key in self.digests.keys() {
            items.entry(key.clone()).or_default();
        }
        items.retain(|key, item| !self.updated.contains(key) && self.set(key, item));
        items
    }

    /// Returns true if the value has changed. Some stores have one version for all items, so the
    /// version does not count.
    fn set(&mut self, key: &str, item: &Item) -> bool {
        if item.value.is_empty() {
            return self.digests.remove(key).is_some();
        }
        let digest = rendezvous::hash(&[&item.value]);
        self.digests.insert(key.to_owned(), digest) != Some(digest)
    }
}

// === impl HttpCall ===

impl<'a> HttpCall<'a> {
    /// Classifies a request to daprd's HTTP API.
    pub fn of(method: &str, path: &'a str, query: Option<&str>) -> Option<Self> {
        let (version, rest) = path.split_once("/configuration/")?;
        if method != "GET" || !matches!(version, "/v1.0" | "/v1.0-alpha1") {
            return None;
        }
        let (store, action) = rest.trim_end_matches('/').split_once('/')?;
        if action != "subscribe" {
            return action.strip_suffix("/unsubscribe").map(Self::Unsubscribe);
        }
        let channel = format!("metadata.{CHANNEL}=").to_lowercase();
        let is_filter = |pair: &&str| !decoded(pair).to_lowercase().starts_with(&channel);
        let pairs = query.unwrap_or_default().split('&').filter(is_filter);
        let query = pairs.collect::<Vec<_>>().join("&");
        let read = format!("{version}/configuration/{store}?{query}");
        Some(Self::Subscribe { store, read })
    }
}
