//! Tracks which Configurations an app may read. An app may read a Configuration only if one of the
//! app's pods references it.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use trilby_model::{APP_ID, ENABLED};

/// Pod annotation that holds the name of the sidecar's Configuration.
pub const CONFIG: &str = "dapr.io/config";

/// The Configurations that the pods of a namespace reference, by app ID.
///
/// Usually all pods of an app reference the same Configuration. During a rollout to a different
/// Configuration, old and new sidecars coexist. A request does not identify its pod, so the app may
/// read both Configurations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigurationRefs(HashMap<Box<str>, App>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct App {
    pods: usize,
    configurations: BTreeSet<Box<str>>,
}

// === impl ConfigurationRefs ===

impl ConfigurationRefs {
    /// Records a pod. Pods that do not enable Dapr are ignored. The app ID defaults to the pod name
    /// if the annotation is not set.
    pub fn add_pod(&mut self, name: &str, annotations: &BTreeMap<String, String>) {
        let annotation = |key: &str| {
            let value = annotations.get(key).map(String::as_str);
            value.filter(|value| !value.is_empty())
        };
        if !annotation(ENABLED).is_some_and(trilby_config::truthy) {
            return;
        }
        let app_id = annotation(APP_ID).unwrap_or(name);
        let app = self.0.entry(app_id.into()).or_default();
        app.pods += 1;
        let configuration = annotation(CONFIG).and_then(first_field);
        app.configurations.extend(configuration.map(Box::from));
    }

    /// Returns true if a pod of the app references the Configuration.
    pub fn contains(&self, app_id: &str, configuration: &str) -> bool {
        let app = self.0.get(app_id);
        app.is_some_and(|app| app.configurations.contains(configuration))
    }

    /// Returns the number of pods of an app.
    pub fn pods(&self, app_id: &str) -> usize {
        self.0.get(app_id).map_or(0, |app| app.pods)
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
        let all: BTreeMap<String, BTreeMap<String, String>> = serde_json::from_value(all).unwrap();
        let mut refs = ConfigurationRefs::default();
        for (name, annotations) in &all {
            refs.add_pod(name, annotations);
        }
        for name in ["c", "d", "c,d"] {
            assert_eq!(refs.contains("app", name), expected.contains(&name));
        }
        assert_eq!(refs.pods("app"), count);
    }
}
