//! Tests that running sidecars pick up created, updated and deleted resources.

use std::{thread, time::Duration};

use serde_json::Value;
use trilby_e2e::{Apps, pod};
use trilby_test_process::until;

use crate::cluster::{late, stage::with_apps};

const CONFIGURATION: &str = include_str!("../../../manifests/hot/configuration.yaml");
const OLDER: &str = include_str!("../../../manifests/hot/subscription-v1alpha1.yaml");
const NEWER: &str = include_str!("../../../manifests/hot/subscription-v2alpha1.yaml");
/// Timeout for a resource change to take effect. The sidecar receives the change immediately, but
/// may need seconds to restart its runtime. Restarting the container takes even longer.
const TIMEOUT: Duration = Duration::from_mins(1);
const LIST_INTERVAL: Duration = Duration::from_millis(100);

/// One test case: a resource manifest, two values for one of its settings, and a function that
/// checks which value the sidecar uses.
struct Case {
    manifest: &'static str,
    /// The key under which the sidecar's metadata lists resources of this kind.
    listed: &'static str,
    values: [&'static str; 2],
    shows: fn(&Sidecar<'_>, &str) -> bool,
}

const CASES: [Case; 5] = [
    Case {
        manifest: include_str!("../../../manifests/hot/component.yaml"),
        listed: "components",
        values: ["state.in-memory", "bindings.http"],
        shows: |sidecar, kind| sidecar.lists("components", kind),
    },
    Case {
        manifest: OLDER,
        listed: "subscriptions",
        values: ["hot-a", "hot-b"],
        shows: |sidecar, topic| sidecar.lists("subscriptions", topic),
    },
    Case {
        manifest: NEWER,
        listed: "subscriptions",
        values: ["hot-c", "hot-d"],
        shows: |sidecar, topic| sidecar.lists("subscriptions", topic),
    },
    Case {
        manifest: include_str!("../../../manifests/hot/resiliency.yaml"),
        listed: "resiliencies",
        values: ["30s", "1ns"],
        shows: |sidecar, timeout| sidecar.get("call/back/hello").is_some() == (timeout == "30s"),
    },
    Case {
        manifest: include_str!("../../../manifests/hot/httpendpoint.yaml"),
        listed: "httpEndpoints",
        values: ["back", "front"],
        shows: |sidecar, app| {
            let response = sidecar.get("call/hot-endpoint/hello");
            response.is_some_and(|pod| pod.starts_with(app))
        },
    },
];

/// Checks that a running sidecar reloads resources that are created, updated and deleted. The
/// sidecar must pass its default readiness probe throughout. Load from other tests could make the
/// probe fail, so `.config/nextest.toml` runs no other cluster test at the same time.
#[test]
#[ignore = "needs the local cluster"]
fn sidecar_reloads_created_updated_and_deleted_resources() {
    with_apps(|_, apps| {
        let sidecar = Sidecar { apps };
        sidecar.start();
        let ready = sidecar.ready_since();
        for case in &CASES {
            for value in case.values {
                sidecar.apply(case.manifest, value);
                sidecar.wait_until(&format!("{} show {value}", case.listed), |sidecar| {
                    sidecar.lists(case.listed, "hot") && (case.shows)(sidecar, value)
                });
            }
            sidecar.delete(case.manifest);
            sidecar.wait_until(&format!("{} are empty", case.listed), |sidecar| {
                let listed = sidecar.list(case.listed);
                listed.is_some_and(|listed| !listed.contains("hot"))
            });
        }
        let since = sidecar.ready_since();
        assert_eq!(since, ready, "the pod became unready\n{}", sidecar.log());
        sidecar.follows_its_configuration();
    });
}

/// Creates one Subscription in each of the two API versions. Then repeatedly lists Subscriptions in
/// both versions until `work` returns. Every list must contain both Subscriptions.
pub(crate) fn while_subscriptions_are_listed(apps: &Apps<'_>, work: impl FnOnce() + Send) {
    let sidecar = Sidecar { apps };
    sidecar.apply(OLDER, "older");
    sidecar.apply(NEWER, "newer");
    thread::scope(|scope| {
        let worker = scope.spawn(work);
        let mut lists = 0;
        while !worker.is_finished() {
            list_in_both_versions(apps);
            lists += 1;
            thread::sleep(LIST_INTERVAL);
        }
        println!("listed Subscriptions in both versions {lists} times without a failure");
    });
    sidecar.delete(OLDER);
    sidecar.delete(NEWER);
}

/// Lists Subscriptions in both API versions. Like kubectl, this function sets `limit` on each
/// request. Requests without `limit` fail with status 429 while the API server rebuilds its
/// Subscription cache (KEP-4568). A new `caBundle` triggers such a rebuild.
fn list_in_both_versions(apps: &Apps<'_>) {
    for version in ["v1alpha1", "v2alpha1"] {
        let path = format!(
            "/apis/dapr.io/{version}/namespaces/{}/subscriptions?limit=500",
            apps.kube.namespace()
        );
        let list = apps.kube.request(&path, None).unwrap();
        let both = list.contains("hot-older") && list.contains("hot-newer");
        assert!(both, "{version}: {list}");
    }
}

/// The sidecar of the app `hot`, which these tests deploy.
struct Sidecar<'a> {
    apps: &'a Apps<'a>,
}

// === impl Sidecar ===

impl Sidecar<'_> {
    fn start(&self) {
        self.apply(CONFIGURATION, "ActorStateTTL");
        late::start(self.apps, "hot", "dapr.io/config: hot");
        self.enables("ActorStateTTL");
    }

    /// Updates, deletes and recreates the Configuration. When the Configuration is deleted, the
    /// sidecar exits, as it does with Dapr's operator. The sidecar starts again once the
    /// Configuration exists.
    fn follows_its_configuration(&self) {
        self.apply(CONFIGURATION, "WorkflowHistorySigning");
        self.enables("WorkflowHistorySigning");
        self.delete(CONFIGURATION);
        self.wait_until("the sidecar exits without its Configuration", |sidecar| {
            sidecar.get("metadata").is_none()
        });
        self.apply(CONFIGURATION, "ActorStateTTL");
        self.enables("ActorStateTTL");
    }

    /// Returns the time at which the pod last became ready, or `None` if it is not ready.
    fn ready_since(&self) -> Option<String> {
        let pod = pod(self.apps.kube, "hot").unwrap();
        let pod = self.apps.kube.get("v1", &format!("pods/{pod}")).unwrap();
        let conditions = pod["status"]["conditions"].as_array().unwrap();
        let ready =
            |condition: &&Value| condition["type"] == "Ready" && condition["status"] == "True";
        let ready = conditions.iter().find(ready)?;
        ready["lastTransitionTime"].as_str().map(str::to_owned)
    }

    fn enables(&self, feature: &str) {
        self.wait_until(&format!("the sidecar enables {feature}"), |sidecar| {
            sidecar.lists("enabledFeatures", feature)
        });
    }

    fn apply(&self, manifest: &str, value: &str) {
        let manifest = manifest.replace("${VALUE}", value);
        self.apps.kube.apply(&manifest).unwrap();
    }

    fn delete(&self, manifest: &str) {
        let args = ["delete", "--filename=-"];
        self.apps.kube.run_with_stdin(&args, manifest).unwrap();
    }

    fn wait_until(&self, description: &str, state: impl Fn(&Self) -> bool) {
        if let Err(error) = until(description, TIMEOUT, || Ok(state(self).then_some(()))) {
            panic!("{error:#}\n{}", self.log());
        }
    }

    fn log(&self) -> String {
        let args = ["logs", "deployment/hot", "--container=daprd", "--tail=400"];
        self.apps.kube.run(&args).unwrap_or_default()
    }

    /// Returns true if `word` occurs in the sidecar's metadata, in the list named `list`.
    fn lists(&self, list: &str, word: &str) -> bool {
        self.list(list).is_some_and(|list| list.contains(word))
    }

    /// Returns a list from the sidecar's metadata as JSON, or `None` if the sidecar does not
    /// respond.
    fn list(&self, name: &str) -> Option<String> {
        let metadata: Value = serde_json::from_str(&self.get("metadata")?).ok()?;
        Some(metadata[name].to_string())
    }

    /// Sends a GET request to the app. Returns the response body, or `None` on failure.
    fn get(&self, path: &str) -> Option<String> {
        let pod = pod(self.apps.kube, "hot").ok()?;
        self.apps.kube.call(&pod, path, None).ok()
    }
}
