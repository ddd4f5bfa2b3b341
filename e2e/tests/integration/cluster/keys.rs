//! Tests API keys inside the cluster, and `trilby connect` with a kubeconfig. The tests with a
//! Gateway are in `ecosystem::gateway`.

mod attacks;
mod connect;
mod lifecycle;
pub(crate) mod request;
mod restore;
mod restrictions;

use std::{collections::BTreeMap, path::PathBuf, sync::LazyLock};

use serde_json::{Value, json};
use trilby_e2e::{Apps, hosted::Cli};
use trilby_test_process::programs_folder;

use crate::cluster::stage::without_apps;

pub(crate) static PROGRAMS: LazyLock<PathBuf> = LazyLock::new(programs_folder);

pub(crate) fn cli<'a>(apps: &Apps<'a>) -> Cli<'a> {
    Cli {
        programs: &PROGRAMS,
        kube: apps.kube,
    }
}

/// Creates a key, and returns its variables.
pub(crate) fn create_key(apps: &Apps<'_>, name: &str, line: &str) -> BTreeMap<String, String> {
    let text = cli(apps).create_key(name, line).unwrap();
    let pairs = text.lines().filter_map(|line| line.split_once('='));
    pairs
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

pub(crate) fn manifest(name: &str, spec: &Value) -> String {
    let metadata = json!({"name": name});
    json!({"apiVersion": "trilby.dev/v1alpha1", "kind": "ApiKey", "metadata": metadata, "spec": spec}).to_string()
}

#[test]
#[ignore = "needs the local cluster"]
fn invalid_keys_are_refused_with_a_remedy() {
    without_apps(|_, apps| {
        let example = "such as 720h";
        for (mut spec, expected) in [
            (json!({"expiresAfter": "0s"}), example),
            (json!({"expiresAfter": "-1h"}), example),
            (json!({"expiresAfter": "1 year"}), example),
            (
                json!({"limits": {"requestsPerSecond": 0}}),
                "0 would refuse every call: delete the key",
            ),
            (json!({"allow": ["urls"]}), r#"supported values: "Urls""#),
            (
                json!({"targets": {"apps": [{"id": "*"}]}}),
                "wildcards are not supported",
            ),
            (
                json!({"targets": {"apps": [{"id": "a", "pathPrefixes": ["/a/*"]}]}}),
                "must start with /",
            ),
        ] {
            spec["appId"] = "orders".into();
            let error = apps
                .kube
                .apply(&manifest("key", &spec))
                .unwrap_err()
                .to_string();
            assert!(error.contains(expected), "{spec}: {error}");
        }
    });
}
