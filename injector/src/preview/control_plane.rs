//! Simulates the injector of one control plane.

use std::{collections::BTreeMap, env, fs};

use k8s_openapi::{
    api::admissionregistration::v1::MutatingWebhook,
    apimachinery::pkg::apis::meta::v1::LabelSelector,
};
use kube::core::{Selector, SelectorExt};
use serde_json::{Value, value::to_raw_value};
use trilby_config::truthy;
use trilby_sidecar::{
    Candidate, Component, Destination, InjectionInputs, InjectionPlan, Warning, shared::Binding,
};

use super::{
    cluster::{Namespace, SCHEDULER},
    error::PreviewError,
    outcome::{Outcome, subject},
};
use crate::{Kubernetes, Settings};

/// Default namespace of the control plane.
const NAMESPACE: &str = "dapr-system";

/// A control plane to simulate. It is either found in the cluster or modeled on the Helm chart's
/// default values.
pub(super) struct ControlPlane {
    namespaces: Selector,
    objects: Selector,
    settings: Settings,
    inputs: InjectionInputs,
    kubernetes: Option<Kubernetes>,
}

// === impl ControlPlane ===

impl ControlPlane {
    /// Returns all control planes in the cluster, or a default one if there are none.
    pub(super) async fn all(
        kubernetes: Option<&Kubernetes>,
        scheduler: bool,
    ) -> Result<Vec<Self>, PreviewError> {
        let mut webhooks = match kubernetes {
            Some(kubernetes) => kubernetes.webhooks().await?,
            None => Vec::new(),
        };
        if webhooks.is_empty() {
            webhooks.push(MutatingWebhook::default());
        }
        let mut all = Vec::new();
        for webhook in webhooks {
            all.push(Self::from_webhook(webhook, kubernetes, scheduler).await?);
        }
        Ok(all)
    }

    async fn from_webhook(
        webhook: MutatingWebhook,
        kubernetes: Option<&Kubernetes>,
        scheduler: bool,
    ) -> Result<Self, PreviewError> {
        let service = webhook.client_config.service;
        let namespace = service.map_or_else(|| NAMESPACE.into(), |service| service.namespace);
        let deployed = deployed(kubernetes, &namespace).await;
        let lookup = |name: &str| {
            let value = env::var(name).ok().or_else(|| deployed.get(name).cloned());
            value.or_else(|| chart_default(name).map(str::to_owned))
        };
        let scheduler = scheduler && deployed.get(SCHEDULER).is_none_or(|on| truthy(on));
        let mut settings = Settings::read(&lookup, "", scheduler)?;
        if let Some(kubernetes) = kubernetes {
            settings = settings.fit_to(kubernetes.version().await);
        }
        Ok(Self {
            namespaces: selector(webhook.namespace_selector),
            objects: selector(webhook.object_selector),
            inputs: inputs(kubernetes, &settings).await,
            settings,
            kubernetes: kubernetes.cloned(),
        })
    }

    /// Returns true if the API server would send `pod` to this control plane's injector.
    pub(super) fn serves(&self, namespace: &Namespace, pod: &Value) -> bool {
        let labels = pod["metadata"]["labels"].clone();
        let labels: BTreeMap<String, String> = serde_json::from_value(labels).unwrap_or_default();
        self.namespaces.matches(&namespace.labels) && self.objects.matches(&labels)
    }

    pub(super) async fn outcome(
        &self,
        object: &Value,
        pod: Value,
        namespace: &Namespace,
    ) -> Result<Outcome, PreviewError> {
        let name = pod["metadata"]["namespace"].as_str().unwrap_or_default();
        let subject = subject(object, name);
        let admission = trilby_sidecar::preview(&pod, &self.settings.config, &namespace.defaults)?;
        let destination = Destination {
            namespace: name,
            config: &self.settings.config,
            trust_anchors: &self.inputs.trust_anchors,
        };
        let admission = admission.refresh(Some(&to_raw_value(&pod)?), destination);
        match admission.plan {
            InjectionPlan::Skip(skip, warnings) => {
                let headline = format!("{subject}: no sidecar: {skip}");
                Ok(Outcome::unchanged(pod, headline, warnings))
            }
            InjectionPlan::Deny(denial) => Ok(Outcome::rejected(
                pod,
                format!("{subject}: rejected: {denial}"),
            )),
            InjectionPlan::Inject(candidate) => {
                let headline = format!("{subject}: sidecar with app ID {}", admission.app_id);
                self.injected(*candidate, namespace, pod, headline).await
            }
            InjectionPlan::Amend(injection) => {
                let headline = format!("{subject}: the pod already has a sidecar");
                Outcome::patched(pod, headline, Vec::new(), injection)
            }
            InjectionPlan::Bind(binding) => self.bound(*binding, namespace, pod, &subject),
        }
    }

    async fn injected(
        &self,
        candidate: Candidate,
        namespace: &Namespace,
        pod: Value,
        headline: String,
    ) -> Result<Outcome, PreviewError> {
        let config = &self.settings.config;
        let settings = candidate.settings(config, &namespace.defaults);
        let (components, unknown) = self.components(&candidate).await;
        let mut injection = candidate.inject(config, &self.inputs, &components)?;
        injection.warnings.extend(unknown);
        Outcome::patched(pod, headline, settings, injection)
    }

    fn bound(
        &self,
        binding: Binding,
        namespace: &Namespace,
        pod: Value,
        subject: &str,
    ) -> Result<Outcome, PreviewError> {
        let config = &self.settings.config;
        let headline = format!(
            "{subject}: bound to the shared instance {} ({}) of app ID {}",
            binding.names().instance(),
            binding.mode(),
            binding.names().app_id()
        );
        let settings = binding.settings(config, &namespace.defaults);
        Outcome::patched(pod, headline, settings, binding.bind(config)?)
    }

    async fn components(&self, candidate: &Candidate) -> (Vec<Component>, Option<Warning>) {
        if !candidate.wants_components() {
            return (Vec::new(), None);
        }
        let listed = match &self.kubernetes {
            Some(kubernetes) => kubernetes.components(candidate.namespace()).await.ok(),
            None => None,
        };
        let unknown = || {
            Warning::new(
                "pluggable components are not shown because the namespace's Components could not be \
             listed",
            )
        };
        let warning = listed.is_none().then(unknown);
        (listed.unwrap_or_default(), warning)
    }
}

/// Converts a Kubernetes label selector to a `Selector`. A missing or invalid selector matches
/// everything. Invalid selectors do not occur in practice, because the API server rejects them.
fn selector(selector: Option<LabelSelector>) -> Selector {
    let selector = selector.and_then(|selector| selector.try_into().ok());
    selector.unwrap_or_default()
}

/// Returns the environment variables of the deployed injector. Returns an empty map if there is no
/// cluster. Also returns an empty map if the preview runs inside the injector's container and
/// therefore already has these variables.
async fn deployed(kubernetes: Option<&Kubernetes>, namespace: &str) -> BTreeMap<String, String> {
    match kubernetes {
        Some(kubernetes) if env::var_os("SIDECAR_IMAGE").is_none() => {
            kubernetes.injector(namespace).await.unwrap_or_default()
        }
        _ => BTreeMap::new(),
    }
}

/// Returns the Helm chart's default value of the environment variable `name`.
fn chart_default(name: &str) -> Option<&'static str> {
    match name {
        "NAMESPACE" => Some(NAMESPACE),
        "SIDECAR_IMAGE" => Some("ghcr.io/dapr/daprd:1.18.11"),
        "SIDECAR_IMAGE_PULL_POLICY" => Some("IfNotPresent"),
        _ => None,
    }
}

async fn inputs(kubernetes: Option<&Kubernetes>, settings: &Settings) -> InjectionInputs {
    let trust_anchors = fs::read_to_string(&settings.trust_anchors);
    let mtls = match kubernetes {
        Some(kubernetes) => kubernetes.mtls(&settings.config.namespace).await.ok(),
        None => None,
    };
    InjectionInputs {
        trust_anchors: trust_anchors.unwrap_or_else(|_| "(the cluster's trust anchors)".into()),
        mtls: mtls.unwrap_or(true),
        identity_token: true,
    }
}
