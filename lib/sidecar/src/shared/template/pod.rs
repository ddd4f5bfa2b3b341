//! Assembles the daprd and proxy containers into the pod template of a shared instance.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::core::v1::{
        LocalObjectReference, PodSecurityContext, PodSpec, PodTemplateSpec, SeccompProfile,
        TopologySpreadConstraint, Volume,
    },
    apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta},
};
use trilby_model::{
    APP_ID, ENABLED,
    rollout::CHOSEN_IMAGE,
    shared::{ACCEPTED, INSTANCE, RELAY_KEYS, TOKEN},
};

use super::{Instance, daprd::Daprd, proxy, stop};
use crate::{
    InjectionInputs, SidecarConfig, keepalive,
    options::{CONFIGURATION, NO_BUILT_IN_STORE},
    patch::METRICS_ENABLED,
    volumes::{self, secret},
};

// === impl Instance ===

impl Instance {
    pub(super) fn pods(
        &self,
        daprd: &Daprd<'_>,
        config: &SidecarConfig,
        inputs: &InjectionInputs,
    ) -> PodTemplateSpec {
        let metadata = ObjectMeta {
            labels: Some(self.labels(daprd)),
            annotations: Some(self.pod_annotations(daprd)),
            ..ObjectMeta::default()
        };
        PodTemplateSpec {
            metadata: Some(metadata),
            spec: Some(self.spec(daprd, config, inputs)),
        }
    }

    fn spec(&self, daprd: &Daprd<'_>, config: &SidecarConfig, inputs: &InjectionInputs) -> PodSpec {
        let account = self.service_account.clone();
        PodSpec {
            init_containers: Some(vec![proxy::container(daprd, config)]),
            containers: vec![daprd.container(config, inputs)],
            volumes: Some(volumes(daprd, config, inputs)),
            service_account_name: Some(account.unwrap_or_else(|| self.names.instance())),
            automount_service_account_token: Some(true),
            enable_service_links: Some(false),
            termination_grace_period_seconds: Some(stop::seconds(&daprd.options.shutdown)),
            security_context: Some(security(daprd.options.services.tcp_keepalive)),
            image_pull_secrets: self.pull_secrets(),
            priority_class_name: self.priority_class.clone(),
            node_selector: Some(self.nodes()),
            tolerations: (!self.tolerations.is_empty()).then(|| self.tolerations.clone()),
            affinity: self.affinity.clone(),
            topology_spread_constraints: Some(self.spread()),
            ..PodSpec::default()
        }
    }

    fn labels(&self, daprd: &Daprd<'_>) -> BTreeMap<String, String> {
        let metrics = daprd.options.listen.metrics.to_string();
        let labels = [
            (INSTANCE, self.app_id()),
            (APP_ID, self.app_id()),
            (METRICS_ENABLED, &metrics),
        ];
        let mut all = self.pod_labels.clone();
        all.extend(owned(labels));
        all
    }

    /// Returns the annotations of the instance's pods. The daprd settings are included, because
    /// sentry, the operator and Dapr's tools read these settings from the pod.
    fn pod_annotations(&self, daprd: &Daprd<'_>) -> BTreeMap<String, String> {
        let mut annotations = self.pod_annotations.clone();
        let settings = self
            .annotations
            .iter()
            .filter(|(key, _)| key.starts_with("dapr.io/"));
        annotations.extend(settings.map(|(key, value)| (key.clone(), value.clone())));
        annotations.extend(owned([
            (ENABLED, "true"),
            (APP_ID, self.app_id()),
            (CHOSEN_IMAGE, &daprd.options.container.image),
        ]));
        let configuration = &daprd.options.services.configuration;
        if !configuration.is_empty() {
            annotations.insert(CONFIGURATION.into(), configuration.clone());
        }
        if daprd.options.services.no_secret_store {
            annotations.insert(NO_BUILT_IN_STORE.into(), "true".into());
        }
        annotations
    }

    fn pull_secrets(&self) -> Option<Vec<LocalObjectReference>> {
        let secrets = self.pull_secrets.iter().cloned();
        let secrets: Vec<_> = secrets.map(|name| LocalObjectReference { name }).collect();
        (!secrets.is_empty()).then_some(secrets)
    }

    fn nodes(&self) -> BTreeMap<String, String> {
        let mut nodes = self.node_selector.clone();
        nodes.insert("kubernetes.io/os".into(), "linux".into());
        nodes
    }

    fn spread(&self) -> Vec<TopologySpreadConstraint> {
        let evenly = || {
            let selector = LabelSelector {
                match_labels: Some(owned([(INSTANCE, self.app_id())])),
                ..LabelSelector::default()
            };
            vec![TopologySpreadConstraint {
                max_skew: 1,
                topology_key: "kubernetes.io/hostname".into(),
                when_unsatisfiable: "ScheduleAnyway".into(),
                label_selector: Some(selector),
                // `matchLabelKeys` is not set, because the API server rejects a restored pod that has it.
                ..TopologySpreadConstraint::default()
            }]
        };
        let chosen = self.topology_spread_constraints.clone();
        chosen.unwrap_or_else(evenly)
    }
}

fn owned<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
    let pairs = pairs.into_iter();
    pairs
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}

fn volumes(daprd: &Daprd<'_>, config: &SidecarConfig, inputs: &InjectionInputs) -> Vec<Volume> {
    let identity = inputs
        .identity_token
        .then(|| volumes::token(config.sentry_id()));
    let tokens = secret(
        proxy::TOKENS,
        &daprd.instance.names.token_secret(),
        &[ACCEPTED, RELAY_KEYS],
    );
    let container = &daprd.options.container;
    let user_token = &container.api_token_secret;
    let user_token =
        (!user_token.is_empty()).then(|| secret(proxy::USER_TOKEN, user_token, &[TOKEN]));
    let tls = &container.api_tls_secret;
    let keys = [proxy::TLS_CERT, proxy::TLS_KEY];
    let tls = (!tls.is_empty()).then(|| secret(proxy::CERTIFICATE, tls, &keys));
    let proxy_volumes = [tokens].into_iter().chain(user_token).chain(tls);
    let of_app = daprd.instance.app_volumes(daprd.options);
    identity
        .into_iter()
        .chain(proxy_volumes)
        .chain(of_app)
        .collect()
}

fn security(tcp_keepalive: bool) -> PodSecurityContext {
    PodSecurityContext {
        sysctls: tcp_keepalive.then(|| keepalive::sysctls().collect()),
        run_as_non_root: Some(true),
        seccomp_profile: Some(SeccompProfile {
            type_: "RuntimeDefault".into(),
            localhost_profile: None,
        }),
        ..PodSecurityContext::default()
    }
}
