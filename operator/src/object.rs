//! Helpers for Kubernetes objects of any kind.

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{Api, Client};
use trilby_crds::ResourceType;
use trilby_k8s::Object;

/// Returns an API client for a resource type, in one namespace or in all namespaces.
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

/// Converts an owner reference to an object reference for use in an Event.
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
