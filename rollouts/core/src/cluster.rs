//! The objects that affect a rollout, reduced to the fields that decisions need.

mod pod;
mod source;
mod workload;

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube_core::{Selector, SelectorExt};
use serde::Deserialize;
use serde_json::Value;
use smol_str::SmolStr;
use trilby_crds::sidecar_rollout::WorkloadRef;
use trilby_model::{ObjectKey, pod::SIDECAR_IMAGE, rollout::Images};

pub(crate) use pod::Pod;
pub use source::Source;
pub(crate) use workload::Workload;

use crate::{
    json::{anchors_hash, count, string_map, text},
    window::WINDOW,
};

/// One object of a [`Source`].
#[derive(Debug)]
pub struct Item {
    key: ObjectKey<Source>,
    /// `None` if the object does not affect rollouts.
    content: Option<Content>,
}

#[derive(Debug, PartialEq)]
enum Content {
    Namespace(Box<Namespace>),
    Workload(Box<Workload>),
    Pod(Box<Pod>),
    Budget(Box<Budget>),
    Images(Images),
    /// Hash of the trust anchors.
    TrustBundle(SmolStr),
}

#[derive(Debug, PartialEq)]
pub(crate) struct Namespace {
    pub(crate) window: Option<SmolStr>,
    /// Revision of the control plane that serves the namespace.
    pub(crate) control_plane_revision: Option<SmolStr>,
    pub(crate) is_pinned: bool,
}

/// A `PodDisruptionBudget`.
#[derive(Debug, PartialEq)]
struct Budget {
    selector: Selector,
    disruptions_allowed: u32,
}

/// The known state of the cluster.
#[derive(Debug, Default)]
pub struct Cluster {
    objects: BTreeMap<ObjectKey<Source>, Content>,
}

// === impl Item ===

impl Item {
    /// Reduces an object of a source. A malformed object is treated as irrelevant.
    pub fn read(source: Source, object: &Value) -> Self {
        let metadata = &object["metadata"];
        let key = ObjectKey {
            kind: source,
            namespace: text(&metadata["namespace"]).unwrap_or_default(),
            name: text(&metadata["name"]).unwrap_or_default(),
        };
        let content = match source {
            Source::Namespaces => Some(Content::Namespace(Box::new(Namespace::read(metadata)))),
            Source::Pods => Pod::read(object).map(Box::new).map(Content::Pod),
            Source::Budgets => Budget::read(object).map(Box::new).map(Content::Budget),
            Source::Images => Some(Content::Images(Images(string_map(&object["data"])))),
            Source::TrustBundle => {
                anchors_hash(&object["data"]["ca.crt"]).map(Content::TrustBundle)
            }
            Source::Deployments | Source::StatefulSets | Source::DaemonSets => {
                Workload::read(source, object)
                    .map(Box::new)
                    .map(Content::Workload)
            }
        };
        Self { key, content }
    }
}

impl Namespace {
    fn read(metadata: &Value) -> Self {
        Self {
            window: text(&metadata["annotations"][WINDOW]),
            control_plane_revision: text(&metadata["labels"]["trilby.dev/revision"]),
            is_pinned: metadata["annotations"][SIDECAR_IMAGE].is_string(),
        }
    }
}

impl Budget {
    fn read(budget: &Value) -> Option<Self> {
        let selector = LabelSelector::deserialize(&budget["spec"]["selector"]).ok()?;
        Some(Self {
            selector: selector.try_into().ok()?,
            disruptions_allowed: count(&budget["status"]["disruptionsAllowed"]),
        })
    }

    fn is_exceeded_by(&self, workloads: &[&Workload]) -> bool {
        let disruptions: u64 = workloads
            .iter()
            .filter(|workload| self.selector.matches(&workload.labels))
            .map(|workload| u64::from(workload.max_unavailable))
            .sum();
        disruptions > self.disruptions_allowed.into()
    }
}

// === impl Cluster ===

impl Cluster {
    /// Replaces all objects of a source.
    pub fn reset(&mut self, source: Source, items: impl IntoIterator<Item = Item>) {
        self.objects.retain(|key, _| key.kind != source);
        for item in items {
            self.apply(item);
        }
    }

    /// Adds or replaces an object. Returns true if the change can affect a rollout.
    pub fn apply(&mut self, item: Item) -> bool {
        let Some(content) = item.content else {
            return self.delete(&item);
        };
        let is_changed = self.objects.get(&item.key) != Some(&content);
        self.objects.insert(item.key, content);
        is_changed
    }

    /// Removes an object. Returns true if the change can affect a rollout.
    pub fn delete(&mut self, item: &Item) -> bool {
        self.objects.remove(&item.key).is_some()
    }

    /// Returns the keys and contents of a source's objects, in all namespaces or in one.
    fn range<'a>(
        &'a self,
        source: Source,
        namespace: Option<&'a str>,
    ) -> impl Iterator<Item = (&'a ObjectKey<Source>, &'a Content)> {
        let first = ObjectKey::typed(source, namespace.unwrap_or_default(), "");
        self.objects.range(first..).take_while(move |(key, _)| {
            key.kind == source && namespace.is_none_or(|namespace| key.namespace == namespace)
        })
    }

    pub(crate) fn namespace(&self, name: &str) -> Option<&Namespace> {
        let key = ObjectKey::typed(Source::Namespaces, "", name);
        match self.objects.get(&key)? {
            Content::Namespace(namespace) => Some(namespace),
            _ => None,
        }
    }

    pub(crate) fn workload(&self, workload: &WorkloadRef) -> Option<&Workload> {
        let is_kind = |source: &Source| source.resource_type().kind == workload.kind;
        let source = Source::WORKLOADS.into_iter().find(is_kind)?;
        let key = ObjectKey::typed(source, &workload.namespace, &workload.name);
        self.objects.get(&key).and_then(Content::as_workload)
    }

    /// Returns the window that an app's workloads set for the app's shared instance.
    pub(crate) fn window_of_app<'a>(
        &'a self,
        namespace: &'a str,
        app_id: &str,
    ) -> Option<&'a SmolStr> {
        let mut workloads = self.workloads(namespace).map(|(_, workload)| workload);
        workloads.find_map(|workload| {
            workload
                .window
                .as_ref()
                .filter(|_| workload.app_id.as_deref() == Some(app_id))
        })
    }

    /// Returns the workloads of the control plane in a namespace.
    pub(crate) fn control_plane<'a>(
        &'a self,
        namespace: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a Workload)> {
        self.workloads(namespace)
            .filter(|(_, workload)| workload.service.is_some())
    }

    fn workloads<'a>(
        &'a self,
        namespace: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a Workload)> {
        let all = Source::WORKLOADS
            .into_iter()
            .flat_map(|source| self.range(source, Some(namespace)));
        all.filter_map(|(key, content)| Some((key.name.as_str(), content.as_workload()?)))
    }

    /// Returns the pods with daprd, in all namespaces or in one.
    pub(crate) fn pods<'a>(
        &'a self,
        namespace: Option<&'a str>,
    ) -> impl Iterator<Item = (&'a str, &'a Pod)> {
        self.range(Source::Pods, namespace)
            .filter_map(|(key, content)| match content {
                Content::Pod(pod) => Some((key.namespace.as_str(), &**pod)),
                _ => None,
            })
    }

    pub(crate) fn pods_of<'a>(
        &'a self,
        workload: &'a WorkloadRef,
    ) -> impl Iterator<Item = &'a Pod> {
        let pods = self.pods(Some(&workload.namespace)).map(|(_, pod)| pod);
        pods.filter(|pod| pod.owner_kind == workload.kind && pod.owner_name == workload.name)
    }

    /// Returns the pods of a workload that have this value of the revision annotation.
    pub(crate) fn pods_with<'a>(
        &'a self,
        workload: &'a WorkloadRef,
        annotation: Option<&'a str>,
    ) -> impl Iterator<Item = &'a Pod> {
        self.pods_of(workload)
            .filter(move |pod| pod.annotation.as_deref() == annotation)
    }

    /// Returns the name of a `PodDisruptionBudget` that a concurrent restart of these workloads
    /// could violate. Kubernetes itself ignores budgets during a rolling update.
    pub(crate) fn exceeded_budget<'a>(
        &'a self,
        namespace: &'a str,
        workloads: &[&Workload],
    ) -> Option<&'a str> {
        let mut budgets = self.range(Source::Budgets, Some(namespace));
        budgets.find_map(|(key, content)| match content {
            Content::Budget(budget) if budget.is_exceeded_by(workloads) => Some(key.name.as_str()),
            _ => None,
        })
    }

    /// Returns the images that pods can get, or `None` if their `ConfigMap` does not exist.
    pub(crate) fn images(&self) -> Option<&Images> {
        match self.range(Source::Images, None).next()? {
            (_, Content::Images(images)) => Some(images),
            _ => None,
        }
    }

    /// Returns a hash of the trust anchors that new pods get.
    pub(crate) fn anchors(&self) -> Option<&str> {
        match self.range(Source::TrustBundle, None).next()? {
            (_, Content::TrustBundle(hash)) => Some(hash),
            _ => None,
        }
    }
}

impl Content {
    fn as_workload(&self) -> Option<&Workload> {
        match self {
            Self::Workload(workload) => Some(workload),
            _ => None,
        }
    }
}
