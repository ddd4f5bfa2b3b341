//! Looks up objects and fields in the output of one values file.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::chart::{named, objects, of_kind, parsed, render_file, workloads, workspace};

/// The objects that the chart renders for a file in `charts/tests/accepted`.
pub(super) struct Rendering(Vec<Value>);

// === impl Rendering ===

impl Rendering {
    pub(super) fn of(name: &str) -> Self {
        let values = workspace().join(format!("charts/tests/accepted/{name}.yaml"));
        Self(parsed(&render_file(&values).unwrap()))
    }

    /// Returns the objects that the default output lacks, as sorted `Kind/name`.
    pub(super) fn added(&self) -> Vec<String> {
        difference(&self.0, &objects(&[]))
    }

    /// Returns the objects that only the default output has, as sorted `Kind/name`.
    pub(super) fn removed(&self) -> Vec<String> {
        difference(&objects(&[]), &self.0)
    }

    #[track_caller]
    pub(super) fn object(&self, kind: &str, name: &str) -> &Value {
        let object = named(&self.0, kind, name);
        assert!(object.is_object(), "{kind} {name} is missing");
        object
    }

    pub(super) fn services(&self) -> Vec<&Value> {
        of_kind(&self.0, "Service")
    }

    #[track_caller]
    pub(super) fn workload(&self, name: &str) -> &Value {
        let mut workloads = workloads(&self.0).into_iter();
        let found = workloads.find(|workload| workload["metadata"]["name"] == name);
        found.unwrap_or_else(|| panic!("workload {name} is missing"))
    }

    /// Returns the pod spec of a workload.
    pub(super) fn pod(&self, workload: &str) -> &Value {
        &self.workload(workload)["spec"]["template"]["spec"]
    }

    /// Returns the container that runs the service of a workload.
    pub(super) fn container(&self, workload: &str) -> &Value {
        &self.pod(workload)["containers"][0]
    }

    /// Returns the value of an environment variable of a workload.
    pub(super) fn variable(&self, workload: &str, name: &str) -> &Value {
        &entry(&self.container(workload)["env"], name)["value"]
    }

    /// Asserts that a workload has these flags. A flag and its value may be separated by a space.
    #[track_caller]
    pub(super) fn assert_flags(&self, workload: &str, flags: &[&str]) {
        let args = self.container(workload)["args"].as_array().unwrap();
        let args: Vec<&str> = args.iter().map(|arg| arg.as_str().unwrap()).collect();
        for flag in flags {
            let words: Vec<&str> = flag.split(' ').collect();
            let is_set = args.windows(words.len()).any(|window| window == words);
            assert!(is_set, "{workload} lacks {flag}: {args:?}");
        }
    }

    /// Returns the first webhook of the injector's `MutatingWebhookConfiguration`.
    pub(super) fn injection_webhook(&self) -> &Value {
        &self.object("MutatingWebhookConfiguration", "dapr-sidecar-injector")["webhooks"][0]
    }
}

/// Returns the entry of a list that has this name, or null.
pub(super) fn entry<'a>(list: &'a Value, name: &str) -> &'a Value {
    let mut entries = list.as_array().into_iter().flatten();
    let found = entries.find(|entry| entry["name"] == name);
    found.unwrap_or(&Value::Null)
}

/// Asserts that a list contains an item.
#[track_caller]
pub(super) fn assert_contains(list: &Value, item: &Value) {
    let is_listed = list.as_array().is_some_and(|items| items.contains(item));
    assert!(is_listed, "{item} is missing from {list}");
}

fn difference(objects: &[Value], others: &[Value]) -> Vec<String> {
    (&names(objects) - &names(others)).into_iter().collect()
}

fn names(objects: &[Value]) -> BTreeSet<String> {
    let name = |object: &Value| {
        let kind = object["kind"].as_str().unwrap();
        format!("{kind}/{}", object["metadata"]["name"].as_str().unwrap())
    };
    objects.iter().map(name).collect()
}
