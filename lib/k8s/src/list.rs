//! Objects of one namespace or of all, and lists of any length.

use std::fmt::Debug;

use async_stream::try_stream;
use futures::Stream;
use k8s_openapi::NamespaceResourceScope;
use kube::{Api, Client, Error, Resource, api::ListParams};
use serde::de::DeserializeOwned;

/// Objects that are in memory at once.
const PAGE: u32 = 500;

/// The objects of a kind, in one namespace if it is given, else in all.
pub fn scoped_api<K>(client: Client, namespace: Option<&str>) -> Api<K>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
{
    match namespace {
        Some(namespace) => Api::namespaced(client, namespace),
        None => Api::all(client),
    }
}

/// The objects of `api` that `params` selects, read page by page. With an
/// `Api<PartialObjectMeta<_>>` only their metadata is asked for.
///
/// # Errors
/// The stream ends with the first error.
pub fn list<K>(api: Api<K>, params: ListParams) -> impl Stream<Item = Result<K, Error>> + Send
where
    K: Clone + DeserializeOwned + Debug + Send + 'static,
{
    try_stream! {
        let mut next = Some(params.limit(PAGE));
        while let Some(params) = next {
            let page = api.list(&params).await?;
            for object in page.items {
                yield object;
            }
            let token = page.metadata.continue_.filter(|token| !token.is_empty());
            next = token.map(|token| params.continue_token(&token));
        }
    }
}
