//! Checks that the API server calls the injector's admission webhook for new pods.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube_core::{Selector, SelectorExt};
use serde::Deserialize;
use serde_json::Value;
use trilby_config::truthy;
use trilby_diagnostics::Reason::{
    InjectionOptional, InvalidAnnotation, NamespaceNotServed, NamespaceServedTwice,
    PodSecurityViolated, WebhookMissing, WebhookUntrusted,
};
use trilby_diagnostics::Severity::Critical;
use trilby_sentry_core::ca::KnownRoots;
use trilby_sidecar::Defaults;

use crate::facts::{INJECTOR, OPERATOR};
use crate::finding::Findings;
use crate::{FactSource, Facts, ObjectKey};

/// An admission webhook that points to an injector.
struct Webhook<'a> {
    /// The `MutatingWebhookConfiguration` that contains the webhook.
    key: &'a ObjectKey,
    /// The namespace of the injector.
    namespace: &'a str,
    value: &'a Value,
}

fn all(facts: &Facts) -> Vec<Webhook<'_>> {
    let webhooks = facts
        .objects(FactSource::Webhooks)
        .flat_map(|(key, object)| {
            let webhooks = object["webhooks"].as_array().into_iter().flatten();
            webhooks.filter_map(move |value| {
                let service = &value["clientConfig"]["service"];
                let namespace = service["namespace"].as_str()?;
                (service["name"] == INJECTOR).then_some(Webhook {
                    key,
                    namespace,
                    value,
                })
            })
        });
    webhooks.collect()
}

pub(super) fn settings(facts: &Facts, findings: &mut Findings) {
    let webhooks = all(facts);
    for injector in facts.services().filter(|service| service.name == INJECTOR) {
        let is_own = |webhook: &&Webhook<'_>| *webhook.namespace == *injector.key.namespace;
        if !webhooks.iter().any(|webhook| is_own(&webhook)) {
            let message = "no MutatingWebhookConfiguration points to this injector";
            findings.add(WebhookMissing, injector.key, message);
        }
        for webhook in webhooks.iter().filter(is_own) {
            if webhook.is_untrusted(facts) {
                let message = "caBundle contains none of the root certificates in ConfigMap \
                     dapr-trust-bundle";
                let finding = findings.add(WebhookUntrusted, webhook.key, message);
                finding.remedy = injector.key.restart().into();
            }
            if webhook.is_optional(facts) {
                let message = "failurePolicy is Ignore, and the operator's watchdog is disabled";
                findings.add(InjectionOptional, webhook.key, message);
            }
        }
    }
}

/// Returns the namespaces that contain workloads with sidecar injection enabled.
fn namespaces_with_sidecars(facts: &Facts) -> impl Iterator<Item = (&ObjectKey, &Value)> {
    let workloads = facts.with_sidecar();
    let names: BTreeSet<&str> = workloads.map(|(key, _)| &*key.namespace).collect();
    let all = facts.objects(FactSource::Namespaces);
    all.filter(move |(key, _)| names.contains(&*key.name))
}

/// Reports namespaces in which the `restricted` Pod Security Standard would reject sidecars. By
/// default, Dapr's chart does not drop the Linux capabilities of sidecar containers.
pub(super) fn pod_security(facts: &Facts, findings: &mut Findings) {
    const REQUIRED: [&str; 2] = ["SIDECAR_DROP_ALL_CAPABILITIES", "SIDECAR_RUN_AS_NON_ROOT"];
    let injectors = facts.services().filter(|service| service.name == INJECTOR);
    let mut settings =
        injectors.flat_map(|injector| REQUIRED.map(|name| (name, injector.variable(name))));
    let is_off = |value: Option<&str>| value.is_some_and(|value| !truthy(value));
    let Some((setting, _)) = settings.find(|(_, value)| is_off(*value)) else {
        return;
    };
    for (key, namespace) in namespaces_with_sidecars(facts) {
        let labels = &namespace["metadata"]["labels"];
        if labels["pod-security.kubernetes.io/enforce"] == "restricted" {
            let message = format!(
                "the namespace enforces the restricted Pod Security Standard, but the injector \
                 has {setting}=false"
            );
            findings.add(PodSecurityViolated, key, message);
        }
    }
}

/// Reports the annotations of a namespace that the injector does not apply to its pods, and the
/// workloads whose pods it rejects for that reason.
pub(super) fn ignored_defaults(facts: &Facts, findings: &mut Findings) {
    let mut namespaces = BTreeMap::new();
    for (key, namespace) in namespaces_with_sidecars(facts) {
        let annotations = BTreeMap::deserialize(&namespace["metadata"]["annotations"]);
        let (defaults, ignored) = Defaults::of_namespace(annotations.unwrap_or_default());
        namespaces.insert(&*key.name, defaults);
        for annotation in ignored {
            let message =
                format!("{annotation}: has no effect on a namespace; set it on the pod templates");
            findings.add(InvalidAnnotation, key, message);
        }
    }
    for (key, workload) in facts.with_sidecar() {
        let Some(defaults) = namespaces.get(&*key.namespace) else {
            continue;
        };
        let is_on_pod = |annotation: &str| workload.has_annotation(annotation);
        if let Err(denial) = defaults.require_security_settings(is_on_pod) {
            let message = format!("the injector rejects the workload's pods: {denial}");
            findings.add(InvalidAnnotation, key, message).severity = Critical;
        }
    }
}

pub(super) fn namespaces(facts: &Facts, findings: &mut Findings) {
    let webhooks = all(facts);
    // A missing webhook is reported on the injector, as `WebhookMissing`.
    if webhooks.is_empty() {
        return;
    }
    for (key, namespace) in namespaces_with_sidecars(facts) {
        let labels = &namespace["metadata"]["labels"];
        let labels = BTreeMap::deserialize(labels).unwrap_or_default();
        let serving = webhooks
            .iter()
            .filter(|webhook| webhook.selector().matches(&labels));
        let serving: BTreeSet<&str> = serving.map(|webhook| webhook.namespace).collect();
        if serving.is_empty() {
            let message = labels.get("trilby.dev/revision").map_or_else(
                || "no injector webhook selects the namespace".to_owned(),
                |name| {
                    format!(
                        "the namespace requests revision {name:?}, but no control plane has that \
                     revision"
                    )
                },
            );
            findings.add(NamespaceNotServed, key, message);
        } else if serving.len() > 1 {
            let all = serving.into_iter().collect::<Vec<_>>().join(" and ");
            let message =
                format!("the control planes in {all} both inject sidecars into the namespace");
            findings.add(NamespaceServedTwice, key, message);
        }
    }
}

// === impl Webhook ===

impl Webhook<'_> {
    /// Returns true if `caBundle` contains none of the root certificates from the injector's trust
    /// bundle.
    fn is_untrusted(&self, facts: &Facts) -> bool {
        let bundle = self.value["clientConfig"]["caBundle"].as_str();
        let bundle = STANDARD.decode(bundle.unwrap_or_default());
        let known = String::from_utf8(bundle.unwrap_or_default()).unwrap_or_default();
        let known = KnownRoots::from_pem(&known);
        let mut roots = facts
            .roots()
            .filter(|(key, _)| *key.namespace == *self.namespace);
        roots.any(|(_, roots)| known.within(&roots).not_after().is_none())
    }

    /// Returns true if a pod can start and keep running without a sidecar. Returns false if the
    /// operator's watchdog is enabled. The watchdog evicts such pods so that their replacements get
    /// a sidecar.
    fn is_optional(&self, facts: &Facts) -> bool {
        let mut services = facts.services();
        let operator = services
            .find(|service| service.name == OPERATOR && *service.key.namespace == *self.namespace);
        let interval = operator.and_then(|operator| operator.flag("watch-interval"));
        self.value["failurePolicy"] == "Ignore" && matches!(interval, None | Some("0"))
    }

    /// Returns the webhook's namespace selector. A missing or invalid selector matches all
    /// namespaces. An API server would not accept an invalid selector.
    fn selector(&self) -> Selector {
        let selector = LabelSelector::deserialize(&self.value["namespaceSelector"]).ok();
        let selector = selector.and_then(|selector| selector.try_into().ok());
        selector.unwrap_or_default()
    }
}
