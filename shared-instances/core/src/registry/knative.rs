//! Knative Services as the apps of shared instances.

use std::collections::BTreeSet;

use serde_json::Value;

/// Annotation on the pods of a shared instance that lists the revisions that receive traffic.
const ROUTED_REVISIONS: &str = "trilby.dev/knative-revisions";

/// A Knative Service, reduced to the fields that a shared instance depends on.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct KnativeService {
    /// Empty while `OpenFunction` has not named the Service of a Function.
    pub(crate) name: String,
    /// Names of the revisions that receive traffic. `None` while Knative is changing its routes.
    revisions: Option<BTreeSet<String>>,
}

impl KnativeService {
    pub(crate) fn read(service: &Value) -> Self {
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let targets = service["status"]["traffic"]
            .as_array()
            .into_iter()
            .flatten();
        let routed = targets.filter(|target| target["percent"].as_u64() > Some(0));
        let revisions = routed.filter_map(|target| text(&target["revisionName"]));
        Self {
            name: text(&service["metadata"]["name"]).unwrap_or_default(),
            revisions: has_ready_routes(service).then(|| revisions.collect()),
        }
    }

    /// Returns a Service that never gets a second revision.
    pub(super) fn immutable(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            revisions: Some([name.to_owned()].into()),
        }
    }

    /// Keeps the revisions of an earlier version of the Service until its new routes are ready, and
    /// the earlier Service of a Function until its next one is ready.
    pub(crate) fn inherit(&mut self, earlier: &Self) {
        if self.name.is_empty() {
            self.clone_from(earlier);
        } else if self.revisions.is_none() {
            self.revisions.clone_from(&earlier.revisions);
        }
    }

    /// Returns a pod annotation whose value changes when traffic moves to other revisions.
    ///
    /// The change replaces the instance's pods, so that daprd reads the app's subscriptions again.
    /// The proxy cannot detect the change by polling, because that would keep the app running.
    pub(crate) fn pod_annotation(&self) -> (String, String) {
        let revisions: Vec<&str> = self
            .revisions
            .iter()
            .flatten()
            .map(String::as_str)
            .collect();
        (ROUTED_REVISIONS.to_owned(), revisions.join(","))
    }
}

/// Returns true if the ingress applies `status.traffic`. Knative updates that field first.
fn has_ready_routes(service: &Value) -> bool {
    let mut conditions = service["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten();
    conditions.any(|condition| condition["type"] == "RoutesReady" && condition["status"] == "True")
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};
    use trilby_sidecar::shared::App;

    use crate::fixtures::{PROXY, at, instance, key, planned};
    use crate::{BoundKind, Plan, Registry, WatchedKind};

    /// Returns the plan after the Service has had each of these statuses.
    fn plan(spec: &Value, port: &str, statuses: &[Value]) -> Plan {
        let annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": "checkout",
            "dapr.io/app-port": port, "trilby.dev/mode": "shared-deployment"});
        let mut service = json!({
            "metadata": {"name": "cart", "namespace": "shop", "uid": "u"},
            "spec": {"template": {"metadata": {"annotations": annotations}}},
        });
        let mut registry = Registry::default();
        for status in statuses {
            service["status"] = status.clone();
            registry.apply(WatchedKind::Workloads(BoundKind::KnativeService), &service);
        }
        registry.apply_instance(instance(spec));
        planned(crate::decide(&registry, &key(), at(0)))
    }

    #[rstest]
    #[case::default(json!({}), "8080", App::Knative("cart".into()))]
    #[case::no_app_port(json!({}), "", App::Pods(None))]
    #[case::own_selector(json!({"app": {"selector": {"a": "b"}}}), "8080", App::Pods(None))]
    #[case::own_host(json!({"app": {"host": "a", "port": 1}}), "8080", App::Address { host: "a".into(), port: 1 })]
    fn calls_go_through_knative_unless_the_instance_names_an_app(
        #[case] spec: Value,
        #[case] port: &str,
        #[case] expected: App,
    ) {
        assert_eq!(plan(&spec, port, &[Value::Null]).app(), expected);
    }

    #[rstest]
    #[case::first_revision(&[""], App::Pods(None))]
    #[case::next_revision_starts(&["", "a", ""], App::Knative("a".into()))]
    #[case::next_revision_runs(&["a", "", "b"], App::Knative("b".into()))]
    fn function_keeps_its_service_until_the_next_one_runs(
        #[case] services: &[&str],
        #[case] expected: App,
    ) {
        let annotations = json!({"dapr.io/app-id": "checkout", "dapr.io/app-protocol": "http",
            "trilby.dev/mode": "shared-deployment"});
        let mut function = json!({
            "metadata": {"name": "cart", "namespace": "shop", "uid": "u"},
            "spec": {"serving": {"annotations": annotations, "triggers": {"http": {}}}},
        });
        let mut registry = Registry::default();
        for service in services {
            function["status"] = json!({"serving": {"service": service}});
            registry.apply(WatchedKind::Workloads(BoundKind::Function), &function);
        }
        registry.apply_instance(instance(&json!({})));
        assert_eq!(
            planned(crate::decide(&registry, &key(), at(0))).app(),
            expected
        );
    }

    fn status(old: u8, routes_ready: &str) -> Value {
        json!({
            "traffic": [{"revisionName": "old", "percent": old}, {"revisionName": "new", "percent": 100 - old}],
            "conditions": [{"type": "RoutesReady", "status": routes_ready}],
        })
    }

    #[rstest]
    #[case::same_revisions(90, status(50, "True"), false)]
    #[case::added_revision(100, status(90, "True"), true)]
    #[case::removed_revision(50, status(0, "True"), true)]
    #[case::routes_not_ready(100, status(0, "Unknown"), false)]
    fn pods_are_replaced_when_other_revisions_receive_traffic(
        #[case] old: u8,
        #[case] next: Value,
        #[case] expected: bool,
    ) {
        let annotations = |statuses: &[Value]| {
            plan(&json!({}), "8080", statuses)
                .instance(PROXY)
                .pod_annotations
        };
        let statuses = [status(old, "True"), next];
        assert_eq!(
            annotations(&statuses[..1]) != annotations(&statuses),
            expected
        );
    }
}
