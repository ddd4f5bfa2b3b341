//! The objects that affect a rollout, reduced to the fields that decisions need.

mod pod;
mod workload;

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube_core::Selector;
use serde::Deserialize;
use serde_json::Value;
use smol_str::SmolStr;
use trilby_crds::{ResourceType, sidecar_rollout::WorkloadRef};
use trilby_model::{
    APP_ID,
    pod::SIDECAR_IMAGE,
    rollout::{IMAGES_CONFIG_MAP, Images, revision},
};

pub(crate) use pod::Pod;
pub(crate) use workload::Workload;

use crate::window::WINDOW;

/// A set of objects that is listed and watched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// Namespaces, for their windows.
    Namespaces,
    /// Deployments of apps and of the control plane.
    Deployments,
    /// Each StatefulSet of an app or of the control plane.
    StatefulSets,
    /// Each DaemonSet of an app.
    DaemonSets,
    /// Pods that have an app ID.
    Pods,
    /// `PodDisruptionBudget`s.
    Budgets,
    /// The `ConfigMap` with the images of the rollout.
    Images,
    /// The `ConfigMap` with the current trust anchors.
    TrustBundle,
}

/// One object of a [`Source`].
#[derive(Debug)]
pub struct Item {
    key: Key,
    /// `None` if the object does not affect rollouts.
    content: Option<Content>,
}

/// Source, namespace and name of an object.
type Key = (Source, SmolStr, SmolStr);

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
pub(crate) struct Budget {
    pub(crate) selector: Selector,
    pub(crate) disruptions_allowed: u32,
}

/// The known state of the cluster.
#[derive(Debug, Default)]
pub struct Cluster {
    objects: BTreeMap<Key, Content>,
}

// === impl Source ===

impl Source {
    /// All sources.
    pub const ALL: [Self; 8] = [
        Self::Namespaces,
        Self::Deployments,
        Self::StatefulSets,
        Self::DaemonSets,
        Self::Pods,
        Self::Budgets,
        Self::Images,
        Self::TrustBundle,
    ];
    const WORKLOADS: [Self; 3] = [Self::Deployments, Self::StatefulSets, Self::DaemonSets];

    /// Returns the type of the source's objects.
    pub const fn resource_type(self) -> ResourceType {
        let (group, kind, plural) = match self {
            Self::Namespaces => ("", "Namespace", "namespaces"),
            Self::Deployments => ("apps", "Deployment", "deployments"),
            Self::StatefulSets => ("apps", "StatefulSet", "statefulsets"),
            Self::DaemonSets => ("apps", "DaemonSet", "daemonsets"),
            Self::Pods => ("", "Pod", "pods"),
            Self::Budgets => ("policy", "PodDisruptionBudget", "poddisruptionbudgets"),
            Self::Images | Self::TrustBundle => ("", "ConfigMap", "configmaps"),
        };
        ResourceType::new(group, "v1", kind, plural)
    }

    /// Returns the name of the source's only object, which is in the control plane's namespace.
    /// Returns `None` if the source covers all namespaces.
    pub const fn object_name(self) -> Option<&'static str> {
        match self {
            Self::Images => Some(IMAGES_CONFIG_MAP),
            Self::TrustBundle => Some("dapr-trust-bundle"),
            _ => None,
        }
    }

    /// Returns the field selector and the label selector of the source's objects.
    pub fn selectors(self) -> (Option<String>, Option<String>) {
        let field = self
            .object_name()
            .map(|name| format!("metadata.name={name}"));
        (field, (self == Self::Pods).then(|| APP_ID.to_owned()))
    }

    /// Reduces an object of this source. A malformed object is treated as irrelevant.
    pub fn read(self, object: &Value) -> Item {
        let metadata = &object["metadata"];
        let [namespace, name] =
            ["namespace", "name"].map(|field| text(&metadata[field]).unwrap_or_default());
        let content = match self {
            Self::Namespaces => Some(Content::Namespace(Box::new(Namespace::read(metadata)))),
            Self::Pods => Pod::read(object).map(Box::new).map(Content::Pod),
            Self::Budgets => Budget::read(object).map(Box::new).map(Content::Budget),
            Self::Images => Some(Content::Images(Images(string_map(&object["data"])))),
            Self::TrustBundle => anchors_hash(&object["data"]["ca.crt"]).map(Content::TrustBundle),
            _ => Workload::read(self, object)
                .map(Box::new)
                .map(Content::Workload),
        };
        Item {
            key: (self, namespace, name),
            content,
        }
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
}

// === impl Cluster ===

impl Cluster {
    /// Replaces all objects of a source.
    pub fn reset(&mut self, source: Source, items: impl IntoIterator<Item = Item>) {
        self.objects.retain(|(known, ..), _| *known != source);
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

    /// Returns the names and contents of a source's objects, in all namespaces or in one.
    fn range<'a>(
        &'a self,
        source: Source,
        namespace: Option<&'a str>,
    ) -> impl Iterator<Item = (&'a Key, &'a Content)> {
        let first = (
            source,
            namespace.unwrap_or_default().into(),
            SmolStr::default(),
        );
        self.objects
            .range(first..)
            .take_while(move |((known, of_object, _), _)| {
                *known == source && namespace.is_none_or(|namespace| namespace == of_object)
            })
    }

    pub(crate) fn namespace(&self, name: &str) -> Option<&Namespace> {
        match self
            .objects
            .get(&(Source::Namespaces, SmolStr::default(), name.into()))?
        {
            Content::Namespace(namespace) => Some(namespace),
            _ => None,
        }
    }

    pub(crate) fn workload(&self, workload: &WorkloadRef) -> Option<&Workload> {
        let is_kind = |source: &Source| source.resource_type().kind == workload.kind;
        let source = Source::WORKLOADS.into_iter().find(is_kind)?;
        let key = (
            source,
            workload.namespace.as_str().into(),
            workload.name.as_str().into(),
        );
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
            .filter(|(_, workload)| workload.is_control_plane)
    }

    fn workloads<'a>(
        &'a self,
        namespace: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a Workload)> {
        let all = Source::WORKLOADS
            .into_iter()
            .flat_map(|source| self.range(source, Some(namespace)));
        all.filter_map(|((.., name), content)| Some((name.as_str(), content.as_workload()?)))
    }

    /// Returns the pods with daprd, in all namespaces or in one.
    pub(crate) fn pods<'a>(
        &'a self,
        namespace: Option<&'a str>,
    ) -> impl Iterator<Item = (&'a str, &'a Pod)> {
        self.range(Source::Pods, namespace)
            .filter_map(|((_, namespace, _), content)| match content {
                Content::Pod(pod) => Some((namespace.as_str(), &**pod)),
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

    pub(crate) fn budgets<'a>(
        &'a self,
        namespace: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a Budget)> {
        self.range(Source::Budgets, Some(namespace))
            .filter_map(|((.., name), content)| match content {
                Content::Budget(budget) => Some((name.as_str(), &**budget)),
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

/// Reads a string. A string that is too long to be valid is replaced by its hash, so that a tenant
/// cannot fill the controller's memory or its status.
fn text(value: &Value) -> Option<SmolStr> {
    const MAX_BYTES: usize = 512;
    let text = value.as_str()?;
    Some(if text.len() > MAX_BYTES {
        revision(text).into()
    } else {
        text.into()
    })
}

fn time(value: &Value) -> Option<Timestamp> {
    value.as_str()?.parse().ok()
}

fn count(value: &Value) -> u32 {
    let number = value.as_u64().unwrap_or_default();
    number.try_into().unwrap_or(u32::MAX)
}

pub(crate) fn items(value: &Value) -> impl Iterator<Item = &Value> + Clone {
    value.as_array().into_iter().flatten()
}

fn string_map(value: &Value) -> BTreeMap<String, String> {
    BTreeMap::deserialize(value).unwrap_or_default()
}

fn anchors_hash(pem: &Value) -> Option<SmolStr> {
    Some(revision(pem.as_str()?.trim()).into())
}

/// Returns the owner reference of an object's controller.
fn controller(metadata: &Value) -> Option<&Value> {
    items(&metadata["ownerReferences"]).find(|owner| owner["controller"] == true)
}
