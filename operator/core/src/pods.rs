//! Tracks the pods that use Dapr. The pods decide which Configurations an app may read: an app may
//! read a Configuration only if one of the app's pods references it.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use trilby_model::{
    APP_ID, ENABLED, NamespacedName,
    shared::{BOUND_TO, INSTANCE},
};
use trilby_sidecar::NO_BUILT_IN_STORE;

use crate::status::AppPod;
use crate::tokens::TokenSecret;
use crate::watchdog::may_lack_sidecar;

/// Pod annotation that holds the name of the sidecar's Configuration.
pub const CONFIG: &str = "dapr.io/config";

/// A pod, reduced to the metadata that the operator needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodSummary {
    name: NamespacedName,
    /// The value of the label `dapr.io/app-id`, which the injector sets.
    app_label: Option<Box<str>>,
    /// True if the pod is bound to the shared instance of its app.
    is_bound: bool,
    /// `None` unless the pod's annotations enable Dapr.
    annotations: Option<DaprAnnotations>,
    /// The UID of the pod, if the pod requests a sidecar and no label shows that it has one.
    unverified: Option<Box<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct DaprAnnotations {
    /// The namespace and ID of the app. The ID defaults to the pod name.
    app: NamespacedName,
    configuration: Option<Box<str>>,
    lacks_built_in_store: bool,
    /// Empty unless the pod has a sidecar. The daprd of a shared instance has generated tokens.
    tokens: Box<[TokenSecret]>,
}

/// The pods that use Dapr, indexed by name and by app. Other pods are not stored.
#[derive(Clone, Debug, Default)]
pub struct PodIndex {
    pods: HashMap<NamespacedName, PodSummary>,
    /// The number of pods of each app, by the Configuration that they reference.
    ///
    /// During a rollout to a different Configuration, old and new sidecars coexist. A request does
    /// not identify its pod, so the app may read both Configurations.
    apps: HashMap<NamespacedName, BTreeMap<Option<Box<str>>, usize>>,
    /// The names of the pods that have a token Secret or lack the secret store `kubernetes`, by app.
    with_security_settings: HashMap<NamespacedName, BTreeSet<NamespacedName>>,
}

// === impl PodSummary ===

impl PodSummary {
    /// Reads the metadata of a pod. Returns `None` if the pod has no name or namespace.
    pub fn read(metadata: &ObjectMeta) -> Option<Self> {
        let name = NamespacedName::new(metadata.namespace.as_ref()?, metadata.name.as_ref()?);
        let annotation = |key: &str| {
            let value = metadata.annotations.as_ref()?.get(key)?;
            (!value.is_empty()).then_some(value.as_str())
        };
        let has_label = |key| {
            metadata
                .labels
                .as_ref()
                .is_some_and(|all| all.contains_key(key))
        };
        let is_bound = has_label(BOUND_TO);
        let has_sidecar = !is_bound && !has_label(INSTANCE);
        let is_enabled = annotation(ENABLED).is_some_and(trilby_config::truthy);
        let annotations = is_enabled.then(|| DaprAnnotations {
            app: NamespacedName::new(&name.namespace, annotation(APP_ID).unwrap_or(&name.name)),
            configuration: annotation(CONFIG).and_then(first_field).map(Box::from),
            lacks_built_in_store: annotation(NO_BUILT_IN_STORE).is_some_and(trilby_config::truthy),
            tokens: if has_sidecar {
                TokenSecret::named_by(annotation).into()
            } else {
                Box::default()
            },
        });
        let label = metadata.labels.as_ref().and_then(|all| all.get(APP_ID));
        let uid = || metadata.uid.as_deref().unwrap_or_default().into();
        Some(Self {
            name,
            app_label: label.map(|label| label.as_str().into()),
            is_bound,
            annotations,
            unverified: may_lack_sidecar(metadata).then(uid),
        })
    }

    /// Returns the app that the pod's label names, and the name of the pod.
    pub fn labeled_app(&self) -> Option<AppPod> {
        let app = NamespacedName::new(&self.name.namespace, self.app_label.as_ref()?);
        Some((app, self.name.name.as_str().into()))
    }

    fn uses_dapr(&self) -> bool {
        self.app_label.is_some() || self.annotations.is_some() || self.unverified.is_some()
    }
}

// === impl PodIndex ===

impl FromIterator<PodSummary> for PodIndex {
    fn from_iter<I: IntoIterator<Item = PodSummary>>(pods: I) -> Self {
        let mut index = Self::default();
        for pod in pods {
            index.apply(pod);
        }
        index
    }
}

impl PodIndex {
    /// Adds or replaces a pod.
    pub fn apply(&mut self, pod: PodSummary) {
        self.delete(&pod);
        if let Some(annotations) = pod.annotations.clone() {
            if annotations.lacks_built_in_store || !annotations.tokens.is_empty() {
                let pods = self.with_security_settings.entry(annotations.app.clone());
                pods.or_default().insert(pod.name.clone());
            }
            let counts = self.apps.entry(annotations.app).or_default();
            *counts.entry(annotations.configuration).or_default() += 1;
        }
        if pod.uses_dapr() {
            self.pods.insert(pod.name.clone(), pod);
        }
    }

    /// Removes the pod with the name of `pod`.
    pub fn delete(&mut self, pod: &PodSummary) {
        let stored = self.pods.remove(&pod.name);
        if let Some(stored) = stored.and_then(|stored| stored.annotations)
            && let Some(counts) = self.apps.get_mut(&stored.app)
        {
            counts
                .entry(stored.configuration)
                .and_modify(|count| *count -= 1);
            counts.retain(|_, count| *count > 0);
            if counts.is_empty() {
                self.apps.remove(&stored.app);
            }
            if let Some(pods) = self.with_security_settings.get_mut(&stored.app)
                && pods.remove(&pod.name)
                && pods.is_empty()
            {
                self.with_security_settings.remove(&stored.app);
            }
        }
    }

    /// Returns the IDs of the apps in `namespace` that have a pod which uses a shared instance.
    pub fn bound_apps(&self, namespace: &str) -> BTreeSet<Box<str>> {
        let pods = self.pods.values();
        let bound = pods.filter(|pod| pod.is_bound && *pod.name.namespace == *namespace);
        bound.filter_map(|pod| pod.app_label.clone()).collect()
    }

    /// Returns true if a pod of the app references the Configuration.
    pub fn refers_to(&self, app: &NamespacedName, configuration: &str) -> bool {
        let mut names = self.apps.get(app).into_iter().flat_map(BTreeMap::keys);
        names.any(|name| name.as_deref() == Some(configuration))
    }

    /// Returns the names of the Configurations that the app's pods reference.
    pub fn configurations(&self, app: &NamespacedName) -> impl Iterator<Item = &str> {
        let names = self.apps.get(app).into_iter().flat_map(BTreeMap::keys);
        names.filter_map(Option::as_deref)
    }

    /// Returns true if a pod of the app references another Configuration than this one, or none.
    pub fn refers_to_other(&self, app: &NamespacedName, configuration: &str) -> bool {
        let mut names = self.apps.get(app).into_iter().flat_map(BTreeMap::keys);
        names.any(|name| name.as_deref() != Some(configuration))
    }

    /// Returns true if a pod of the app disables daprd's secret store `kubernetes`.
    pub fn lacks_built_in_store(&self, app: &NamespacedName) -> bool {
        self.security_settings(app)
            .any(|settings| settings.lacks_built_in_store)
    }

    /// Returns the token Secrets of each pod of the app that has a sidecar.
    pub fn token_secrets(&self, app: &NamespacedName) -> impl Iterator<Item = &TokenSecret> {
        self.security_settings(app)
            .flat_map(|settings| &settings.tokens)
    }

    fn security_settings(&self, app: &NamespacedName) -> impl Iterator<Item = &DaprAnnotations> {
        let names = self.with_security_settings.get(app).into_iter().flatten();
        names.filter_map(|name| self.pods.get(name)?.annotations.as_ref())
    }

    /// Returns the number of pods of an app.
    pub fn count(&self, app: &NamespacedName) -> usize {
        self.apps.get(app).map_or(0, |counts| counts.values().sum())
    }

    /// Returns the pods that have the app ID label.
    pub fn labeled(&self) -> impl Iterator<Item = AppPod> {
        self.pods.values().filter_map(PodSummary::labeled_app)
    }

    /// Returns the name and UID of each pod that requests a sidecar and has no label that shows one.
    pub fn unverified(&self) -> impl Iterator<Item = (&NamespacedName, &str)> {
        let pods = self.pods.values();
        pods.filter_map(|pod| Some((&pod.name, pod.unverified.as_deref()?)))
    }
}

/// Returns the Configuration name from the annotation value.
///
/// daprd parses the value as a CSV record, uses only the first field, and fails to start if the
/// record is malformed. Valid names contain no commas or quotes.
pub fn first_field(record: &str) -> Option<&str> {
    let line = record.lines().find(|line| !line.is_empty())?;
    let name = line.split(',').next()?.trim_matches('"');
    (!name.is_empty()).then_some(name)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    fn app() -> NamespacedName {
        NamespacedName::new("shop", "app")
    }

    fn pod(name: &str, annotations: &serde_json::Value) -> PodSummary {
        let metadata = json!({"name": name, "namespace": "shop", "annotations": annotations});
        PodSummary::read(&serde_json::from_value(metadata).unwrap()).unwrap()
    }

    /// Each case lists the pods, the Configurations that `app` may read, and its pod count.
    #[rstest]
    #[case(json!({"app-0": {ENABLED: "true", APP_ID: "app", CONFIG: "c"}}), &["c"], 1)]
    #[case(json!({"app": {ENABLED: "Yes ", CONFIG: "c"}}), &["c"], 1)]
    #[case(json!({"app-0": {ENABLED: "false", APP_ID: "app", CONFIG: "c"}}), &[], 0)]
    #[case(json!({"app-0": {APP_ID: "app", CONFIG: "c"}}), &[], 0)]
    #[case(json!({"app-0": {ENABLED: "true", APP_ID: "other", CONFIG: "c"}}), &[], 0)]
    #[case(json!({
        "app-0": {ENABLED: "true", APP_ID: "app", CONFIG: ""},
        "app-1": {ENABLED: "true", APP_ID: "app", CONFIG: "d"},
    }), &["d"], 2)]
    #[case(json!({
        "app-0": {ENABLED: "true", APP_ID: "app", CONFIG: "c"},
        "app-1": {ENABLED: "true", APP_ID: "app", CONFIG: "d"},
    }), &["c", "d"], 2)]
    #[case::list(json!({"app": {ENABLED: "true", CONFIG: "c,d"}}), &["c"], 1)]
    #[case::quoted(json!({"app": {ENABLED: "true", CONFIG: "\n\"c\",d\n"}}), &["c"], 1)]
    #[case::empty_first(json!({"app": {ENABLED: "true", CONFIG: ",d"}}), &[], 1)]
    #[case(json!({}), &[], 0)]
    fn pod_annotations_determine_configurations(
        #[case] all: serde_json::Value,
        #[case] expected: &[&str],
        #[case] count: usize,
    ) {
        let all = all.as_object().unwrap().iter();
        let index: PodIndex = all
            .map(|(name, annotations)| pod(name, annotations))
            .collect();
        for name in ["c", "d", "c,d"] {
            assert_eq!(index.refers_to(&app(), name), expected.contains(&name));
        }
        assert_eq!(index.count(&app()), count);
    }

    #[rstest]
    #[case::sidecar(APP_ID, 1)]
    #[case::bound(BOUND_TO, 0)]
    #[case::replica(INSTANCE, 0)]
    fn only_sidecars_have_token_secrets(#[case] label: &str, #[case] count: usize) {
        let annotations = json!({ENABLED: "true", "dapr.io/api-token-secret": "token"});
        let metadata = json!({
            "name": "app", "namespace": "shop", "labels": {label: "app"}, "annotations": annotations,
        });
        let pod = PodSummary::read(&serde_json::from_value(metadata).unwrap()).unwrap();
        let mut index = PodIndex::from_iter([pod.clone()]);
        assert_eq!(index.token_secrets(&app()).count(), count);
        assert!(!index.lacks_built_in_store(&app()));
        index.delete(&pod);
        assert!(index.with_security_settings.is_empty());
    }

    #[test]
    fn changed_and_deleted_pods_leave_nothing_behind() {
        let using = |name, config| {
            pod(
                name,
                &json!({ENABLED: "true", APP_ID: "app", CONFIG: config}),
            )
        };
        let mut index = PodIndex::from_iter([using("a", "c"), using("b", "c")]);
        index.apply(using("a", "d"));
        assert!(index.refers_to(&app(), "c") && index.refers_to(&app(), "d"));
        index.apply(pod("b", &json!({})));
        assert!(!index.refers_to(&app(), "c"));
        index.delete(&using("a", "other"));
        assert!(index.pods.is_empty() && index.apps.is_empty());
    }

    #[rstest]
    #[case(json!({"name": "p", "namespace": "shop", "labels": {"b": "c"}}))]
    #[case(json!({"name": "p", "namespace": "shop"}))]
    #[case(json!({"name": "p", "labels": {APP_ID: "a"}}))]
    fn pods_without_app_id_or_namespace_have_no_app(#[case] metadata: serde_json::Value) {
        let pod = PodSummary::read(&serde_json::from_value(metadata).unwrap());
        assert_eq!(pod.and_then(|pod| pod.labeled_app()), None);
    }
}
