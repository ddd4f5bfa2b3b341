//! The metadata of an object, without the fields that are expensive to parse.

use std::{borrow::Cow, collections::BTreeMap, marker::PhantomData};

use kube::{Resource, api::ObjectMeta};
use serde::{Deserialize, Deserializer};

/// The name, namespace, UID, resource version, labels and annotations of an object of kind `K`.
///
/// Like kube's `PartialObjectMeta`, this type makes the API server send only metadata. It also skips
/// `managedFields`, which take most of the time to parse.
#[derive(Clone, Debug)]
pub struct Metadata<K>(ObjectMeta, PhantomData<K>);

#[derive(Deserialize)]
struct Wire {
    #[serde(default)]
    metadata: Fields,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Fields {
    name: Option<String>,
    namespace: Option<String>,
    uid: Option<String>,
    resource_version: Option<String>,
    labels: Option<BTreeMap<String, String>>,
    annotations: Option<BTreeMap<String, String>>,
}

impl<'de, K> Deserialize<'de> for Metadata<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let fields = Wire::deserialize(deserializer)?.metadata;
        let metadata = ObjectMeta {
            name: fields.name,
            namespace: fields.namespace,
            uid: fields.uid,
            resource_version: fields.resource_version,
            labels: fields.labels,
            annotations: fields.annotations,
            ..ObjectMeta::default()
        };
        Ok(Self(metadata, PhantomData))
    }
}

impl<K: Resource> Resource for Metadata<K> {
    type DynamicType = K::DynamicType;
    type Scope = K::Scope;

    fn metadata_api() -> bool {
        true
    }

    fn group(resource: &K::DynamicType) -> Cow<'_, str> {
        K::group(resource)
    }

    fn version(resource: &K::DynamicType) -> Cow<'_, str> {
        K::version(resource)
    }

    fn kind(resource: &K::DynamicType) -> Cow<'_, str> {
        K::kind(resource)
    }

    fn plural(resource: &K::DynamicType) -> Cow<'_, str> {
        K::plural(resource)
    }

    fn meta(&self) -> &ObjectMeta {
        &self.0
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.0
    }
}
