//! Decides the state of an app's API keys.
//!
//! ```text
//! ApiKey -> SharedInstance -> status.keyUrls -> Secret with a token -> status.digest -> proxy
//! ```
//!
//! The proxies of the shared instance watch the `ApiKey`s themselves. Revocation and expiry
//! therefore do not depend on the controller.

pub(crate) mod issue;
pub(crate) mod record;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use trilby_crds::api_key::{ApiKey, CAN_RECEIVE, EXPOSED, READY, ReceiveProtocol};
use trilby_crds::shared_instance::SharedInstance;
use trilby_diagnostics::Reason;
use trilby_model::shared::{Names, key::MAX_KEYS};
use trilby_sidecar::shared::App as AppLocation;

use self::issue::{KeyPlan, Stage};
use crate::app::App;
use crate::condition::ConditionValue;
use crate::ownership::RESTORE_TIMEOUT;
use crate::plan::Plan;
use crate::plan::usage::Usage;

/// Returns the desired state of each of the app's keys, oldest first.
pub(crate) fn key_plans(app: &App<'_>, names: &Names, usage: &Usage<'_>) -> Vec<KeyPlan> {
    if app.keys.is_empty() {
        return Vec::new();
    }
    let instance = app.instances.first().copied();
    let exposed = instance.and_then(|instance| condition(instance, EXPOSED));
    let plan = instance.map(|instance| Plan::new(app, instance, names, None));
    let key_plan = |(index, key): (usize, &ApiKey)| {
        let receives = key.spec.receive.zip(plan.as_ref());
        let receives = receives.map(|(receive, plan)| can_receive(receive.protocol, plan));
        let configuration = configuration(app, key, plan.as_ref());
        let age = app.now.duration_since(key.created());
        KeyPlan {
            key: key.clone(),
            stage: stage(app, index, key, configuration.as_deref()),
            awaits_secret: record::is_restored(key) && age < RESTORE_TIMEOUT,
            conditions: exposed
                .map(ConditionValue::of)
                .into_iter()
                .chain(receives)
                .collect(),
            last_used: usage.last_used(key),
            configuration,
        }
    };
    app.keys.iter().copied().enumerate().map(key_plan).collect()
}

/// Returns the Configuration that the key's status records. Without an instance that serves keys,
/// the key keeps the last one.
fn configuration(app: &App<'_>, key: &ApiKey, plan: Option<&Plan>) -> Option<String> {
    match plan {
        Some(plan) if app.sidecars.is_empty() => plan.configuration().map(str::to_owned),
        _ => key.status.as_ref()?.configuration.clone(),
    }
}

fn stage(app: &App<'_>, index: usize, key: &ApiKey, configuration: Option<&str>) -> Stage {
    let instance = app.instances.first().copied();
    let not_ready = |reason, message| ConditionValue::new(READY, "False", reason, message);
    let app_id = app.id();
    if let Some(sidecar) = app.sidecars.first() {
        let message = format!(
            "{} runs app ID {app_id} with sidecars, and API keys need a shared instance, so the \
             key is not issued; use an app ID of its own for the key, or set trilby.dev/mode to \
             shared-deployment on the workload",
            sidecar.label(),
        );
        return Stage::Withheld(not_ready(Reason::SidecarWithSameAppId, message));
    }
    if index >= MAX_KEYS {
        let message = format!(
            "app {app_id} has {MAX_KEYS} older API keys, which is the maximum, so this key is \
             not issued; delete a key that is unused or has expired"
        );
        return Stage::Withheld(not_ready(Reason::TooManyApiKeys, message));
    }
    if let Some(expiry) = key.expires_at()
        && key.is_expired(app.now)
    {
        let message = format!("the key expired at {expiry}; create a new key, and delete this one");
        return Stage::Unchanged(not_ready(Reason::ApiKeyExpired, message));
    }
    if let Some(name) = record::configuration(key)
        && Some(name) != configuration
        && record::is_restored(key)
        && instance.is_some()
    {
        let message = format!(
            "Configuration {name} restricted the key before it was restored, but app {app_id} does \
             not use it now, so the key is not issued; set dapr.io/config to {name} in \
             spec.annotations of the SharedInstance, or create a new key"
        );
        return Stage::Withheld(not_ready(Reason::ConfigurationLost, message));
    }
    let urls = instance.and_then(|instance| instance.status.as_ref()?.key_urls.clone());
    match urls.and_then(|urls| Some([urls.http?, urls.grpc?])) {
        Some(urls) => Stage::Issued {
            urls,
            ready: ready(app, instance),
        },
        None => Stage::Unchanged(not_ready(
            Reason::Starting,
            waiting_message(app_id, instance),
        )),
    }
}

/// Returns the `Ready` condition of an issued key, which follows that of its instance.
fn ready(app: &App<'_>, instance: Option<&SharedInstance>) -> ConditionValue {
    let ready = instance.and_then(|instance| condition(instance, READY));
    let app_id = app.id();
    if ready.is_none_or(|ready| ready.status != "True") {
        let message = waiting_message(app_id, instance);
        return ConditionValue::new(READY, "False", Reason::Starting, message);
    }
    let message = if app.shared.is_empty() {
        format!("no workload has app ID {app_id}, so only API keys use its shared instance")
    } else {
        format!("the key shares app ID {app_id} with workloads in the cluster")
    };
    ConditionValue::new(READY, "True", Reason::Issued, message)
}

fn condition<'a>(instance: &'a SharedInstance, type_: &str) -> Option<&'a Condition> {
    let mut conditions = instance.status.as_ref()?.conditions.iter().flatten();
    conditions.find(|condition| condition.type_ == type_)
}

fn waiting_message(app_id: &str, instance: Option<&SharedInstance>) -> String {
    let ready = instance.and_then(|instance| condition(instance, READY));
    let cause = ready.filter(|ready| ready.status != "True");
    let cause = cause.map_or("it is being created", |ready| &ready.message);
    format!("waiting for the shared instance of app {app_id}: {cause}")
}

fn can_receive(protocol: ReceiveProtocol, plan: &Plan) -> ConditionValue {
    let protocol = protocol.as_str();
    let app_protocol = plan.app_protocol();
    let (status, reason, message) = match plan.app() {
        AppLocation::Address { host, .. } => (
            "False",
            Reason::FixedHost,
            format!("calls go to {host}; remove app.host from the SharedInstance to receive them"),
        ),
        AppLocation::Knative(name) => (
            "False",
            Reason::FixedHost,
            format!("calls go to Knative Service {name}; use another app ID to receive calls"),
        ),
        _ if protocol != app_protocol => (
            "False",
            Reason::ProtocolMismatch,
            format!(
                "the app's pods or an older key use the protocol {app_protocol}, so clients receive \
                 calls in that protocol; set spec.receive.protocol to {app_protocol}"
            ),
        ),
        _ => (
            "True",
            Reason::ReceiveAllowed,
            "run `trilby connect` to receive the app's calls".to_owned(),
        ),
    };
    ConditionValue::new(CAN_RECEIVE, status, reason, message)
}

#[cfg(test)]
mod tests;
