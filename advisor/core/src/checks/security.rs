//! Who may do what with an app and its sidecar.

use config::truthy;
use operator_core::kind::Kind;
use operator_core::resource::Resource;
use operator_core::status::is_secret_store;
use reason::Reason::{ApiOpen, CallsUnrestricted, DebugOn, NoAppToken, SecretsUnrestricted};

use crate::finding::Findings;
use crate::{Facts, Workload};

pub(super) fn settings(facts: &Facts, found: &mut Findings) {
    for (key, _) in facts.with_sidecar() {
        let settings = facts.settings(key);
        let setting = |name: &str| Some(&settings.get(&format!("dapr.io/{name}"))?.0);
        let addresses = setting("sidecar-listen-addresses").into_iter();
        let mut addresses = addresses.flat_map(|it| it.split(',')).map(str::trim);
        let is_open = addresses.any(|it| ["0.0.0.0", "::", "[::]"].contains(&it));
        if is_open && setting("api-token-secret").is_none() {
            let message =
                "dapr.io/sidecar-listen-addresses opens it, without dapr.io/api-token-secret";
            found.add(ApiOpen, key, message);
        }
        for name in ["enable-debug", "enable-profiling"] {
            if setting(name).is_some_and(|value| truthy(value)) {
                found.add(DebugOn, key, format!("dapr.io/{name} is on"));
            }
        }
        if setting("app-port").is_some() && setting("app-token-secret").is_none() {
            found.add(NoAppToken, key, "it has no dapr.io/app-token-secret");
        }
    }
}

pub(super) fn callers(facts: &Facts, found: &mut Findings) {
    for (key, workload) in facts.with_sidecar() {
        let is_called = workload.annotation("dapr.io/app-port").is_some();
        // A Configuration that is missing is told of elsewhere.
        let is_open = workload.template.configuration().is_none_or(|name| {
            let configuration = facts.resource(Kind::Configuration, &key.namespace, name);
            configuration.is_some_and(|it| it.to_value()["spec"]["accessControl"].is_null())
        });
        if is_called && is_open {
            found.add(CallsUnrestricted, key, "it has no access control");
        }
    }
}

/// The Configuration of an app says which secrets of a store it may read.
pub(super) fn secrets(facts: &Facts, found: &mut Findings) {
    let components = facts.specs(Kind::Component);
    for (key, _) in components.filter(|(_, spec)| is_secret_store(spec)) {
        let store = &facts.resources[key];
        let sees = |app: &Workload| store.is_visible_to(app.app_id().unwrap_or_default());
        let near = facts
            .with_sidecar()
            .filter(|(it, _)| it.namespace == key.namespace);
        let readers = near.filter(|(_, app)| sees(app) && !is_limited(facts, app, store));
        let readers = readers.count();
        if readers > 0 {
            let message = format!("{readers} workloads may read all of it");
            found.add(SecretsUnrestricted, key, message);
        }
    }
}

/// Whether an app has a say of its Configuration about a secret store.
fn is_limited(facts: &Facts, app: &Workload, store: &Resource) -> bool {
    let configuration = app.template.configuration();
    let configuration =
        configuration.and_then(|it| facts.resource(Kind::Configuration, store.namespace(), it));
    configuration.is_some_and(|it| {
        let spec = it.to_value()["spec"].take();
        let mut scopes = spec["secrets"]["scopes"].as_array().into_iter().flatten();
        scopes.any(|scope| scope["storeName"] == store.name())
    })
}
