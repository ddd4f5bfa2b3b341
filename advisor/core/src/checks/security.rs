//! Who may do what with an app and its sidecar.

use std::collections::BTreeMap;
use std::rc::Rc;

use config::truthy;
use operator_core::kind::Kind;
use operator_core::status::is_secret_store;
use reason::Reason::{ApiOpen, CallsUnrestricted, DebugOn, NoAppToken, SecretsUnrestricted};
use serde_json::Value;
use smol_str::SmolStr;

use crate::finding::Findings;
use crate::{Facts, Workload};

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
        if is_open && setting("dapr.io/api-token-secret").is_none() {
            let message =
                "dapr.io/sidecar-listen-addresses opens it, without dapr.io/api-token-secret";
            found.add(ApiOpen, key, message);
        }
        for name in ["dapr.io/enable-debug", "dapr.io/enable-profiling"] {
            if setting(name).is_some_and(truthy) {
                found.add(DebugOn, key, format!("{name} is on"));
            }
        }
        if setting("dapr.io/app-port").is_some() && setting("dapr.io/app-token-secret").is_none() {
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
