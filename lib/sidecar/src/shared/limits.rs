//! The limits that a Component sets for each daprd.
//!
//! With sidecars, such a limit grows with the app's pods. To keep that capacity, the operator
//! multiplies the limit by the [size](ReplicaSize) of the replica that loads the Component. Each relay
//! then enforces the original limit for its pod.

mod size;
mod table;

use serde_json::{Value, json};
use trilby_model::{is_in_scope, quoted};

pub use self::size::ReplicaSize;
use self::table::{
    CONCURRENCY_MODE, Effect, LOCAL_TYPES, SERIAL_BINDINGS, SETTINGS, Setting, lacks_group,
};
use super::obstacles::publishers;

/// Number of pods for which one replica is enough, unless their load requires more replicas.
const PODS_PER_REPLICA: u32 = 16;
/// Number of pods for each replica from which the default of a connection pool is reported.
const PODS_PER_DEFAULT_POOL: u32 = 4;

/// How a Component depends on the number of daprd processes that load it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComponentLimits {
    name: String,
    scopes: Vec<String>,
    limits: Vec<Limit>,
    is_local: bool,
    lacks_group: bool,
    is_output: bool,
    /// The apps for which `subscriptionScopes` allows no topic.
    publishers: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Limit {
    setting: &'static Setting,
    value: u32,
    is_default: bool,
}

/// The limits of a Component that concern one app.
#[derive(Clone, Debug)]
pub struct AppLimits<'a> {
    component: &'a ComponentLimits,
    receives: bool,
}

/// The pods of an app, and the replicas that serve them.
#[derive(Clone, Copy, Debug, Default)]
pub struct Layout {
    /// Number of the app's pods.
    pub pods: u32,
    /// Number of replicas.
    pub replicas: u32,
    /// The size of each replica.
    pub size: ReplicaSize,
}

/// Returns the number of replicas for a lightly loaded app. With several pods, the app survives the
/// loss of a sidecar, so it must also survive the loss of a replica.
pub fn replicas_for(pods: u32) -> u32 {
    pods.div_ceil(PODS_PER_REPLICA).max(pods.clamp(1, 2))
}

/// Multiplies the limits of a Component for a replica of this size.
pub fn scale_component(component: &mut Value, size: ReplicaSize) {
    let limits = limits(component).into_iter();
    for limit in limits.filter(|limit| limit.served(size) != limit.value) {
        let name = limit.setting.name;
        let mut items = items(component).to_vec();
        items.retain(|item| !is_named(item, name));
        items.push(json!({"name": name, "value": limit.served(size).to_string()}));
        component["spec"]["metadata"] = items.into();
    }
}

fn items(component: &Value) -> &[Value] {
    let items = component["spec"]["metadata"].as_array();
    items.map_or(&[], Vec::as_slice)
}

/// Components ignore the case of names.
fn is_named(item: &Value, name: &str) -> bool {
    let own = item["name"].as_str();
    own.is_some_and(|own| own.eq_ignore_ascii_case(name))
}

/// Returns the value of a setting. A value from a Secret or a variable is unknown, so it is replaced
/// with a text that is no valid limit.
fn value(component: &Value, name: &str) -> Option<String> {
    let item = items(component).iter().rfind(|item| is_named(item, name))?;
    let is_reference = item["secretKeyRef"]["name"]
        .as_str()
        .or(item["envRef"].as_str())
        .is_some_and(|name| !name.is_empty());
    Some(match &item["value"] {
        _ if is_reference => "unknown".to_owned(),
        Value::String(text) => text.trim().to_owned(),
        other => other.to_string(),
    })
}

fn limits(component: &Value) -> Vec<Limit> {
    let type_ = component["spec"]["type"].as_str().unwrap_or_default();
    let settings = SETTINGS.iter().chain([&SERIAL_BINDINGS]);
    let mut limits: Vec<_> = settings
        .filter(|setting| setting.types.contains(&type_))
        .filter_map(|setting| Limit::read(component, setting))
        .collect();
    // Further events would only wait in daprd.
    if limits.iter().any(|limit| limit.is_serial()) {
        limits.retain(|limit| limit.is_serial());
    }
    limits
}

// === impl ComponentLimits ===

impl ComponentLimits {
    /// Reads a Component. Returns `None` if it does not depend on the number of daprd processes.
    pub fn read(component: &Value) -> Option<Self> {
        let type_ = component["spec"]["type"].as_str()?;
        let text = |name: &str| value(component, name).unwrap_or_default();
        let scopes = component["scopes"].as_array().into_iter().flatten();
        let read = Self {
            name: component["metadata"]["name"].as_str()?.to_owned(),
            scopes: scopes.filter_map(Value::as_str).map(Into::into).collect(),
            limits: limits(component),
            is_local: LOCAL_TYPES.contains(&type_),
            lacks_group: lacks_group(type_, text),
            is_output: text("direction").eq_ignore_ascii_case("output"),
            publishers: publishers(&text("subscriptionScopes")),
        };
        (read.is_local || read.lacks_group || !read.limits.is_empty()).then_some(read)
    }

    /// Returns the limits for an app, or `None` if the app does not load the Component. `has_events` is
    /// true if daprd can deliver events to the app.
    pub fn for_app(&self, app_id: &str, has_events: bool) -> Option<AppLimits<'_>> {
        let only_sends = self.is_output || self.publishers.iter().any(|app| app == app_id);
        is_in_scope(&self.scopes, app_id).then_some(AppLimits {
            component: self,
            receives: has_events && !only_sends,
        })
    }
}

// === impl AppLimits ===

impl AppLimits<'_> {
    /// Returns the name of the Component.
    pub fn name(&self) -> &str {
        &self.component.name
    }

    /// Returns the reason why a second replica would cause wrong results, with its remedy.
    pub fn needs_one_replica(&self) -> Option<String> {
        let cause = if self.component.is_local {
            "keeps its data in one daprd; use an external service"
        } else if self.component.lacks_group && self.receives {
            "has no consumer group in which replicas divide its messages; configure a group"
        } else {
            return None;
        };
        Some(format!(
            "Component {} {cause}, or remove the app from the Component's scopes",
            quoted(self.name())
        ))
    }

    /// Returns true if the operator multiplies a limit for a large replica.
    pub fn is_scaled(&self) -> bool {
        let largest = ReplicaSize::covering(u32::MAX);
        self.limits()
            .any(|limit| limit.served(largest) != limit.value)
    }

    /// Returns the number of events that a sidecar delivers concurrently, if it is limited.
    pub fn concurrent_events(&self) -> Option<u32> {
        let limits = self.limits().filter(|limit| limit.is_for_events());
        limits.map(|limit| limit.value).min()
    }

    /// Returns true if [`Self::concurrent_events`] applies to each topic separately.
    pub fn is_per_topic(&self) -> bool {
        self.limits()
            .all(|limit| limit.setting.effect != Effect::Workers)
    }

    /// Returns a message with a remedy for each limit that gives the app less than sidecars would.
    pub fn shortfalls(&self, layout: Layout) -> impl Iterator<Item = String> {
        let problems = self
            .limits()
            .filter_map(move |limit| limit.shortfall(layout));
        problems.map(|problem| format!("Component {}: {problem}", quoted(self.name())))
    }

    fn limits(&self) -> impl Iterator<Item = Limit> {
        let limits = self.component.limits.iter().copied();
        limits.filter(|limit| self.receives || limit.is_for_senders())
    }
}

// === impl Limit ===

impl Limit {
    fn read(component: &Value, setting: &'static Setting) -> Option<Self> {
        let mut own = value(component, setting.name);
        if component["spec"]["type"] == "pubsub.jetstream" && setting.name == CONCURRENCY_MODE {
            // Only this Component also accepts the shorter name.
            own = own.or_else(|| value(component, "concurrency"));
        }
        let text = own.as_deref().unwrap_or(setting.default);
        let value = match setting.effect {
            Effect::Serial(mode) => text.eq_ignore_ascii_case(mode).then_some(1),
            _ => text.parse().ok().filter(|value| *value > 0),
        };
        Some(Self {
            setting,
            value: value?,
            is_default: own.is_none(),
        })
    }

    const fn is_serial(self) -> bool {
        matches!(self.setting.effect, Effect::Serial(_))
    }

    const fn is_for_events(self) -> bool {
        !matches!(
            self.setting.effect,
            Effect::Connections | Effect::Subscriptions | Effect::Rate
        )
    }

    const fn is_for_senders(self) -> bool {
        matches!(self.setting.effect, Effect::Connections | Effect::Rate)
    }

    /// Returns the value that a replica of this size gets.
    fn served(self, size: ReplicaSize) -> u32 {
        let times = |factor| self.value.saturating_mul(factor);
        match self.setting.effect {
            Effect::Workers | Effect::Subscriptions => times(size.sidecars()),
            Effect::Events { max } => times(size.sidecars()).min(max).max(self.value),
            Effect::ExpiringEvents | Effect::Serial(_) => self.value,
            Effect::Connections if self.is_default => self.value,
            // A size is rounded up, and no relay enforces these limits. With half of the size, the
            // total stays below that of the sidecars.
            Effect::Connections | Effect::Rate => times(size.sidecars().div_ceil(2)),
        }
    }

    fn shortfall(self, layout: Layout) -> Option<String> {
        let Layout { pods, replicas, .. } = layout;
        let Setting { name, effect, .. } = self.setting;
        let served = u64::from(self.served(layout.size));
        let total = served * u64::from(replicas);
        let of_sidecars = u64::from(self.value) * u64::from(pods);
        if total == 0 || total >= of_sidecars || *effect == Effect::Subscriptions {
            return None;
        }
        let instead = format!("{total} instead of the {of_sidecars} of {pods} sidecars");
        let add_replicas = format!("set spec.replicas to {}", of_sidecars.div_ceil(served));
        Some(match effect {
            Effect::Connections if !self.is_default || pods / replicas < PODS_PER_DEFAULT_POOL => {
                return None;
            }
            Effect::Connections => format!(
                "the default of {name} applies to each replica, and not to each pod; set {name} to \
                 the connections that one pod needs, such as {}",
                self.value
            ),
            Effect::Rate => format!(
                "{name} allows {instead}; if the app needs that rate, set it to {}",
                (u64::from(self.value).saturating_mul(of_sidecars)).div_ceil(total)
            ),
            Effect::Serial("") => format!("its concurrent events are {instead}; {add_replicas}"),
            Effect::Serial(mode) => format!(
                "with {name} \"{mode}\", its concurrent events are {instead}; choose another \
                 {name}, or {add_replicas}"
            ),
            _ => format!("{name} allows {instead}; {add_replicas}"),
        })
    }
}

#[cfg(test)]
mod tests;
