//! Determines how the policies of a namespace apply to an app's pods, to the sidecars that these pods
//! would have, and to the replicas of the app's instance.

use std::collections::BTreeSet;

use k8s_openapi::api::networking::v1::NetworkPolicyEgressRule;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use trilby_model::APP_ID;
use trilby_model::shared::{BOUND_TO, INSTANCE, SIDECAR_INJECTED};

use super::rule::Clients;
use crate::app::App;
use crate::plan::Plan;
use crate::registry::binding::Binding;
use crate::registry::network_policy::{Labels, UserPolicy};

/// Label that sidecar pods and replicas have, and that policies for Prometheus can select.
const METRICS_ENABLED: &str = "dapr.io/metrics-enabled";
/// Label that Knative adds to the pods of a Service (Knative: `pkg/apis/serving/register.go`).
const KNATIVE_SERVICE: &str = "serving.knative.dev/service";

/// The users' policies in an app's namespace, and the labels by which they select the app.
pub(super) struct Isolation<'a> {
    policies: Vec<&'a UserPolicy>,
    /// The labels of the bound pods, and of the pods that the workloads will create.
    bound: BTreeSet<Labels>,
    /// The labels that the pods in `bound` would have with a sidecar.
    sidecars: BTreeSet<Labels>,
    /// The part of `sidecars` to which the instance delivers invocations. If no pod is bound, these are
    /// the labels of the pods that `spec.app` selects.
    called: BTreeSet<Labels>,
    replica: Labels,
}

// === impl Isolation ===

impl<'a> Isolation<'a> {
    pub(super) fn new(app: &App<'a>, plan: &Plan) -> Self {
        let metrics = plan.settings.get("dapr.io/enable-metrics");
        let metrics = metrics.is_none_or(|value| trilby_config::truthy(value));
        let with_daprd = |mut labels: Labels, (key, value): (&str, &str)| {
            labels.remove(BOUND_TO);
            labels.insert(APP_ID.to_owned(), app.id().to_owned());
            labels.insert(METRICS_ENABLED.to_owned(), metrics.to_string());
            labels.insert(key.to_owned(), value.to_owned());
            labels
        };
        let with_sidecar = |labels: &Labels| with_daprd(labels.clone(), (SIDECAR_INJECTED, "true"));
        let pods = pods(app);
        let has_port = pods.iter().any(|(_, has_port)| *has_port);
        let called = pods.iter().filter(|(_, is_called)| *is_called || !has_port);
        let mut called: BTreeSet<_> = called.map(|(labels, _)| with_sidecar(labels)).collect();
        if called.is_empty() {
            called.insert(with_sidecar(plan.app_selector().unwrap_or(&Labels::new())));
        }
        let bound: BTreeSet<_> = pods.into_iter().map(|(labels, _)| labels).collect();
        let own_labels = plan.spec.pod_labels.clone().unwrap_or_default();
        Self {
            policies: app.registry.user_policies(&app.name.namespace),
            sidecars: bound.iter().map(with_sidecar).collect(),
            bound,
            called,
            replica: with_daprd(own_labels, (INSTANCE, app.id())),
        }
    }

    /// Returns true if any client could reach the app's sidecars, and no policy of a user restricts
    /// the instance. Returns false for an instance without bound pods, which replaces no sidecar.
    pub(super) fn is_open(&self) -> bool {
        let restricts_replicas =
            |policy: &&UserPolicy| policy.ingress.is_some() && policy.selects(&self.replica);
        !self.bound.is_empty()
            && !self.restricts_sidecars()
            && !self.policies.iter().any(restricts_replicas)
    }

    /// Returns true if a policy would restrict the ingress of one of the app's sidecars.
    pub(super) fn restricts_sidecars(&self) -> bool {
        let restricts = |policy: &&UserPolicy| {
            policy.ingress.is_some() && self.called.iter().any(|labels| policy.selects(labels))
        };
        self.policies.iter().any(restricts)
    }

    /// Returns true if policies would admit a client to a port of only some of the app's sidecars.
    pub(super) fn is_partial(&self, port: i32, name: &str) -> bool {
        let common = self.sidecar_clients(port, name);
        let mut clients = self.called.iter().map(|pod| self.clients(pod, port, name));
        clients.any(|own| own.clone().intersection(common.clone()) != own)
    }

    /// Returns the clients that policies would admit to a port of all of the app's sidecars. An instance
    /// delivers a call to any pod, so it must not admit the clients of only some of them.
    pub(super) fn sidecar_clients(&self, port: i32, name: &str) -> Clients {
        let clients = self.called.iter().map(|pod| self.clients(pod, port, name));
        clients.fold(Clients::All, Clients::intersection)
    }

    fn clients(&self, sidecar: &Labels, port: i32, name: &str) -> Clients {
        let rules = self.rules(sidecar, |policy| policy.ingress.as_deref());
        rules.map_or(Clients::All, |rules| {
            let clients = rules.iter().map(|rule| Clients::of(rule, port, name));
            clients.fold(Clients::NONE, Clients::union)
        })
    }

    /// Returns the rules of a sidecar for one direction, or `None` if no policy restricts it. Omits the
    /// rules of policies that also select the replicas, because they need no copy.
    fn rules<R: Clone>(
        &self,
        sidecar: &Labels,
        direction: fn(&UserPolicy) -> Option<&[R]>,
    ) -> Option<Vec<R>> {
        let mut all = None;
        for policy in self
            .policies
            .iter()
            .filter(|policy| policy.selects(sidecar))
        {
            if let Some(rules) = direction(policy) {
                let all: &mut Vec<R> = all.get_or_insert_default();
                if !policy.selects(&self.replica) {
                    all.extend_from_slice(rules);
                }
            }
        }
        all
    }

    pub(super) fn restricts_replica_egress(&self) -> bool {
        let mut policies = self.policies.iter();
        policies.any(|policy| policy.egress.is_some() && policy.selects(&self.replica))
    }

    /// Returns the distinct lists of egress rules that the app's sidecars would have. Returns `None` if
    /// the replicas need no copy, because each policy of the sidecars also selects them.
    ///
    /// The replicas get no copy in a namespace that restricts the egress of all pods either. The chart's
    /// admission policy can then keep the controller from lifting that restriction.
    pub(super) fn sidecar_egress(&self) -> Option<Vec<Option<Vec<NetworkPolicyEgressRule>>>> {
        let policies = || {
            self.policies
                .iter()
                .filter(|policy| policy.egress.is_some())
        };
        let misses_replicas = |policy: &&UserPolicy| {
            !policy.selects(&self.replica) && self.sidecars.iter().any(|pod| policy.selects(pod))
        };
        if policies().any(|policy| policy.selects_all()) || !policies().any(misses_replicas) {
            return None;
        }
        let mut distinct = Vec::new();
        for sidecar in &self.sidecars {
            let rules = self.rules(sidecar, |policy| policy.egress.as_deref());
            if !distinct.contains(&rules) {
                distinct.push(rules);
            }
        }
        Some(distinct)
    }

    /// Returns the selectors of the policies that select a bound pod and satisfy `restricts`.
    pub(super) fn selectors_of_bound_pods(
        &self,
        restricts: impl Fn(&UserPolicy) -> bool,
    ) -> impl Iterator<Item = &LabelSelector> {
        let policies = self.policies.iter().filter(move |policy| {
            restricts(policy) && self.bound.iter().any(|labels| policy.selects(labels))
        });
        policies.map(|policy| &policy.pod_selector)
    }
}

/// Returns the labels of the app's pods, each with true if the pod names an app port. A pod template
/// counts only until it has a pod, because it lacks the labels that its controller adds.
fn pods(app: &App<'_>) -> BTreeSet<(Labels, bool)> {
    let running = app.registry.pod_labels(app.name);
    let running: BTreeSet<_> = running
        .map(|(labels, port)| (labels.clone(), port))
        .collect();
    let has_pod = |template: &Labels| {
        let has_labels = |pod: &Labels| {
            template
                .iter()
                .all(|(key, value)| pod.get(key) == Some(value))
        };
        running.iter().any(|(pod, _)| has_labels(pod))
    };
    let templates = app.shared_workloads();
    let templates = templates.map(|workload| (bound_labels(workload), workload.has_app_port()));
    let mut pods: BTreeSet<_> = templates.filter(|(labels, _)| !has_pod(labels)).collect();
    pods.extend(running);
    pods
}

/// Returns the labels of a workload's pods, as far as they are known before a pod exists.
fn bound_labels(workload: &Binding) -> Labels {
    let mut labels = workload.pods.labels.clone();
    let app_id = || workload.app_id.to_string();
    labels.insert(BOUND_TO.to_owned(), app_id());
    labels.entry(APP_ID.to_owned()).or_insert_with(app_id);
    if let Some(service) = &workload.knative {
        labels.insert(KNATIVE_SERVICE.to_owned(), service.name.clone());
    }
    labels
}
