//! The objects that affect a rollout, reduced to the fields that decisions need.

mod budget;
mod pod;
mod source;
mod workload;

use std::collections::BTreeMap;

use serde_json::Value;
use smol_str::SmolStr;
use trilby_crds::sidecar_rollout::WorkloadRef;
use trilby_model::{ObjectKey, pod::SIDECAR_IMAGE, rollout::Images};

use budget::Budget;
pub(crate) use pod::ObservedPod;
pub use source::Source;
pub(crate) use workload::ObservedWorkload;

use crate::{
    json::{anchors_hash, string_map, text},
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
    Workload(Box<ObservedWorkload>),
    Pod(Box<ObservedPod>),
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

/// The known state of the cluster.
#[derive(Debug, Default)]
pub struct Cluster {
    /// The objects by source, namespace and name. Each round looks up every workload several times,
    /// which this nesting allows without building a key.
    objects: BTreeMap<Source, ByName<ByName<Content>>>,
}

type ByName<T> = BTreeMap<Box<str>, T>;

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
            Source::Pods => ObservedPod::read(object).map(Box::new).map(Content::Pod),
            Source::Budgets => Budget::read(object).map(Box::new).map(Content::Budget),
            Source::Images => Some(Content::Images(Images(string_map(&object["data"])))),
            Source::TrustBundle => {
                anchors_hash(&object["data"]["ca.crt"]).map(Content::TrustBundle)
            }
            Source::Deployments | Source::StatefulSets | Source::DaemonSets => {
                ObservedWorkload::read(source, object)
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

// === impl Cluster ===

impl Cluster {
    /// Replaces all objects of a source.
    pub fn reset(&mut self, source: Source, items: impl IntoIterator<Item = Item>) {
        self.objects.remove(&source);
        for item in items {
            self.apply(item);
        }
    }

    /// Adds or replaces an object. Returns true if the change can affect a rollout.
    pub fn apply(&mut self, item: Item) -> bool {
        let Some(content) = item.content else {
            return self.delete(&item);
        };
        let ObjectKey {
            kind,
            namespace,
            name,
        } = item.key;
        let namespaces = self.objects.entry(kind).or_default();
        let objects = namespaces.entry(namespace.as_str().into()).or_default();
        let is_changed = objects.get(name.as_str()) != Some(&content);
        objects.insert(name.as_str().into(), content);
        is_changed
    }

    /// Removes an object. Returns true if the change can affect a rollout.
    pub fn delete(&mut self, item: &Item) -> bool {
        let ObjectKey {
            kind,
            namespace,
            name,
        } = &item.key;
        let namespaces = self.objects.entry(*kind).or_default();
        let Some(objects) = namespaces.get_mut(namespace.as_str()) else {
            return false;
        };
        let is_changed = objects.remove(name.as_str()).is_some();
        if objects.is_empty() {
            namespaces.remove(namespace.as_str());
        }
        is_changed
    }

    fn get(&self, source: Source, namespace: &str, name: &str) -> Option<&Content> {
        self.objects.get(&source)?.get(namespace)?.get(name)
    }

    /// Returns the name and the content of each object of a source in a namespace.
    fn in_namespace(
        &self,
        source: Source,
        namespace: &str,
    ) -> impl Iterator<Item = (&str, &Content)> + use<'_> {
        let objects = self.objects.get(&source).and_then(|all| all.get(namespace));
        let objects = objects.into_iter().flatten();
        objects.map(|(name, content)| (&**name, content))
    }

    /// Returns the namespace and the content of each object of a source.
    fn all(&self, source: Source) -> impl Iterator<Item = (&str, &Content)> {
        let namespaces = self.objects.get(&source).into_iter().flatten();
        namespaces.flat_map(|(namespace, objects)| {
            objects.values().map(move |content| (&**namespace, content))
        })
    }

    pub(crate) fn namespace(&self, name: &str) -> Option<&Namespace> {
        match self.get(Source::Namespaces, "", name)? {
            Content::Namespace(namespace) => Some(namespace),
            _ => None,
        }
    }

    pub(crate) fn workload(&self, workload: &WorkloadRef) -> Option<&ObservedWorkload> {
        let is_kind = |source: &Source| source.resource_type().kind == workload.kind;
        let source = Source::WORKLOADS.into_iter().find(is_kind)?;
        self.get(source, &workload.namespace, &workload.name)?
            .as_workload()
    }

    /// Returns the window that an app's workloads set for the app's shared instance.
    pub(crate) fn window_of_app<'a>(
        &'a self,
        namespace: &'a str,
        app_id: &str,
    ) -> Option<&'a SmolStr> {
        let workloads = self.workloads(namespace).map(|(_, workload)| workload);
        workloads
            .filter(|workload| workload.app_id.as_deref() == Some(app_id))
            .find_map(|workload| workload.window.as_ref())
    }

    /// Returns the workloads of the control plane in a namespace.
    pub(crate) fn control_plane<'a>(
        &'a self,
        namespace: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a ObservedWorkload)> {
        self.workloads(namespace)
            .filter(|(_, workload)| workload.service.is_some())
    }

    /// Returns the names and the workloads of a namespace.
    pub(crate) fn workloads<'a>(
        &'a self,
        namespace: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a ObservedWorkload)> {
        let all = Source::WORKLOADS
            .into_iter()
            .flat_map(|source| self.in_namespace(source, namespace));
        all.filter_map(|(name, content)| Some((name, content.as_workload()?)))
    }

    /// Returns all pods with daprd, each with its namespace.
    pub(crate) fn pods(&self) -> impl Iterator<Item = (&str, &ObservedPod)> {
        let pods = self.all(Source::Pods);
        pods.filter_map(|(namespace, content)| Some((namespace, content.as_pod()?)))
    }

    pub(crate) fn pods_of<'a>(
        &'a self,
        workload: &'a WorkloadRef,
    ) -> impl Iterator<Item = &'a ObservedPod> {
        let pods = self.in_namespace(Source::Pods, &workload.namespace);
        let pods = pods.filter_map(|(_, content)| content.as_pod());
        pods.filter(|pod| {
            pod.owner_name.as_str() == workload.name && pod.owner_kind.as_str() == workload.kind
        })
    }

    /// Returns the pods of a workload that have this value of the revision annotation.
    pub(crate) fn pods_with<'a>(
        &'a self,
        workload: &'a WorkloadRef,
        annotation: Option<&'a str>,
    ) -> impl Iterator<Item = &'a ObservedPod> {
        self.pods_of(workload)
            .filter(move |pod| pod.annotation.as_deref() == annotation)
    }

    /// Returns the name and the content of each budget that a restart of a workload affects.
    pub(crate) fn budgets_of<'a>(
        &'a self,
        namespace: &'a str,
        workload: &'a ObservedWorkload,
    ) -> impl Iterator<Item = (&'a str, &'a Budget)> {
        let budgets = self.in_namespace(Source::Budgets, namespace);
        budgets.filter_map(|(name, content)| match content {
            Content::Budget(budget) if budget.covers(workload) => Some((name, &**budget)),
            _ => None,
        })
    }

    /// Returns the images that pods can get, or `None` if their `ConfigMap` does not exist.
    pub(crate) fn images(&self) -> Option<&Images> {
        match self.all(Source::Images).next()? {
            (_, Content::Images(images)) => Some(images),
            _ => None,
        }
    }

    /// Returns a hash of the trust anchors that new pods get.
    pub(crate) fn anchors(&self) -> Option<&str> {
        match self.all(Source::TrustBundle).next()? {
            (_, Content::TrustBundle(hash)) => Some(hash),
            _ => None,
        }
    }
}

impl Content {
    fn as_pod(&self) -> Option<&ObservedPod> {
        match self {
            Self::Pod(pod) => Some(pod),
            _ => None,
        }
    }

    fn as_workload(&self) -> Option<&ObservedWorkload> {
        match self {
            Self::Workload(workload) => Some(workload),
            _ => None,
        }
    }
}
