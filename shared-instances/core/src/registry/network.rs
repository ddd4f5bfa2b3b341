//! Finds the `NetworkPolicies` of a namespace, and the objects to which their rules can refer.

use std::collections::BTreeSet;

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use kube_core::SelectorExt as _;
use trilby_model::shared::SIDECAR_INJECTED;
use trilby_model::{APP_ID, NamespacedName, ObjectKey};

use super::binding::Binding;
use super::item::Item;
use super::network_policy::{ApiServers, Labels, UserPolicy, parse};
use super::{Apps, Registry};
use crate::watched::WatchedKind;

impl Registry {
    /// Returns the `NetworkPolicies` of a namespace that do not belong to an instance.
    pub(crate) fn user_policies(&self, namespace: &str) -> Vec<&UserPolicy> {
        let items = self.in_namespace(WatchedKind::NetworkPolicies, namespace);
        items.filter_map(as_policy).collect()
    }

    /// Returns the labels of each pod that is bound to the app's shared instance, with true if the pod
    /// names an app port.
    pub(crate) fn pod_labels(&self, app: &NamespacedName) -> impl Iterator<Item = (&Labels, bool)> {
        self.items(app).filter_map(|(_, item)| match item {
            Item::Pod {
                labels,
                has_app_port,
                ..
            } => Some((labels, *has_app_port)),
            _ => None,
        })
    }

    /// Returns `None` if the controller cannot read the endpoints of the API servers.
    pub(crate) fn api_servers(&self) -> Option<&ApiServers> {
        match self.get(WatchedKind::ApiServers, "default", "kubernetes")? {
            Item::ApiServers(servers) => Some(servers),
            _ => None,
        }
    }

    /// Returns the apps in the namespaces that `peer` covers, for a policy in `namespace`.
    pub(crate) fn apps_near(
        &self,
        peer: &NetworkPolicyPeer,
        namespace: &str,
    ) -> Vec<&NamespacedName> {
        let namespaces = peer.namespace_selector.as_ref().map(parse);
        let is_covered = |app: &&NamespacedName| {
            let Some(selector) = &namespaces else {
                return *app.namespace == *namespace;
            };
            let item = self.get(WatchedKind::Namespaces, "", &app.namespace);
            matches!((selector, item), (Some(selector), Some(Item::Namespace(_, labels))) if selector.matches(labels))
        };
        self.apps.keys().filter(is_covered).collect()
    }

    /// Returns the apps whose copied egress rules can depend on `item`, which belongs to `apps`.
    pub(super) fn callers(&self, item: &Item, apps: &Apps) -> Apps {
        let changed = match item {
            Item::Workload(workload) => Some(&**workload),
            Item::Namespace(..) => None,
            _ => return Apps::new(),
        };
        let workloads = apps
            .iter()
            .flat_map(|app| self.workloads(app))
            .chain(changed);
        let targets: Vec<_> = workloads
            .map(|workload| (&workload.key.namespace, sidecar_labels(workload)))
            .collect();
        let first = ObjectKey::typed(WatchedKind::NetworkPolicies, "", "");
        let policies = self.objects.range(first..);
        let policies = policies.map_while(|(key, item)| Some((&key.namespace, as_policy(item)?)));
        let mut namespaces = BTreeSet::new();
        for (namespace, policy) in policies {
            let calls = |(home, labels): &(_, Labels)| policy.names(labels, *home == namespace);
            if targets.iter().any(calls) {
                namespaces.insert(namespace);
            }
        }
        let mut callers = Apps::new();
        for namespace in namespaces {
            let apps = self.apps.range(NamespacedName::new(namespace, "")..);
            let apps = apps
                .map(|(app, _)| app)
                .take_while(|app| app.namespace == *namespace);
            callers.extend(apps.cloned());
        }
        callers
    }
}

fn as_policy(item: &Item) -> Option<&UserPolicy> {
    match item {
        Item::NetworkPolicy(policy) => Some(policy),
        _ => None,
    }
}

/// Returns the labels that the pods of a workload would have with a sidecar.
pub(crate) fn sidecar_labels(workload: &Binding) -> Labels {
    let mut labels = workload.pods.labels.clone();
    labels.insert(APP_ID.to_owned(), workload.app_id.to_string());
    labels.insert(SIDECAR_INJECTED.to_owned(), "true".to_owned());
    labels
}
