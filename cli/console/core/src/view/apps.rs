//! Groups the visible pods, workloads and findings into apps by namespace and app ID.

use std::collections::{BTreeMap, HashMap};

use trilby_check_core::{FactSource, Instance, Sharing};
use trilby_model::NamespacedName;

use super::View;
use crate::app::{App, Name, ready, uses};
use crate::app_index::{AppSummary, Summaries};
use crate::health::{Calls, Health};
use crate::{Permission, Rights};

impl<'a> View<'a> {
    /// Returns the visible namespaces with the summaries of their apps.
    pub(crate) fn namespaces(self) -> impl Iterator<Item = (&'a str, &'a [AppSummary])> {
        // All users share the index, so it must not contain data that requires more than `list
        // pods`.
        let rights = &Rights {
            everywhere: [Permission::Pods].into(),
            ..Rights::default()
        };
        let all = self
            .apps
            .get_or_init(|| summaries(View { rights, ..self }))
            .iter();
        let all = all.map(|(namespace, apps)| (&**namespace, &**apps));
        all.filter(move |(namespace, _)| self.allows(Permission::Pods, namespace))
    }

    pub(crate) fn apps(self) -> impl Iterator<Item = &'a AppSummary> {
        self.namespaces().flat_map(|(_, apps)| apps)
    }

    /// Returns the visible apps, each with its namespace.
    pub(crate) fn namespaced_apps(self) -> impl Iterator<Item = (&'a str, &'a AppSummary)> {
        self.namespaces()
            .flat_map(|(namespace, apps)| apps.iter().map(move |app| (namespace, app)))
    }

    pub(crate) fn app(self, (namespace, id): Name<'_>) -> Option<&'a AppSummary> {
        let (_, apps) = self.namespaces().find(|(name, _)| *name == namespace)?;
        apps.iter().find(|app| app.id == id)
    }

    /// Returns the workloads, pods and findings of each visible app.
    pub(crate) fn all_app_details(self) -> BTreeMap<Name<'a>, App<'a>> {
        gather(self, |_| true)
    }

    /// Returns the workloads, pods and findings of an app, if the app is visible.
    pub(crate) fn app_details(self, name: Name<'_>) -> Option<App<'a>> {
        let apps = gather(self, |candidate| candidate == name);
        apps.into_values().next()
    }
}

/// Summarizes all apps that are visible in `view`.
fn summaries(view: View<'_>) -> Summaries {
    let all = view.all_app_details();
    let ready_pods = |name: Name<'_>| all.get(&name).map(|app| ready(app.serving_pods()));
    let mut summaries = Summaries::new();
    for (&(namespace, id), app) in &all {
        let calls = calls(view, &NamespacedName::new(namespace, id));
        let health = Health::of((namespace, id), app, &calls, ready_pods);
        let summary = AppSummary::of((namespace, id), app, health);
        summaries
            .entry(namespace.to_owned())
            .or_default()
            .push(summary);
    }
    summaries
}

fn calls(view: View<'_>, app: &NamespacedName) -> Calls {
    let Some(history) = view.history else {
        return Calls::default();
    };
    let latest = history.latest(app);
    Calls {
        edges: history.edges_of(app.clone()).collect(),
        lacks_rates: latest.is_some_and(|point| point.missing > 0 && !point.has_data),
    }
}

fn gather(view: View<'_>, include: impl Fn(Name<'_>) -> bool) -> BTreeMap<Name<'_>, App<'_>> {
    let mut apps = BTreeMap::<_, App<'_>>::new();
    let mut names = HashMap::new();
    let knows_pods = view.facts.is_complete(FactSource::Pods);
    for (key, workload) in view.workloads() {
        let name = workload.app_id().map(|id| (&*key.namespace, id));
        if let Some(name) = name.filter(|name| include(*name)) {
            let app = apps.entry(name).or_default();
            app.workloads.insert(key);
            app.configurations.extend(workload.configuration());
            if knows_pods {
                app.desired_pods = app.desired_pods.saturating_add(workload.desired_pods());
            }
            app.rejection = app.rejection.or(workload.replica_failure.as_deref());
            names.insert(key, name);
        }
    }
    for (key, pod) in view.pods() {
        let name = pod.app_id.as_deref().map(|id| (&*key.namespace, id));
        if let Some(name) = name.filter(|name| include(*name)) {
            let app = apps.entry(name).or_default();
            if pod.sharing == Some(Sharing::Replica) {
                app.replicas.push((key, pod));
            } else {
                app.pods.push((key, pod));
                app.workloads.insert(&pod.owner);
            }
            names.extend([(key, name), (&pod.owner, name)]);
        }
    }
    for (key, object) in view.shared_instances() {
        let instance = Instance::new(key, object);
        names.insert(key, instance.app());
        if let Some(app) = apps.get_mut(&instance.app()) {
            app.instance.get_or_insert(instance);
        }
    }
    for finding in view.findings() {
        let name = names.get(&finding.object);
        if let Some(app) = name.and_then(|name| apps.get_mut(name)) {
            app.findings.push(finding);
        }
    }
    let faulty = view.faulty_resources();
    for ((namespace, id), app) in &mut apps {
        let mut in_namespace = faulty.get(namespace).into_iter().flatten();
        app.has_faulty_resource =
            in_namespace.any(|resource| uses(id, &app.configurations, resource));
    }
    apps
}
