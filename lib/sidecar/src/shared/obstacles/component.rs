//! Finds the settings of a Component that need a daprd in each pod of the app.

use serde_json::Value;
use trilby_model::{is_in_scope, quoted};

use super::Obstacle;
use crate::components::CONTAINER;

/// The placeholders that daprd replaces with a value of its own (Dapr: `pkg/runtime/meta/meta.go`).
const PLACEHOLDERS: [&str; 2] = ["{uuid}", "{podName}"];
/// The settings, in lower case, that name the group whose members divide the messages among them
/// (Dapr: `components-contrib/pubsub`, `components-contrib/bindings`). Other names for a client, such
/// as `clientID`, work with any value.
const GROUP_SETTINGS: [&str; 8] = [
    "consumerid",
    "consumergroup",
    "durablename",
    "group",
    "groupname",
    "queuegroupname",
    "queuename",
    "subscription",
];
/// The building blocks whose Components connect to their server when daprd starts.
const CONNECTING_BLOCKS: [&str; 4] = ["state", "pubsub", "configuration", "lock"];
/// The endings, in lower case, of the settings that hold the address of a server.
const ADDRESS_SETTINGS: [&str; 7] = [
    "address",
    "brokers",
    "connectionstring",
    "host",
    "hosts",
    "servers",
    "url",
];
const UNSCOPE: &str = "remove the app from the Component's scopes";

/// The settings of a Component that can keep an app from using a shared instance. The type holds no
/// values of these settings, which can be credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComponentProfile {
    scopes: Vec<String>,
    /// The obstacles for every app that loads the Component.
    loading: Vec<Obstacle>,
    /// The obstacle for the apps that may receive messages from the Component.
    consuming: Option<Obstacle>,
    /// The apps for which `subscriptionScopes` allows no topic.
    publishers: Vec<String>,
    /// The obstacle for pods that get the container of this pluggable component.
    injecting: Option<Obstacle>,
}

/// The parts of a Component's spec.
struct Spec<'a> {
    /// The Component's kind and name, for messages.
    object: String,
    /// The building block, such as `pubsub` for the type `pubsub.kafka`.
    block: &'a str,
    /// The rest of the type, such as `kafka`.
    product: &'a str,
    /// The names and plain values in `spec.metadata`.
    settings: Vec<(&'a str, &'a str)>,
}

// === impl ComponentProfile ===

impl ComponentProfile {
    /// Reads a Component. Returns `None` if it is no obstacle for any app, as most Components are.
    pub fn read(component: &Value) -> Option<Self> {
        let spec = Spec::read(component)?;
        let is_required = component["spec"]["ignoreErrors"] != true;
        let loopback = is_required.then(|| spec.loopback_server()).flatten();
        let container = component["metadata"]["annotations"][CONTAINER].as_str();
        let has_container = container.is_some_and(|container| !container.is_empty());
        let scopes = component["scopes"].as_array().into_iter().flatten();
        let profile = Self {
            scopes: scopes.filter_map(Value::as_str).map(Into::into).collect(),
            loading: loopback.into_iter().chain(spec.per_pod_keys()).collect(),
            consuming: spec.per_pod_group(),
            publishers: publishers(spec.value("subscriptionScopes")),
            injecting: has_container.then(|| Obstacle::pluggable(&spec.object, CONTAINER)),
        };
        let is_obstacle =
            !profile.loading.is_empty() || profile.consuming.is_some() || has_container;
        is_obstacle.then_some(profile)
    }

    /// Returns the obstacles for an app. `injects` is true if its pods get the containers of pluggable
    /// components.
    pub fn obstacles(&self, app_id: &str, injects: bool) -> Vec<Obstacle> {
        if !is_in_scope(&self.scopes, app_id) {
            return Vec::new();
        }
        let mut found = self.loading.clone();
        if !self.publishers.iter().any(|publisher| publisher == app_id) {
            found.extend(self.consuming.clone());
        }
        if injects {
            found.extend(self.injecting.clone());
        }
        found
    }
}

// === impl Spec ===

impl<'a> Spec<'a> {
    fn read(component: &'a Value) -> Option<Self> {
        let name = component["metadata"]["name"].as_str()?;
        let type_ = component["spec"]["type"].as_str().unwrap_or_default();
        let (block, product) = type_.split_once('.').unwrap_or_default();
        let items = component["spec"]["metadata"].as_array().into_iter();
        let setting = |item: &'a Value| item["name"].as_str().zip(item["value"].as_str());
        Some(Self {
            object: format!("Component {}", quoted(name)),
            block,
            product,
            settings: items.flatten().filter_map(setting).collect(),
        })
    }

    /// Returns the value of a setting, or an empty string. Components ignore the case of names.
    fn value(&self, name: &str) -> &'a str {
        let mut settings = self.settings.iter();
        let found = settings.find(|(other, _)| other.eq_ignore_ascii_case(name));
        found.map_or("", |(_, value)| value)
    }

    /// Returns the first setting that has a placeholder and whose lower-case name `is_relevant`.
    fn placeholder(&self, is_relevant: impl Fn(&str) -> bool) -> Option<(&'a str, &'static str)> {
        self.settings.iter().find_map(|(name, value)| {
            let placeholder = PLACEHOLDERS.into_iter().find(|text| value.contains(text))?;
            is_relevant(&name.to_ascii_lowercase()).then_some((*name, placeholder))
        })
    }

    fn per_pod_group(&self) -> Option<Obstacle> {
        let direction = self.value("direction").trim();
        let receives = match self.block {
            "pubsub" => true,
            "bindings" => !direction.eq_ignore_ascii_case("output"),
            _ => false,
        };
        // MQTT needs another ID for each connection, also if the topic divides the messages.
        if !receives || self.product.starts_with("mqtt") {
            return None;
        }
        let overrides_id = self.product == "kafka" && !self.value("consumerGroup").is_empty();
        let (name, placeholder) = self.placeholder(|name| {
            GROUP_SETTINGS.contains(&name) && !(overrides_id && name == "consumerid")
        })?;
        let effect = format!(
            "{placeholder} gives each sidecar a copy of every message, but the pods of a shared \
             instance would divide the messages"
        );
        Some(self.obstacle(name, effect, "remove the placeholder"))
    }

    fn per_pod_keys(&self) -> Option<Obstacle> {
        let (name, placeholder) = self.placeholder(|name| name == "keyprefix")?;
        let effect = format!(
            "{placeholder} gives each sidecar its own keys, but the pods of a shared instance would \
             use each other's keys"
        );
        Some(self.obstacle(name, effect, "remove the placeholder"))
    }

    fn loopback_server(&self) -> Option<Obstacle> {
        if !CONNECTING_BLOCKS.contains(&self.block) {
            return None;
        }
        let (name, _) = self.settings.iter().find(|(name, value)| {
            let name = name.to_ascii_lowercase();
            ADDRESS_SETTINGS.iter().any(|end| name.ends_with(end)) && names_loopback(value)
        })?;
        let effect =
            "a shared daprd cannot reach a server on the loopback address of the app's pod";
        Some(self.obstacle(name, effect, "use the address of a Service"))
    }

    fn obstacle(&self, setting: &str, effect: impl Into<String>, remedy: &str) -> Obstacle {
        let field = format!("spec.metadata[{}]", quoted(setting));
        Obstacle::new(
            &self.object,
            &field,
            effect,
            format!("{remedy}, or {UNSCOPE}"),
        )
    }
}

/// Returns the apps whose list in `subscriptionScopes` is empty (Dapr: `pkg/scopes/scopes.go`).
pub(crate) fn publishers(subscription_scopes: &str) -> Vec<String> {
    let entries = subscription_scopes.split(';');
    let apps = entries.filter_map(|entry| entry.trim().strip_suffix('='));
    apps.map(|app| app.trim().to_owned()).collect()
}

/// Returns true if a host name in an address, a URL or a connection string is a loopback address.
fn names_loopback(value: &str) -> bool {
    let is_separator = |character: char| !character.is_alphanumeric() && !".-_".contains(character);
    let mut words = value.split(is_separator);
    words.any(|word| word == "localhost" || word == "127.0.0.1")
}
