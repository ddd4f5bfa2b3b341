//! Who may do what with an app and its sidecar.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use serde_json::Value;
use smol_str::SmolStr;
use trilby_config::truthy;
use trilby_diagnostics::Reason::{
    ApiExposed, CallsUnrestricted, DebugEnabled, DefaultAccountReadsSecrets, MetadataWritable,
    NoApiToken, NoAppToken, PlacementStateExposed, SecretsUnrestricted,
};
use trilby_model::{Kind, shared::MODE};
use trilby_operator_core::status::is_secret_store;

use crate::facts::PLACEMENT;
use crate::finding::Findings;
use crate::{Facts, ObjectKey, Source, Workload};

pub(super) fn settings(facts: &Facts, found: &mut Findings) {
    let mut defaults = BTreeMap::new();
    for (key, workload) in facts.with_sidecar() {
        let defaults = defaults
            .entry(&key.namespace)
            .or_insert_with_key(|it| facts.defaults(it));
        let default = |name: &str| Some(defaults.get(name)?.0.as_str());
        let setting = |name| workload.annotation(name).or_else(|| default(name));
        let addresses = setting("dapr.io/sidecar-listen-addresses").into_iter();
        let mut addresses = addresses.flat_map(|it| it.split(',')).map(str::trim);
        let is_open = addresses.any(|it| ["0.0.0.0", "::", "[::]"].contains(&it));
        // A shared instance has tokens of its own.
        let is_shared = setting(MODE).is_some_and(|it| it != "sidecar");
        let has_token = is_shared || setting("dapr.io/api-token-secret").is_some();
        if is_open && !has_token {
            let message =
                "dapr.io/sidecar-listen-addresses opens it, without dapr.io/api-token-secret";
            found.add(ApiExposed, key, message);
        } else if !has_token {
            found.add(NoApiToken, key, "it has no dapr.io/api-token-secret");
        }
        for name in ["dapr.io/enable-debug", "dapr.io/enable-profiling"] {
            if setting(name).is_some_and(truthy) {
                found.add(DebugEnabled, key, format!("{name} is on"));
            }
        }
        let has_token = is_shared || setting("dapr.io/app-token-secret").is_some();
        if setting("dapr.io/app-port").is_some() && !has_token {
            found.add(NoAppToken, key, "it has no dapr.io/app-token-secret");
        }
    }
}

pub(super) fn callers(facts: &Facts, found: &mut Findings) {
    for (key, workload, is_open) in facts.with_configuration(|it| it["accessControl"].is_null()) {
        let is_called = workload.annotation("dapr.io/app-port").is_some();
        // A Configuration that is missing is told of elsewhere.
        let is_open = is_open.unwrap_or(workload.configuration().is_none());
        if is_called && is_open {
            found.add(CallsUnrestricted, key, "it has no access control");
        }
    }
}

/// The Configuration of an app says which secrets of a store it may read.
pub(super) fn secrets(facts: &Facts, found: &mut Findings) {
    let apps: Vec<_> = facts.with_configuration(limited_stores).collect();
    let components = facts.specs(Kind::Component);
    for (key, _) in components.filter(|(_, spec)| is_secret_store(spec)) {
        let store = &facts.resources[key];
        let sees = |app: &Workload| store.is_visible_to(app.app_id().unwrap_or_default());
        let near = apps.iter().filter(|it| it.0.namespace == key.namespace);
        let readers = near.filter(|(_, app, limited)| {
            sees(app) && !limited.as_ref().is_some_and(|it| it.contains(&key.name))
        });
        let readers = readers.count();
        if readers > 0 {
            let message = format!("{readers} workloads may read all of it");
            found.add(SecretsUnrestricted, key, message);
        }
    }
}

/// The secret stores that the spec of a Configuration has rules for.
fn limited_stores(spec: &Value) -> Rc<[SmolStr]> {
    let scopes = spec["secrets"]["scopes"].as_array().into_iter().flatten();
    scopes
        .filter_map(|it| it["storeName"].as_str())
        .map(SmolStr::from)
        .collect()
}

/// What a policy allows is not looked at.
pub(super) fn public_ports(facts: &Facts, found: &mut Findings) {
    let workloads = facts.with_sidecar();
    let mut open: BTreeSet<_> = workloads.map(|(key, _)| &key.namespace).collect();
    for (policy, _) in facts.objects(Source::NetworkPolicies) {
        open.remove(&policy.namespace);
    }
    for namespace in open {
        let key = ObjectKey::of_namespace(namespace);
        found.add(MetadataWritable, &key, "it has no NetworkPolicy");
    }
}

pub(super) fn secret_readers(facts: &Facts, found: &mut Findings) {
    for (key, binding) in facts.objects(Source::SecretReaders) {
        let mut subjects = binding["subjects"].as_array().into_iter().flatten();
        if subjects.any(|it| it["kind"] == "ServiceAccount" && it["name"] == "default") {
            let message = "it lets the service account `default` get Secrets";
            found.add(DefaultAccountReadsSecrets, key, message);
        }
    }
}

pub(super) fn placement_state(facts: &Facts, found: &mut Findings) {
    for placement in facts.services().filter(|it| it.name == PLACEMENT) {
        let is_on = placement.switch("metadata-enabled") == Some(true);
        if is_on && placement.flag("metadata-token-file").is_none() {
            let message = "it runs with --metadata-enabled, and without a token";
            found.add(PlacementStateExposed, placement.key, message);
        }
    }
}
