//! Switches a running cluster from Dapr's control plane to Trilby and back while apps make calls.

mod dapr_1_19;
mod edits;
mod jobs;
pub(crate) mod releases;
mod shop;
pub(crate) mod traffic;

use rstest::rstest;
use serde_json::Value;
use trilby_e2e::{Apps, pod};

use crate::cluster::{late, stage::with_exclusive_cluster};
use releases::{Implementation, Releases};
use traffic::during;

#[rstest]
#[ignore = "needs the local cluster"]
fn switches_to_trilby_and_back_without_failed_calls(#[values(false, true)] ha: bool) {
    with_exclusive_cluster(|install, apps| {
        let releases = Releases::prepare(install, ha);
        releases.reinstall_with_dapr(apps);
        let mut names = vec!["front".to_owned(), "back".to_owned()];
        for name in &names {
            late::wait_until_reachable(apps, &names, name);
        }
        let before = Sidecars::of(apps);
        let root = releases.root();
        for (round, implementation) in [
            ("ours", Implementation::Trilby),
            ("original", Implementation::Dapr),
            ("again", Implementation::Trilby),
        ] {
            during(apps, &names, || releases.switch(implementation));
            assert!(
                releases.roots().contains(&root),
                "{round}: the root certificate was removed"
            );
            assert_eq!(before.current(apps), before, "after the switch to {round}");
            names.push(join(apps, &names, round));
            during(apps, &names, || ());
        }
        assert_eq!(before.current(apps), before);
    });
}

/// The pods of `front` and `back`, each with its total container restart count.
#[derive(Debug, PartialEq)]
struct Sidecars(Vec<(String, u64)>);

// === impl Sidecars ===

impl Sidecars {
    fn of(apps: &Apps<'_>) -> Self {
        let names = ["front", "back"].map(|app| pod(apps.kube, app).unwrap());
        Self(
            names
                .map(|name| (name.clone(), restarts(apps, &name)))
                .into(),
        )
    }

    /// Returns the current state of the same pods. Pods that no longer exist are omitted.
    fn current(&self, apps: &Apps<'_>) -> Self {
        let pods = apps.kube.json(&["get", "pods"]).unwrap();
        let exists = |name: &String| {
            let mut pods = pods["items"].as_array().into_iter().flatten();
            pods.any(|pod| pod["metadata"]["name"] == **name)
        };
        let kept = self.0.iter().filter(|(name, _)| exists(name));
        Self(
            kept.map(|(name, _)| (name.clone(), restarts(apps, name)))
                .collect(),
        )
    }
}

fn restarts(apps: &Apps<'_>, pod: &str) -> u64 {
    let args = ["get", "pod", pod];
    let pod = apps.kube.json(&args).unwrap();
    let containers = pod["status"]["containerStatuses"].as_array().cloned();
    let count = |container: &Value| container["restartCount"].as_u64();
    containers
        .unwrap_or_default()
        .iter()
        .filter_map(count)
        .sum()
}

/// Deploys a new app and returns its name. The current control plane injects the app's sidecar.
fn join(apps: &Apps<'_>, others: &[String], round: &str) -> String {
    let name = format!("since-{round}");
    // The new app also publishes events, but the demo's broker is scoped to the demo's apps.
    let unscoped = r#"--patch={"scopes": null}"#;
    let patch = ["patch", "component", "pubsub", "--type=merge", unscoped];
    apps.kube.run(&patch).unwrap();
    late::start(apps, &name, "dapr.io/log-level: info");
    let all = [others, std::slice::from_ref(&name)].concat();
    late::wait_until_reachable(apps, &all, &name);
    name
}
