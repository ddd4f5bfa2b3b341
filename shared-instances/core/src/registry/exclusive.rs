//! Determines which input bindings of an app are exclusive. The events of an exclusive binding are
//! delivered by only one pod.
//!
//! Some input bindings, such as cron, send a copy of each event to every pod of a shared instance.
//! If such a binding is exclusive, one pod delivers the event to the app. The other pods only
//! acknowledge their copies (see `trilby-proxy-core`).
//!
//! Other bindings send each event to a single reader. An event would be lost if that reader
//! acknowledged it without delivering it. These bindings are therefore never exclusive, regardless
//! of the user's settings.

use std::collections::BTreeMap;

use serde_json::Value;
use trilby_model::is_in_scope;
use trilby_proxy_core::lanes::EventLimit;
use trilby_sidecar::shared::{ComponentLimits, ComponentProfile};

use super::per_pod;

/// Binding types that send every event to every daprd, because each daprd runs its own timer or
/// watch (Dapr: `components-contrib/bindings`).
const BROADCAST_TYPES: [&str; 3] = ["cron", "kubernetes", "rethinkdb.statechange"];

/// Binding types that send each event to only one reader, through a queue, a consumer group or a
/// single webhook URL.
///
/// Some types are in neither this list nor [`BROADCAST_TYPES`]. Either such a type is not built
/// into Dapr, or its behavior depends on its settings (for example, `mqtt3`).
const SINGLE_READER_TYPES: [&str; 15] = [
    "alicloud.dingtalk.webhook",
    "dingtalk.webhook",
    "aws.kinesis",
    "aws.sqs",
    "azure.eventgrid",
    "azure.eventhubs",
    "azure.servicebus.queues",
    "azure.servicebusqueues",
    "azure.storagequeues",
    "gcp.pubsub",
    "kafka",
    "kubemq",
    "rabbitmq",
    "rocketmq",
    "zeebe.jobworker",
];

/// A Component that is a binding, has a setting for each daprd, or needs a sidecar.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Component {
    name: Box<str>,
    /// The Component's type without the `bindings.` prefix. `None` if it is not a binding.
    type_: Option<Box<str>>,
    /// The warning about a setting that differs for each daprd.
    per_pod: Option<Box<str>>,
    /// The settings that keep apps from using a shared instance.
    pub(crate) profile: Option<ComponentProfile>,
    /// The settings whose effect depends on the number of replicas.
    pub(crate) limits: Option<ComponentLimits>,
    route: Box<str>,
    /// App IDs that may use the Component. An empty list allows all apps.
    scopes: Vec<Box<str>>,
}

/// The exclusive input bindings of an app. Only one pod of the shared instance delivers the events
/// of these bindings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExclusiveBindings {
    /// Maps the name of each exclusive binding to its route.
    pub routes: BTreeMap<String, String>,
    /// One warning for each binding that was requested as exclusive but cannot be exclusive.
    pub warnings: Vec<String>,
}

// === impl Component ===

impl Component {
    /// Parses a Component. Returns `None` if it does not concern a shared instance.
    pub(crate) fn read(object: &Value) -> Option<Self> {
        let name = object["metadata"]["name"].as_str()?;
        let spec = &object["spec"];
        let scopes = object["scopes"].as_array().into_iter().flatten();
        let type_ = spec["type"].as_str()?.strip_prefix("bindings.");
        let per_pod = per_pod::warning(object);
        let profile = ComponentProfile::read(object);
        let limits = ComponentLimits::read(object);
        (type_.is_some() || per_pod.is_some() || profile.is_some() || limits.is_some()).then(|| {
            Self {
                name: name.into(),
                type_: type_.map(Box::from),
                per_pod,
                profile,
                limits,
                route: route(name, spec).into(),
                scopes: scopes.filter_map(Value::as_str).map(Box::from).collect(),
            }
        })
    }

    /// Returns the Component's name and its limit on the events of one pod, if the app has one.
    pub(crate) fn event_limit(&self, app_id: &str) -> Option<(String, EventLimit)> {
        let limits = self.limits.as_ref()?.for_app(app_id, true)?;
        let limit = EventLimit {
            events: limits.concurrent_events()?.try_into().ok()?,
            is_per_topic: limits.is_per_topic(),
            route: self.type_.is_some().then(|| self.route.to_string()),
        };
        Some((self.name.to_string(), limit))
    }

    /// Returns the warning about a setting that differs for each daprd, if the app loads the Component.
    pub(crate) fn per_pod_warning(&self, app_id: &str) -> Option<String> {
        let warning = self.per_pod.as_deref()?;
        is_in_scope(&self.scopes, app_id).then(|| warning.to_owned())
    }
}

// === impl ExclusiveBindings ===

impl ExclusiveBindings {
    /// Selects the exclusive bindings from the Components that are in scope for the app. A binding
    /// is selected if it is listed in `requested`, or if its type is always exclusive.
    pub(crate) fn of<'a>(
        components: impl Iterator<Item = &'a Component>,
        app_id: &str,
        requested: &[String],
    ) -> Self {
        let mut all = Self::default();
        for component in components.filter(|component| is_in_scope(&component.scopes, app_id)) {
            all.add(component, requested);
        }
        all
    }

    fn add(&mut self, component: &Component, requested: &[String]) {
        let name = &component.name;
        let Some(type_) = &component.type_ else {
            return;
        };
        let is_requested = requested
            .iter()
            .any(|requested_name| **requested_name == **name);
        if is_requested && SINGLE_READER_TYPES.contains(&&**type_) {
            self.warnings.push(format!(
                "exclusiveBindings: binding \"{name}\" of type bindings.{type_} already sends \
                 each event to only one pod, so making it exclusive would lose events; remove \
                 \"{name}\" from the list"
            ));
        } else if is_requested || BROADCAST_TYPES.contains(&&**type_) {
            let route = component.route.to_string();
            self.routes.insert(name.to_string(), route);
        }
    }
}

/// Returns the route to which daprd posts the binding's events (Dapr:
/// `pkg/runtime/processor/binding/binding.go`). This function cannot read a route that is stored in
/// a Secret, but such routes are rare.
fn route<'a>(name: &'a str, spec: &'a Value) -> &'a str {
    let mut items = spec["metadata"].as_array().into_iter().flatten();
    let route = items.find(|item| item["name"] == "route");
    let route = route.and_then(|item| item["value"].as_str());
    route.filter(|route| !route.is_empty()).unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    fn component(name: &str, type_: &str, more: &Value) -> Option<Component> {
        let mut object = json!({
            "metadata": {"name": name, "namespace": "shop"}, "spec": {"type": type_, "metadata": []},
        });
        for (key, value) in more.as_object().unwrap() {
            object[key] = value.clone();
        }
        Component::read(&object)
    }

    fn names(components: &[Option<Component>], requested: &[&str]) -> (Vec<String>, usize) {
        let requested: Vec<String> = requested.iter().map(ToString::to_string).collect();
        let all = ExclusiveBindings::of(components.iter().flatten(), "checkout", &requested);
        (all.routes.into_keys().collect(), all.warnings.len())
    }

    #[rstest]
    #[case::cron("bindings.cron", false, true, 0)]
    #[case::kubernetes_watch("bindings.kubernetes", false, true, 0)]
    #[case::depends_on_settings("bindings.mqtt3", false, false, 0)]
    #[case::depends_on_settings_and_requested("bindings.mqtt3", true, true, 0)]
    #[case::unknown_type("bindings.custom", true, true, 0)]
    #[case::queue("bindings.kafka", false, false, 0)]
    #[case::queue_requested("bindings.kafka", true, false, 1)]
    #[case::not_a_binding("pubsub.in-memory", true, false, 0)]
    fn selects_exclusive_bindings_by_type_and_request(
        #[case] type_: &str,
        #[case] requested: bool,
        #[case] expected: bool,
        #[case] warnings: usize,
    ) {
        let requested = if requested { &["tick"][..] } else { &[] };
        let (names, warning_count) = names(&[component("tick", type_, &json!({}))], requested);
        assert_eq!(
            (names.contains(&"tick".to_owned()), warning_count),
            (expected, warnings)
        );
    }

    #[test]
    fn ignores_bindings_scoped_to_other_apps() {
        let scoped = |name, scope| component(name, "bindings.cron", &json!({"scopes": [scope]}));
        let all = [
            scoped("in-scope", "checkout"),
            scoped("out-of-scope", "cart"),
        ];
        assert_eq!(names(&all, &[]), (vec!["in-scope".to_owned()], 0));
    }

    #[test]
    fn route_metadata_overrides_binding_name() {
        let route = json!({"spec": {"type": "bindings.cron", "metadata": [
            {"name": "schedule", "value": "@daily"}, {"name": "route", "value": "/jobs/daily"},
        ]}});
        let all = [
            component("tick", "", &route),
            component("tock", "bindings.cron", &json!({})),
        ];
        let routes = ExclusiveBindings::of(all.iter().flatten(), "checkout", &[]).routes;
        assert_eq!(
            (&*routes["tick"], &*routes["tock"]),
            ("/jobs/daily", "tock")
        );
    }
}
