//! Checks authentication and access control for apps and their sidecars.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use serde_json::Value;
use smol_str::SmolStr;
use trilby_config::truthy;
use trilby_diagnostics::Reason::{
    AccessConditionIgnored, ApiExposed, CallsUnrestricted, DebugEnabled,
    DefaultAccountReadsSecrets, MetadataWritable, NoApiToken, NoAppToken, PlacementStateExposed,
    ProtectionIneffective, SecretsUnrestricted,
};
use trilby_model::{Kind, Release, pod::SIDECAR_IMAGE, shared::MODE};
use trilby_operator_core::access_policy::{REQUIRES_SINCE, first_requirement};
use trilby_operator_core::denials::first_skipped_denial;
use trilby_operator_core::protection::is_secret_store;

use super::sidecars::{injected_releases, releases};
use crate::facts::PLACEMENT;
use crate::finding::Findings;
use crate::vulnerabilities::has_writable_metadata;
use crate::{FactSource, Facts, ObjectKey};

pub(super) fn settings(facts: &Facts, findings: &mut Findings) {
    let fallbacks = facts.fallbacks();
    for (key, workload, defaults) in facts.with_defaults() {
        let setting = |name| workload.setting(name, &defaults);
        let addresses = setting("dapr.io/sidecar-listen-addresses").into_iter();
        let mut addresses = addresses.flat_map(|list| list.split(',')).map(str::trim);
        let is_open = addresses.any(|address| ["0.0.0.0", "::", "[::]"].contains(&address));
        // A shared instance has its own tokens.
        let is_shared =
            setting(MODE).is_some_and(|mode| mode != "sidecar") && !fallbacks.contains(key);
        let has_token = is_shared || setting("dapr.io/api-token-secret").is_some();
        if is_open && !has_token {
            let message = "dapr.io/sidecar-listen-addresses exposes the Dapr API on all interfaces, and \
                 dapr.io/api-token-secret is not set";
            findings.add(ApiExposed, key, message);
        } else if !has_token {
            findings.add(NoApiToken, key, "dapr.io/api-token-secret is not set");
        }
        for name in ["dapr.io/enable-debug", "dapr.io/enable-profiling"] {
            if setting(name).is_some_and(truthy) {
                findings.add(DebugEnabled, key, format!("{name} is turned on"));
            }
        }
        let has_token = is_shared || setting("dapr.io/app-token-secret").is_some();
        if setting("dapr.io/app-port").is_some() && !has_token {
            findings.add(NoAppToken, key, "dapr.io/app-token-secret is not set");
        }
    }
}

/// Reports the token Secrets that are empty. Trilby's operator does not start such sidecars.
pub(super) fn empty_tokens(facts: &Facts, findings: &mut Findings) {
    for (key, workload) in &facts.workloads {
        for token in workload.template.token_secrets() {
            if facts.has_empty_token(&key.namespace, &token.name) {
                let message = token.empty_token_message(&key.namespace);
                findings.add(ProtectionIneffective, key, message);
            }
        }
    }
}

/// Reports HTTP apps with a denial that only Trilby's operator makes effective.
pub(super) fn skipped_denials(facts: &Facts, findings: &mut Findings) {
    if !facts.has_dapr_operator() {
        return;
    }
    for (key, workload, field) in facts.with_configuration(first_skipped_denial) {
        let protocol = workload.annotation("dapr.io/app-protocol");
        let is_grpc = protocol.is_some_and(|name| name.to_lowercase().starts_with("grpc"));
        let is_called = workload.annotation("dapr.io/app-port").is_some();
        if let Some(field) = field.flatten()
            && is_called
            && !is_grpc
        {
            let message = format!(
                "{field} of the app's Configuration has no httpVerb, so it denies no HTTP call; \
                 Trilby denies all verbs; set httpVerb, or remove the operation"
            );
            findings.add(ProtectionIneffective, key, message);
        }
    }
}

pub(super) fn callers(facts: &Facts, findings: &mut Findings) {
    for (key, workload, is_open) in facts.with_configuration(|spec| spec["accessControl"].is_null())
    {
        let is_called = workload.annotation("dapr.io/app-port").is_some();
        // A missing Configuration is reported by `workloads::templates`.
        let is_open = is_open.unwrap_or(workload.configuration().is_none());
        if is_called && is_open {
            findings.add(
                CallsUnrestricted,
                key,
                "the app has no Configuration with spec.accessControl",
            );
        }
    }
}

/// Reports access policies with a condition that a sidecar in their scope ignores.
pub(super) fn access_conditions(facts: &Facts, findings: &mut Findings) {
    let policies = facts.by_scope(Kind::WorkflowAccessPolicy, |_| true);
    let sidecars = facts.pods().filter_map(|(key, pod)| {
        let release = Release::of(&pod.sidecar()?.image)?;
        Some((release, pod.app_id.as_deref()?, &*key.namespace))
    });
    let outdated = sidecars.filter(|(release, ..)| *release < REQUIRES_SINCE);
    let mut oldest = BTreeMap::new();
    for (release, app_id, namespace) in outdated.collect::<BTreeSet<_>>() {
        for policy in policies.visible_to(namespace, app_id) {
            let entry = oldest.entry((namespace, policy.name()));
            entry.or_insert((release, app_id));
        }
    }
    for (key, policy) in facts.resources() {
        if let Some(field) = first_requirement(policy)
            && let Some((release, app_id)) = oldest.get(&(&*key.namespace, &*key.name))
        {
            let message = format!("{field}: app {app_id:?} runs daprd {release}, which ignores it");
            findings.add(AccessConditionIgnored, key, message);
        }
    }
}

/// Reports secret stores that workloads can read without restriction. An app's Configuration limits
/// which secrets of a store the app can read.
pub(super) fn secrets(facts: &Facts, findings: &mut Findings) {
    let stores = facts.by_scope(Kind::Component, |component| {
        is_secret_store(&component.to_value()["spec"])
    });
    let mut readers = BTreeMap::<_, usize>::new();
    for (key, workload, limited) in facts.with_configuration(limited_stores) {
        let app_id = workload.app_id().unwrap_or_default();
        for store in stores.visible_to(&key.namespace, app_id) {
            let name = store.name();
            if !limited.as_ref().is_some_and(|names| names.contains(name)) {
                *readers.entry((store.namespace(), name)).or_default() += 1;
            }
        }
    }
    for ((namespace, name), readers) in readers {
        let key = ObjectKey::new(Kind::Component.name(), namespace, name);
        let message = format!("{readers} workloads can read every secret in this store");
        findings.add(SecretsUnrestricted, &key, message);
    }
}

/// Returns the secret stores for which a Configuration spec defines secret scopes.
fn limited_stores(spec: &Value) -> Rc<BTreeSet<SmolStr>> {
    let scopes = spec["secrets"]["scopes"].as_array().into_iter().flatten();
    let names = scopes.filter_map(|scope| scope["storeName"].as_str());
    Rc::new(names.map(SmolStr::from).collect())
}

/// Reports namespaces that have sidecars with writable metadata but no `NetworkPolicy`. The rules of
/// a policy are not evaluated. A sidecar of an unknown version counts as writable.
pub(super) fn public_ports(facts: &Facts, findings: &mut Findings) {
    let running = releases(facts);
    let injected = injected_releases(facts).min();
    let workloads = facts.with_sidecar().filter(|(key, workload)| {
        let for_new_pods = workload
            .annotation(SIDECAR_IMAGE)
            .map_or(injected, Release::of);
        let release = running.get(key).copied().or(for_new_pods);
        release.is_none_or(has_writable_metadata)
    });
    let mut open: BTreeSet<_> = workloads.map(|(key, _)| &key.namespace).collect();
    for (policy, _) in facts.objects(FactSource::NetworkPolicies) {
        open.remove(&policy.namespace);
    }
    for namespace in open {
        let key = ObjectKey::of_namespace(namespace);
        findings.add(MetadataWritable, &key, "the namespace has no NetworkPolicy");
    }
}

pub(super) fn secret_readers(facts: &Facts, findings: &mut Findings) {
    for (key, binding) in facts.objects(FactSource::SecretReaders) {
        let mut subjects = binding["subjects"].as_array().into_iter().flatten();
        if subjects
            .any(|subject| subject["kind"] == "ServiceAccount" && subject["name"] == "default")
        {
            let message = "the RoleBinding allows the `default` service account to read Secrets";
            findings.add(DefaultAccountReadsSecrets, key, message);
        }
    }
}

pub(super) fn placement_state(facts: &Facts, findings: &mut Findings) {
    for placement in facts.services().filter(|service| service.name == PLACEMENT) {
        let is_on = placement.switch("metadata-enabled") == Some(true);
        if is_on && placement.flag("metadata-token-file").is_none() {
            let message =
                "placement runs with --metadata-enabled but without --metadata-token-file";
            findings.add(PlacementStateExposed, placement.key, message);
        }
    }
}
