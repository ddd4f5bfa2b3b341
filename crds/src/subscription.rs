//! The Subscription resource, which delivers the events of a pub/sub topic to an app. Both
//! `v1alpha1` and `v2alpha1` are served, and `v2alpha1` is the storage version.

use std::collections::BTreeMap;

use kube_core::ObjectMeta;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::resource::resource;
use crate::schema;
use crate::status::Status;

/// A Subscription delivers the events of a pub/sub topic to one path of an app.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SubscriptionV1 {
    /// Standard Kubernetes object metadata.
    #[serde(default)]
    #[schemars(schema_with = "schema::object")]
    pub metadata: ObjectMeta,
    /// Topic to subscribe to, and the app's path that receives the events.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spec: Option<SubscriptionV1Spec>,
    /// App IDs that subscribe to the topic. If empty, all apps in the namespace subscribe.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scopes: Option<Vec<String>>,
    /// Conditions that the operator reports for this Subscription.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<Status>,
}

resource!(SubscriptionV1, "Subscription", "subscriptions", "v1alpha1");

/// The topic and delivery path of a `v1alpha1` Subscription.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SubscriptionV1Spec {
    /// Name of the pub/sub Component.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub pubsubname: Option<String>,
    /// Topic to subscribe to.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub topic: Option<String>,
    /// Subscription settings to pass to the pub/sub component.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<BTreeMap<String, String>>,
    /// The app's URL path to which every event is delivered.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub route: Option<String>,
    /// Topic to which undeliverable events are forwarded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dead_letter_topic: Option<String>,
    /// Settings for delivering events in batches.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bulk_subscribe: Option<BulkSubscribe>,
}

/// A Subscription delivers the events of a pub/sub topic to an app. Routing rules select the path
/// that receives each event.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Subscription {
    /// Standard Kubernetes object metadata.
    #[serde(default)]
    #[schemars(schema_with = "schema::object")]
    pub metadata: ObjectMeta,
    /// Topic to subscribe to, and the routes that deliver the events to the app.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spec: Option<SubscriptionSpec>,
    /// App IDs that subscribe to the topic. If empty, all apps in the namespace subscribe.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scopes: Option<Vec<String>>,
    /// Conditions that the operator reports for this Subscription.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<Status>,
}

resource!(Subscription, "Subscription", "subscriptions", "v2alpha1");

/// The topic and routes of a `v2alpha1` Subscription.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SubscriptionSpec {
    /// Name of the pub/sub Component.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub pubsubname: Option<String>,
    /// Topic to subscribe to.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub topic: Option<String>,
    /// Subscription settings to pass to the pub/sub component.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<BTreeMap<String, String>>,
    /// Routes that select which path of the app receives each event.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub routes: Option<Routes>,
    /// Topic to which undeliverable events are forwarded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dead_letter_topic: Option<String>,
    /// Settings for delivering events in batches.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bulk_subscribe: Option<BulkSubscribe>,
}

/// The routes that select which path of the app receives each event.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Routes {
    /// Routing rules, evaluated in order. The first matching rule is used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<Vec<Rule>>,
    /// Path for events that no rule matches.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default: Option<String>,
}

/// A rule that routes matching events to a path.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rule {
    /// CEL expression that an event must match, such as `event.type == "order"`.
    #[serde(rename = "match", skip_serializing_if = "Option::is_none")]
    pub match_: Option<String>,
    /// The app's URL path to which matching events are delivered.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub path: Option<String>,
}

/// Settings for delivering events in batches.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BulkSubscribe {
    /// Enables delivery in batches.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub enabled: Option<bool>,
    /// Maximum number of events in a batch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_messages_count: Option<i32>,
    /// Maximum time to wait for a batch to fill, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_await_duration_ms: Option<i32>,
}
