//! Checks API keys, and reports the clients that are connected with `trilby connect`.

use serde::Deserialize;
use trilby_crds::api_key::{ApiKey, CAN_RECEIVE, EXPOSED, Permission, READY};
use trilby_crds::shared_instance::Client;
use trilby_diagnostics::Reason::{
    ApiKeyCannotReceive, ApiKeyExpired, ApiKeyExpiring, ApiKeyNeverExpires, ApiKeyNotExposed,
    ApiKeyNotReady, ApiKeyUnrestricted, ClientConnected, ClientReplacesPods, RoutePending,
    Starting,
};

use super::shared::STARTUP_GRACE_PERIOD;
use crate::finding::Findings;
use crate::{Facts, ObjectKey};

pub(super) fn keys(facts: &Facts, findings: &mut Findings) {
    for (object, key) in facts.api_keys() {
        // A key from a manifest file has no creation time, and so no expiry time.
        if key.metadata.creation_timestamp.is_some() && expiry(facts, object, &key, findings) {
            continue;
        }
        conditions(facts, object, &key, findings);
        if key.expires_at().is_none() {
            findings.add(ApiKeyNeverExpires, object, "spec.expiresAfter is never");
        }
        if key.spec.allow.contains(&Permission::Urls) {
            findings.add(ApiKeyUnrestricted, object, "spec.allow contains Urls");
        }
    }
}

/// Reports a key that expires soon or has expired. Returns true if it has expired.
fn expiry(facts: &Facts, object: &ObjectKey, key: &ApiKey, findings: &mut Findings) -> bool {
    let is_expired = key.is_expired(facts.time);
    match key.expiring_from().zip(key.expires_at()) {
        Some((_, time)) if is_expired => {
            findings.add(ApiKeyExpired, object, format!("the key expired at {time}"));
        }
        Some((from, time)) if from <= facts.time => {
            findings.add(ApiKeyExpiring, object, format!("the key expires at {time}"));
        }
        _ => {}
    }
    is_expired
}

fn conditions(facts: &Facts, object: &ObjectKey, key: &ApiKey, findings: &mut Findings) {
    let is_old = |since| facts.time.duration_since(since) >= STARTUP_GRACE_PERIOD;
    // Until the controller writes a status, the CRD supplies one with the generation -1.
    let status = key.status.as_ref();
    let is_unprocessed = status.is_none_or(|status| status.observed_generation == Some(-1));
    if is_unprocessed && key.metadata.creation_timestamp.is_some() && is_old(key.created()) {
        let message = "no controller has processed the key; set the Helm values \
             global.sharedInstances.enabled=true and global.sharedInstances.apiKeys=true";
        findings.add(ApiKeyNotReady, object, message);
    }
    let reasons = [
        (READY, ApiKeyNotReady),
        (EXPOSED, ApiKeyNotExposed),
        (CAN_RECEIVE, ApiKeyCannotReceive),
    ];
    for (type_, reason) in reasons {
        let Some(fault) = key.condition(type_).filter(|fault| fault.status == "False") else {
            continue;
        };
        let is_pending = [Starting.name(), RoutePending.name()].contains(&&*fault.reason);
        if !is_pending || is_old(fault.last_transition_time.0) {
            findings.add(reason, object, &*fault.message);
        }
    }
}

pub(super) fn clients(facts: &Facts, findings: &mut Findings) {
    for (object, instance) in facts.shared_instances() {
        let clients = Vec::<Client>::deserialize(&instance["status"]["clients"]);
        for client in clients.unwrap_or_default() {
            let has_workloads = instance["status"]["boundWorkloads"][0].is_string();
            let replaces = client.replaces_pods && client.ready && has_workloads;
            let reason = if replaces {
                ClientReplacesPods
            } else {
                ClientConnected
            };
            let credentials = client
                .key
                .map_or("a kubeconfig".to_owned(), |key| format!("API key {key}"));
            findings.add(
                reason,
                object,
                format!("{} is connected with {credentials}", client.name),
            );
        }
    }
}
