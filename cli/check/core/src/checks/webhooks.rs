//! Whether the API server asks the injector about pods.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube_core::{Selector, SelectorExt};
use serde::Deserialize;
use serde_json::Value;
use trilby_config::truthy;
use trilby_diagnostics::Reason::{
    InjectionOptional, NamespaceNotServed, NamespaceServedTwice, PodSecurityViolated,
    WebhookMissing, WebhookUntrusted,
};
use trilby_sentry_core::rotation::KnownRoots;

use crate::facts::{INJECTOR, OPERATOR};
use crate::finding::Findings;
use crate::{Facts, ObjectKey, Source};

/// A webhook that leads to an injector.
struct Webhook<'a> {
    /// The object that it is in.
    key: &'a ObjectKey,
    /// The namespace of the injector.
    namespace: &'a str,
    value: &'a Value,
}

fn all(facts: &Facts) -> Vec<Webhook<'_>> {
    let webhooks = facts.objects(Source::Webhooks).flat_map(|(key, object)| {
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

pub(super) fn settings(facts: &Facts, found: &mut Findings) {
    let webhooks = all(facts);
    for injector in facts.services().filter(|it| it.name == INJECTOR) {
        let is_own = |it: &&Webhook<'_>| *it.namespace == *injector.key.namespace;
        if !webhooks.iter().any(|it| is_own(&it)) {
            let message = "no MutatingWebhookConfiguration leads to it";
            found.add(WebhookMissing, injector.key, message);
        }
        for webhook in webhooks.iter().filter(is_own) {
            if webhook.is_untrusted(facts) {
                let message = "caBundle has none of the roots in ConfigMap dapr-trust-bundle";
                let finding = found.add(WebhookUntrusted, webhook.key, message);
                finding.remedy = injector.key.restart().into();
            }
            if webhook.is_optional(facts) {
                let message = "failurePolicy is Ignore, and the operator's watchdog is off";
                found.add(InjectionOptional, webhook.key, message);
            }
        }
    }
}

/// Namespaces with workloads that ask for sidecars.
fn asking(facts: &Facts) -> impl Iterator<Item = (&ObjectKey, &Value)> {
    let workloads = facts.with_sidecar();
    let wanted: BTreeSet<&str> = workloads.map(|(key, _)| &*key.namespace).collect();
    let all = facts.objects(Source::Namespaces);
    all.filter(move |(key, _)| wanted.contains(&*key.name))
}

/// Dapr's chart leaves capabilities to sidecars unless it is told otherwise.
pub(super) fn pod_security(facts: &Facts, found: &mut Findings) {
    const DEMANDED: [&str; 2] = ["SIDECAR_DROP_ALL_CAPABILITIES", "SIDECAR_RUN_AS_NON_ROOT"];
    let injectors = facts.services().filter(|it| it.name == INJECTOR);
    let mut settings = injectors.flat_map(|it| DEMANDED.map(|name| (name, it.variable(name))));
    let is_off = |value: Option<&str>| value.is_some_and(|it| !truthy(it));
    let Some((setting, _)) = settings.find(|(_, value)| is_off(*value)) else {
        return;
    };
    for (key, namespace) in asking(facts) {
        let labels = &namespace["metadata"]["labels"];
        if labels["pod-security.kubernetes.io/enforce"] == "restricted" {
            let message = format!("it enforces the standard, and the injector has {setting}=false");
            found.add(PodSecurityViolated, key, message);
        }
    }
}

pub(super) fn namespaces(facts: &Facts, found: &mut Findings) {
    let webhooks = all(facts);
    // That there is none is told of the injector.
    if webhooks.is_empty() {
        return;
    }
    for (key, namespace) in asking(facts) {
        let labels = &namespace["metadata"]["labels"];
        let labels = BTreeMap::deserialize(labels).unwrap_or_default();
        let serving = webhooks.iter().filter(|it| it.selector().matches(&labels));
        let serving: BTreeSet<&str> = serving.map(|it| it.namespace).collect();
        if serving.is_empty() {
            let message = labels.get("trilby.dev/revision").map_or_else(
                || "no injector serves it".to_owned(),
                |name| format!("no control plane has the revision {name:?} that it asks for"),
            );
            found.add(NamespaceNotServed, key, message);
        } else if serving.len() > 1 {
            let all = serving.into_iter().collect::<Vec<_>>().join(" and ");
            let message = format!("the control planes in {all} both serve it");
            found.add(NamespaceServedTwice, key, message);
        }
    }
}

// === impl Webhook ===

impl Webhook<'_> {
    /// Whether the API server is given none of the roots that the injector's certificate may have.
    fn is_untrusted(&self, facts: &Facts) -> bool {
        let bundle = self.value["clientConfig"]["caBundle"].as_str();
        let bundle = STANDARD.decode(bundle.unwrap_or_default());
        let known = String::from_utf8(bundle.unwrap_or_default()).unwrap_or_default();
        let known = KnownRoots::from_pem(&known);
        let mut roots = facts
            .roots()
            .filter(|it| *it.0.namespace == *self.namespace);
        roots.any(|(_, roots)| known.within(&roots).end().is_none())
    }

    /// Where the operator evicts pods without a sidecar, their replacements get one.
    fn is_optional(&self, facts: &Facts) -> bool {
        let mut services = facts.services();
        let operator =
            services.find(|it| it.name == OPERATOR && *it.key.namespace == *self.namespace);
        let interval = operator.and_then(|it| it.flag("watch-interval"));
        self.value["failurePolicy"] == "Ignore" && matches!(interval, None | Some("0"))
    }

    /// An absent selector takes all; so does one that can't be read, which no API server accepts.
    fn selector(&self) -> Selector {
        let selector = LabelSelector::deserialize(&self.value["namespaceSelector"]).ok();
        let selector = selector.and_then(|selector| selector.try_into().ok());
        selector.unwrap_or_default()
    }
}
