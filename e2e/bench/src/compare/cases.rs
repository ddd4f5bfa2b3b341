//! Parses `cases.yaml`. The file lists the test pods and the intended differences between Trilby's
//! and Dapr's injectors.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use serde::Deserialize;
use serde_json::{Map, Value, json};

/// The contents of `cases.yaml`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Cases {
    /// Kubernetes objects to create before the comparison.
    pub(super) objects: Vec<Value>,
    groups: Vec<Group>,
    pub(super) intended: Vec<Intended>,
}

/// A group of cases that share their settings and differ in at most one annotation.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Group {
    /// The name of the group, which is the prefix of its case names.
    #[serde(default)]
    called: String,
    #[serde(default = "namespace")]
    namespace: String,
    #[serde(default = "user")]
    user: Value,
    #[serde(default)]
    injector: Settings,
    /// Annotations for all pods of the group, without the `dapr.io/` prefix. `null` removes an
    /// annotation.
    #[serde(default)]
    annotations: Map<String, Value>,
    /// A JSON merge patch (RFC 7386) that is applied to the base pod.
    #[serde(default)]
    pod: Value,
    /// The values to test for each annotation. Keys omit the `dapr.io/` prefix. Each value gets its
    /// own pod. If the map is empty, the group has a single pod.
    #[serde(default)]
    each: BTreeMap<String, Vec<String>>,
}

/// Additional arguments and environment variables for both injectors.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Settings {
    pub(super) arguments: Vec<String>,
    pub(super) environment: BTreeMap<String, String>,
}

/// One test case for the injectors. It consists of a pod, the pod's namespace, the requesting user
/// and the injector settings.
#[derive(Clone, Debug)]
pub(super) struct Case {
    pub(super) name: String,
    pub(super) injector: Settings,
    pub(super) namespace: String,
    pub(super) user: Value,
    pub(super) pod: Value,
}

/// An intended difference between the injectors. It must occur in each of the listed cases.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Intended {
    pub(super) name: String,
    pub(super) reason: String,
    pub(super) cases: Vec<String>,
    /// The only field paths at which the pods may differ. A path includes its nested fields.
    at: Vec<String>,
}

fn namespace() -> String {
    "default".into()
}

fn user() -> Value {
    json!({"username": "admin", "groups": ["system:masters"]})
}

// === impl Cases ===

impl Cases {
    pub(super) fn read() -> Result<Self> {
        trilby_config::yaml::from_str(include_str!("cases.yaml"))
            .context("failed to parse cases.yaml")
    }

    pub(super) fn all(&self) -> Vec<Case> {
        self.groups.iter().flat_map(Group::cases).collect()
    }

    /// Returns all Kubernetes objects as one `List` manifest.
    pub(super) fn manifest(&self) -> String {
        json!({"apiVersion": "v1", "kind": "List", "items": self.objects}).to_string()
    }
}

// === impl Group ===

impl Group {
    fn cases(&self) -> Vec<Case> {
        if self.each.is_empty() {
            return vec![self.case(self.called.clone(), None)];
        }
        let pairs = self
            .each
            .iter()
            .flat_map(|(key, values)| values.iter().map(move |value| (key, value)));
        let case = |(key, value): (&String, &String)| {
            let prefix = if self.called.is_empty() {
                String::new()
            } else {
                format!("{}: ", self.called)
            };
            self.case(format!("{prefix}{key}={value:?}"), Some((key, value)))
        };
        pairs.map(case).collect()
    }

    fn case(&self, name: String, value: Option<(&String, &String)>) -> Case {
        let mut annotations = self.annotations.clone();
        annotations.extend(value.map(|(key, value)| (key.clone(), json!(value))));
        let annotations: Map<_, _> = annotations
            .into_iter()
            .map(|(key, value)| (format!("dapr.io/{key}"), value))
            .collect();
        let mut pod = base_pod();
        json_patch::merge(&mut pod, &json!({"metadata": {"annotations": annotations}}));
        if self.pod.is_object() {
            json_patch::merge(&mut pod, &self.pod);
        }
        Case {
            name,
            injector: self.injector.clone(),
            namespace: self.namespace.clone(),
            user: self.user.clone(),
            pod,
        }
    }
}

fn base_pod() -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": "p1", "labels": {"app": "a"},
            "annotations": {"dapr.io/enabled": "true", "dapr.io/app-id": "app1"},
        },
        "spec": {"containers": [{"name": "main", "image": "example.com/app:1"}]},
    })
}

// === impl Case ===

impl Case {
    /// Returns true if the pod requests pluggable components, for which it needs a controller.
    pub(super) fn requests_components(&self) -> bool {
        self.pod["metadata"]["annotations"]["dapr.io/inject-pluggable-components"] == "true"
    }
}

// === impl Intended ===

impl Intended {
    /// Returns true if this intended difference applies to the test case `case` and the field path
    /// `at`.
    pub(super) fn covers(&self, case: &str, at: &str) -> bool {
        let is_under = |path: &String| {
            at.strip_prefix(path.as_str())
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        self.cases.iter().any(|name| name == case) && self.at.iter().any(is_under)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// All pod annotations that Dapr's injector reads.
    const ANNOTATIONS: &str = "enabled app-id app-port app-protocol app-ssl app-channel-address \
        app-max-concurrency config log-level log-as-json enable-api-logging enable-profiling \
        enable-metrics metrics-port enable-debug debug-port grpc-port internal-grpc-port \
        sidecar-listen-addresses env env-from-secret api-token-secret app-token-secret \
        sidecar-image sidecar-cpu-request sidecar-cpu-limit sidecar-memory-request \
        sidecar-memory-limit sidecar-liveness-probe-delay-seconds \
        sidecar-liveness-probe-timeout-seconds sidecar-liveness-probe-period-seconds \
        sidecar-liveness-probe-threshold sidecar-readiness-probe-delay-seconds \
        sidecar-readiness-probe-timeout-seconds sidecar-readiness-probe-period-seconds \
        sidecar-readiness-probe-threshold sidecar-seccomp-profile-type http-max-request-size \
        max-body-size http-read-buffer-size read-buffer-size graceful-shutdown-seconds \
        block-shutdown-duration disable-builtin-k8s-secret-store enable-app-health-check \
        app-health-check-path app-health-probe-interval app-health-probe-timeout \
        app-health-threshold app-binding-options-timeout unix-domain-socket-path volume-mounts \
        volume-mounts-rw placement-host-address actors-disseminate-timeout \
        scheduler-host-address disable-init-endpoints sentry-request-jwt-audiences \
        inject-pluggable-components pluggable-components pluggable-components-sockets-folder \
        enable-native-sidecar component-container sidecar-svc-annotations";

    #[test]
    fn every_annotation_is_tested_with_at_least_two_values() {
        let cases = Cases::read().unwrap().all();
        for annotation in ANNOTATIONS.split_whitespace() {
            let key = format!("dapr.io/{annotation}");
            let values: BTreeSet<_> = cases
                .iter()
                .filter_map(|case| case.pod["metadata"]["annotations"][&key].as_str())
                .collect();
            assert!(values.len() > 1, "{annotation} has {values:?}");
        }
    }

    #[test]
    fn case_names_are_unique_and_intended_differences_refer_to_existing_cases() {
        let cases = Cases::read().unwrap();
        let all = cases.all();
        let names: BTreeSet<&str> = all.iter().map(|case| case.name.as_str()).collect();
        assert_eq!(names.len(), all.len());
        for case in cases.intended.iter().flat_map(|intended| &intended.cases) {
            assert!(names.contains(case.as_str()), "case {case} does not exist");
        }
    }

    #[test]
    fn path_covers_its_nested_fields() {
        let intended = Intended {
            name: "n".into(),
            reason: "r".into(),
            cases: vec!["c".into()],
            at: vec!["spec.a".into()],
        };
        assert!(intended.covers("c", "spec.a") && intended.covers("c", "spec.a.b"));
        assert!(!intended.covers("c", "spec.ab") && !intended.covers("d", "spec.a"));
    }
}
