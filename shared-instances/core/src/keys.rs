//! Decides the state of an app's API keys.
//!
//! ```text
//! ApiKey -> SharedInstance -> status.keyUrls -> Secret with a token -> status.digest -> proxy
//! ```
//!
//! The proxies of the shared instance watch the `ApiKey`s themselves. Revocation and expiry
//! therefore do not depend on the controller.

mod issue;
mod usage;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;
use kube_core::Resource as _;
use trilby_crds::api_key::{ApiKey, CAN_RECEIVE, EXPOSED, READY, ReceiveProtocol};
use trilby_crds::shared_instance::{Client, SharedInstance};
use trilby_model::shared::{Names, key::MAX_KEYS};
use trilby_sidecar::shared::App as AppLocation;

use super::condition::ConditionValue;
use super::decision::{Action, App, Decision};
use super::gateway::{Exposure, Route};
use super::plan::Plan;

use issue::Stage;
pub use issue::{KeyPlan, SecretState, SecretStep};

/// The inputs that an app's API keys and clients contribute to its shared instance.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyInputs {
    /// True if the app has a key. An expired key counts, so that its client gets a clear error.
    pub(super) has_keys: bool,
    /// The protocol of the oldest key in use that may receive calls.
    pub(super) receive: Option<ReceiveProtocol>,
    /// `None` if the app has no keys, or if no Gateway is configured.
    pub(super) exposure: Option<Exposure>,
    pub(super) clients: Vec<Client>,
}

// === impl KeyInputs ===

impl KeyInputs {
    /// Returns the route from the Gateway, if the app should have one.
    pub(super) fn route(&self) -> Option<&Route> {
        match self.exposure.as_ref()? {
            Exposure::Routed(route) => Some(route),
            Exposure::Impossible(_) => None,
        }
    }
}

// === impl App ===

impl App<'_> {
    /// Returns the keys that are not withheld, oldest first.
    fn admitted_keys(&self) -> impl Iterator<Item = &ApiKey> {
        let count = if self.sidecars.is_empty() {
            MAX_KEYS
        } else {
            0
        };
        self.keys.iter().copied().take(count)
    }

    /// Returns the keys that need a shared instance, oldest first.
    pub(super) fn keys_in_use(&self) -> impl Iterator<Item = &ApiKey> {
        self.admitted_keys().filter(|key| !key.is_expired(self.now))
    }

    pub(super) fn key_inputs(&self, plan: &Plan) -> KeyInputs {
        let has_keys = self.admitted_keys().next().is_some();
        let receive = self.keys_in_use().find_map(|key| key.spec.receive);
        KeyInputs {
            has_keys,
            receive: receive.map(|receive| receive.protocol),
            exposure: has_keys
                .then(|| self.registry.exposure(self.key, plan))
                .flatten(),
            clients: self.usage(&plan.names).clients(),
        }
    }

    /// Adds the actions and Events for the app's keys.
    pub(super) fn decide_keys(&self, names: &Names, decision: &mut Decision) {
        let usage = self.usage(names);
        let instance = self.instances.first().copied();
        let plan = instance.filter(|_| !self.keys.is_empty());
        let plan = plan.map(|instance| self.plan(instance, names.clone(), None, None));
        for (index, key) in self.keys.iter().enumerate() {
            let exposed = instance.and_then(|instance| condition(instance, EXPOSED));
            let receives = key.spec.receive.zip(plan.as_ref());
            let receives = receives.map(|(receive, plan)| can_receive(receive.protocol, plan));
            decision.actions.push(Action::Issue(Box::new(KeyPlan {
                key: (*key).clone(),
                stage: self.stage(index, key, instance),
                conditions: exposed
                    .map(ConditionValue::of)
                    .into_iter()
                    .chain(receives)
                    .collect(),
                last_used: usage.last_used(key),
                configuration: self.configuration(key, plan.as_ref()),
            })));
            self.announce_expiry(key, decision);
        }
        decision.actions.extend(usage.cleanup(names));
    }

    /// Returns the Configuration that the key's status records. Without an instance that serves keys,
    /// the key keeps the last one.
    fn configuration(&self, key: &ApiKey, plan: Option<&Plan>) -> Option<String> {
        match plan.filter(|_| self.sidecars.is_empty()) {
            Some(plan) => plan.configuration().map(str::to_owned),
            None => key.status.as_ref()?.configuration.clone(),
        }
    }

    fn stage(&self, index: usize, key: &ApiKey, instance: Option<&SharedInstance>) -> Stage {
        let not_ready = |reason, message| ConditionValue::new(READY, "False", reason, message);
        let app_id = &self.key.app_id;
        if let Some(sidecar) = self.sidecars.first() {
            let message = format!(
                "{} runs app ID {app_id} with sidecars, and API keys need a shared instance, so the \
                 key is not issued; use an app ID of its own for the key, or set trilby.dev/mode to \
                 shared-deployment on the workload",
                sidecar.label(),
            );
            return Stage::Withheld(not_ready("SidecarWithSameAppId", message));
        }
        if index >= MAX_KEYS {
            let message = format!(
                "app {app_id} has {MAX_KEYS} older API keys, which is the maximum, so this key is \
                 not issued; delete a key that is unused or has expired"
            );
            return Stage::Withheld(not_ready("TooMany", message));
        }
        if let Some(expiry) = key.expires_at().filter(|_| key.is_expired(self.now)) {
            let message =
                format!("the key expired at {expiry}; create a new key, and delete this one");
            return Stage::Unchanged(not_ready("Expired", message));
        }
        let urls = instance.and_then(|instance| instance.status.as_ref()?.key_urls.clone());
        match urls.and_then(|urls| Some([urls.http?, urls.grpc?])) {
            Some(urls) => Stage::Issued {
                urls,
                ready: self.ready(instance),
            },
            None => Stage::Unchanged(not_ready("Starting", waiting_message(app_id, instance))),
        }
    }

    /// Returns the `Ready` condition of an issued key, which follows that of its instance.
    fn ready(&self, instance: Option<&SharedInstance>) -> ConditionValue {
        let ready = instance.and_then(|instance| condition(instance, READY));
        let app_id = &self.key.app_id;
        if ready.is_none_or(|ready| ready.status != "True") {
            let message = waiting_message(app_id, instance);
            return ConditionValue::new(READY, "False", "Starting", message);
        }
        let message = if self.shared.is_empty() {
            format!("no workload has app ID {app_id}, so only API keys use its shared instance")
        } else {
            format!("the key shares app ID {app_id} with workloads in the cluster")
        };
        ConditionValue::new(READY, "True", "Issued", message)
    }

    /// Adds an Event for a key that expires soon, and schedules the key's next change.
    fn announce_expiry(&self, key: &ApiKey, decision: &mut Decision) {
        let Some((from, expiry)) = key.expiring_from().zip(key.expires_at()) else {
            return;
        };
        if (from..expiry).contains(&self.now) {
            let note = format!("the API key expires at {expiry}; create a new key for its clients");
            decision.notice(key.object_ref(&()), "ApiKeyExpiring", note);
        }
        let is_future = |time: &Timestamp| *time > self.now;
        if let Some(next) = [from, expiry].into_iter().find(is_future) {
            decision.requeue(next.duration_since(self.now));
        }
    }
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
            "FixedHost",
            format!("calls go to {host}; remove app.host from the SharedInstance to receive them"),
        ),
        AppLocation::Knative(name) => (
            "False",
            "FixedHost",
            format!("calls go to Knative Service {name}; use another app ID to receive calls"),
        ),
        _ if protocol != app_protocol => (
            "False",
            "ProtocolMismatch",
            format!(
                "the app's pods or an older key use the protocol {app_protocol}, so clients receive \
                 calls in that protocol; set spec.receive.protocol to {app_protocol}"
            ),
        ),
        _ => (
            "True",
            "Allowed",
            "run `trilby connect` to receive the app's calls".to_owned(),
        ),
    };
    ConditionValue::new(CAN_RECEIVE, status, reason, message)
}

#[cfg(test)]
mod tests;
