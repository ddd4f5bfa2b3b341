//! Default annotations. If a pod does not set an annotation, the namespace's default applies. If
//! the namespace has none, the cluster's default applies.

use std::collections::BTreeMap;

use trilby_model::{APP_ID, ENABLED, pod::SIDECAR_IMAGE, shared::API_TLS_SECRET};

use crate::{Warning, pod::Metadata};

/// Prefixes of Dapr's and Trilby's annotations.
const PREFIXES: [&str; 2] = ["dapr.io/", "trilby.dev/"];
/// Annotations that cannot have a namespace or cluster default. The API server's match conditions,
/// the operator and the CLI would not see such a default. They read these annotations directly from
/// the pod or pod template.
const POD_ONLY: [&str; 7] = [
    ENABLED,
    APP_ID,
    "dapr.io/enable-metrics",
    "dapr.io/metrics-port",
    "dapr.io/grpc-port",
    "dapr.io/internal-grpc-port",
    "dapr.io/sidecar-svc-annotations",
];
/// Annotations whose value is arbitrary text, which a namespace cannot set. The webhook cannot
/// authenticate its caller, so any client could read a namespace's defaults from a patch.
const FREE_FORM: [&str; 21] = [
    API_TLS_SECRET,
    SIDECAR_IMAGE,
    "dapr.io/api-token-secret",
    "dapr.io/app-channel-address",
    "dapr.io/app-health-check-path",
    "dapr.io/app-token-secret",
    "dapr.io/config",
    "dapr.io/disable-init-endpoints",
    "dapr.io/env",
    "dapr.io/env-from-secret",
    "dapr.io/placement-host-address",
    "dapr.io/pluggable-components",
    "dapr.io/pluggable-components-sockets-folder",
    "dapr.io/scheduler-host-address",
    "dapr.io/sentry-request-jwt-audiences",
    "dapr.io/sidecar-listen-addresses",
    "dapr.io/sidecar-seccomp-profile-type",
    "dapr.io/unix-domain-socket-path",
    "dapr.io/volume-mounts",
    "dapr.io/volume-mounts-rw",
    "trilby.dev/start-sidecar-before",
];
/// The [`FREE_FORM`] annotations without which a sidecar is less protected.
const SECURITY: [&str; 6] = [
    API_TLS_SECRET,
    "dapr.io/api-token-secret",
    "dapr.io/app-token-secret",
    "dapr.io/config",
    "dapr.io/sidecar-listen-addresses",
    "dapr.io/sidecar-seccomp-profile-type",
];

/// Default values for annotations that a pod does not set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Defaults {
    values: BTreeMap<String, String>,
    /// The free-form annotations that a namespace has set in vain.
    ignored: Vec<&'static str>,
}

/// The origin of a setting's value. The variants are listed in order of precedence. The first place
/// that sets the annotation wins, even if the value is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingOrigin {
    /// An annotation on the pod.
    Pod,
    /// An annotation on the pod's namespace.
    Namespace,
    /// The injector's cluster-wide configuration.
    Cluster,
    /// The built-in default, used when the setting is not configured anywhere.
    BuiltIn,
}

/// The places in which an annotation is looked up, in order of precedence.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SettingSources<'a> {
    pub(crate) pod: &'a Metadata,
    pub(crate) namespace: &'a Defaults,
    pub(crate) cluster: &'a Defaults,
}

/// Returns true if the annotation has the prefix `dapr.io/` or `trilby.dev/`.
pub fn is_setting(annotation: &str) -> bool {
    PREFIXES.iter().any(|prefix| annotation.starts_with(prefix))
}

// === impl Defaults ===

impl Defaults {
    /// Builds the cluster's defaults from the Dapr and Trilby annotations in `annotations`.
    /// Annotations that can only be set on a pod are rejected, and their keys are returned too.
    pub fn of_cluster(
        annotations: impl IntoIterator<Item = (String, String)>,
    ) -> (Self, Vec<String>) {
        Self::without(&POD_ONLY, annotations)
    }

    /// Like [`Self::of_cluster`], but also rejects the annotations whose value is arbitrary text.
    pub fn of_namespace(
        annotations: impl IntoIterator<Item = (String, String)>,
    ) -> (Self, Vec<String>) {
        let keys = [&POD_ONLY[..], &FREE_FORM].concat();
        let (mut defaults, rejected) = Self::without(&keys, annotations);
        let is_set = |key: &&str| rejected.iter().any(|rejected| rejected == key);
        defaults.ignored = FREE_FORM.into_iter().filter(is_set).collect();
        (defaults, rejected)
    }

    fn without(
        keys: &[&str],
        annotations: impl IntoIterator<Item = (String, String)>,
    ) -> (Self, Vec<String>) {
        let settings = annotations.into_iter().filter(|(key, _)| is_setting(key));
        let (rejected, values): (BTreeMap<_, _>, BTreeMap<_, _>) =
            settings.partition(|(key, _)| keys.contains(&key.as_str()));
        let defaults = Self {
            values,
            ignored: Vec::new(),
        };
        (defaults, rejected.into_keys().collect())
    }

    /// Returns these defaults, and `fallbacks` for the annotations that they lack.
    pub(crate) fn or(&self, fallbacks: &[(&str, &str)]) -> Self {
        let mut defaults = self.clone();
        for (key, value) in fallbacks {
            let entry = defaults.values.entry((*key).to_owned());
            entry.or_insert_with(|| (*value).to_owned());
        }
        defaults
    }

    /// Returns the keys and values of all defaults.
    pub fn into_annotations(self) -> BTreeMap<String, String> {
        self.values
    }

    /// Returns true if there are no defaults, and no ignored ones to warn about.
    pub fn is_empty(&self) -> bool {
        self.values.is_empty() && self.ignored.is_empty()
    }

    /// Returns the security settings that this namespace names in vain, and that a pod lacks. `is_on_pod`
    /// returns true for the pod's own annotations.
    pub fn missing_security_settings(&self, is_on_pod: impl Fn(&str) -> bool) -> Vec<&'static str> {
        let mut missing = self.ignored.clone();
        missing.retain(|key| SECURITY.contains(key) && !is_on_pod(key));
        missing
    }

    /// Returns the default value of annotation `key`, if there is one.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(String::as_str)
    }
}

// === impl SettingOrigin ===

impl SettingOrigin {
    /// Returns the name of the origin for display to users.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Pod => "pod",
            Self::Namespace => "namespace",
            Self::Cluster => "cluster",
            Self::BuiltIn => "built-in",
        }
    }
}

// === impl SettingSources ===

impl<'a> SettingSources<'a> {
    pub(crate) fn find(&self, key: &str) -> Option<(&'a str, SettingOrigin)> {
        let pod = self.pod.annotations.get(key).map(String::as_str);
        let places = [
            (pod, SettingOrigin::Pod),
            (self.namespace.get(key), SettingOrigin::Namespace),
            (self.cluster.get(key), SettingOrigin::Cluster),
        ];
        places
            .into_iter()
            .find_map(|(value, source)| Some((value?, source)))
    }

    /// Returns a warning for each ignored annotation of the namespace that the pod lacks.
    pub(crate) fn ignored_defaults(&self) -> impl Iterator<Item = Warning> {
        let ignored = self.namespace.ignored.iter();
        let lacking = ignored.filter(|key| !self.pod.annotations.contains_key(**key));
        lacking.map(|key| {
            Warning::new(format!(
                "{key} on the namespace: a namespace cannot set this annotation, so the pod runs \
                 without its value; set it on the pod template"
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{options::Options, testing::config};

    fn pairs(pairs: &[(&str, &str)]) -> impl Iterator<Item = (String, String)> {
        let pairs = pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        pairs.collect::<Vec<_>>().into_iter()
    }

    #[test]
    fn ignores_foreign_annotations_and_rejects_pod_only_ones() {
        let (defaults, rejected) = Defaults::of_cluster(pairs(&[
            ("dapr.io/log-level", "debug"),
            ("dapr.io/enabled", "true"),
            ("dapr.io/metrics-port", "1"),
            ("example.com/x", "y"),
        ]));
        assert_eq!(
            defaults,
            Defaults::of_cluster(pairs(&[("dapr.io/log-level", "debug")])).0
        );
        assert_eq!(rejected, ["dapr.io/enabled", "dapr.io/metrics-port"]);
    }

    /// Checks every annotation that the injector reads, so that a new one cannot be forgotten.
    #[test]
    fn options_and_warnings_reveal_no_text_from_a_namespace() {
        let config = config();
        for key in Options::keys(&config) {
            let health = ("dapr.io/enable-app-health-check", "true");
            let (namespace, _) = Defaults::of_namespace(pairs(&[health, (&key, "a=private:b")]));
            let sources = SettingSources {
                pod: &Metadata::default(),
                namespace: &namespace,
                cluster: &Defaults::default(),
            };
            let read = format!("{:?}", Options::read(sources, &config));
            assert!(!read.contains("private"), "{key}: {read}");
        }
    }

    #[test]
    fn warns_if_a_pod_lacks_the_image_that_its_namespace_names() {
        let image = [(SIDECAR_IMAGE, "daprd:1")];
        let (namespace, _) = Defaults::of_namespace(pairs(&image));
        assert!(!namespace.is_empty(), "the injector must keep it");
        let warnings = |annotations: &[(&str, &str)]| {
            let pod = Metadata {
                annotations: pairs(annotations).collect(),
                ..Metadata::default()
            };
            let sources = SettingSources {
                pod: &pod,
                namespace: &namespace,
                cluster: &Defaults::default(),
            };
            Options::read(sources, &config()).1
        };
        let warning = warnings(&[]).remove(0).to_string();
        assert!(warning.starts_with("dapr.io/sidecar-image on the namespace"));
        assert!(warnings(&image).is_empty());
    }

    #[test]
    fn pod_overrides_namespace_and_namespace_overrides_cluster() {
        let keys = ["dapr.io/a", "dapr.io/b", "dapr.io/c", "dapr.io/d"];
        let having = |number: usize, value: &str| {
            let keys = keys[..number]
                .iter()
                .map(|key| ((*key).to_owned(), value.to_owned()));
            keys.collect::<BTreeMap<_, _>>()
        };
        let pod = Metadata {
            annotations: having(1, ""),
            ..Metadata::default()
        };
        let namespace = Defaults::of_namespace(having(2, "n")).0;
        let cluster = Defaults::of_cluster(having(3, "c")).0;
        let sources = SettingSources {
            pod: &pod,
            namespace: &namespace,
            cluster: &cluster,
        };
        let found = keys.map(|key| sources.find(key));
        assert_eq!(
            found,
            [
                Some(("", SettingOrigin::Pod)),
                Some(("n", SettingOrigin::Namespace)),
                Some(("c", SettingOrigin::Cluster)),
                None
            ]
        );
    }

    /// Checks that the chart's schema and the injector reject the same default annotations. If the
    /// chart accepted such a default, the injector would fail to start.
    #[test]
    fn chart_schema_rejects_the_same_defaults() {
        let schema = include_str!("../../../charts/dapr/values.schema.json");
        let schema: serde_json::Value = serde_json::from_str(schema).unwrap();
        let injector = &schema["properties"]["dapr_sidecar_injector"]["properties"];
        let named = injector["sidecarDefaults"]["properties"]
            .as_object()
            .unwrap();
        let rejected = named
            .iter()
            .filter(|(_, rule)| rule["$ref"] == "#/definitions/podOnlyAnnotation");
        let rejected: BTreeSet<_> = rejected.map(|(name, _)| name.as_str()).collect();
        assert_eq!(rejected, POD_ONLY.into());
    }
}
