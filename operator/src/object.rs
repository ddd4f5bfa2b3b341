//! Objects of the API server, of any kind.

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{Api, Client};
use trilby_crds::ResourceType;
use trilby_k8s::Object;

/// The objects of a kind, in all namespaces or in one.
pub(crate) fn api<T>(
    client: Client,
    resource: ResourceType,
    namespace: Option<&str>,
) -> Api<Object<T>> {
    let resource = resource.into();
    match namespace {
        Some(namespace) => Api::namespaced_with(client, namespace, &resource),
        None => Api::all_with(client, &resource),
    }
}

/// An owner as what an Event is about.
pub(crate) fn reference(owner: OwnerReference, namespace: &str) -> ObjectReference {
    ObjectReference {
        api_version: Some(owner.api_version),
        kind: Some(owner.kind),
        name: Some(owner.name),
        namespace: Some(namespace.to_owned()),
        uid: Some(owner.uid),
        ..ObjectReference::default()
    }
}
