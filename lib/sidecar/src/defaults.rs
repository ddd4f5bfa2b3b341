//! Default annotations. If a pod does not set an annotation, the namespace's default applies. If
//! the namespace has none, the cluster's default applies.

use std::collections::BTreeMap;

use trilby_model::{APP_ID, ENABLED};

use crate::pod::Metadata;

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

/// Default values for annotations that a pod does not set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Defaults(BTreeMap<String, String>);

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
    /// Builds defaults from the Dapr and Trilby annotations in `annotations`. Annotations that can
    /// only be set on a pod are rejected, and their keys are returned too.
    pub fn new(annotations: impl IntoIterator<Item = (String, String)>) -> (Self, Vec<String>) {
        let settings = annotations.into_iter().filter(|(key, _)| is_setting(key));
        let (rejected, accepted): (BTreeMap<_, _>, BTreeMap<_, _>) =
            settings.partition(|(key, _)| POD_ONLY.contains(&key.as_str()));
        (Self(accepted), rejected.into_keys().collect())
    }

    /// Returns true if there are no defaults.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the default value of annotation `key`, if there is one.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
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
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn pairs(pairs: &[(&str, &str)]) -> impl Iterator<Item = (String, String)> {
        let pairs = pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        pairs.collect::<Vec<_>>().into_iter()
    }

    #[test]
    fn ignores_foreign_annotations_and_rejects_pod_only_ones() {
        let (defaults, rejected) = Defaults::new(pairs(&[
            ("dapr.io/log-level", "debug"),
            ("dapr.io/enabled", "true"),
            ("dapr.io/metrics-port", "1"),
            ("example.com/x", "y"),
        ]));
        assert_eq!(
            defaults,
            Defaults::new(pairs(&[("dapr.io/log-level", "debug")])).0
        );
        assert_eq!(rejected, ["dapr.io/enabled", "dapr.io/metrics-port"]);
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
        let namespace = Defaults(having(2, "n"));
        let cluster = Defaults(having(3, "c"));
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
