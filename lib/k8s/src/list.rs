//! Namespace-scoped API handles and paginated lists.

use std::fmt::Debug;

use async_stream::try_stream;
use futures::Stream;
use k8s_openapi::NamespaceResourceScope;
use kube::{Api, Client, Error, Resource, api::ListParams};
use serde::de::DeserializeOwned;

/// Default number of objects per page of a list. Only one page is in memory at a time.
const PAGE_SIZE: u32 = 500;

/// Returns an [`Api`] for objects of kind `K` in `namespace`. If `namespace` is `None`, the `Api`
/// covers all namespaces.
pub fn scoped_api<K>(client: Client, namespace: Option<&str>) -> Api<K>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
{
    match namespace {
        Some(namespace) => Api::namespaced(client, namespace),
        None => Api::all(client),
    }
}

/// Lists the objects in `api` that match `params`, and streams them one page at a time. Use an
/// `Api<Metadata<_>>` to request only the objects' metadata. `params.limit` sets the page size.
///
/// # Errors
/// If a request fails, the stream yields the error and ends.
pub fn list<K>(api: Api<K>, params: ListParams) -> impl Stream<Item = Result<K, Error>> + Send
where
    K: Clone + DeserializeOwned + Debug + Send + 'static,
{
    try_stream! {
        let limit = params.limit.unwrap_or(PAGE_SIZE);
        let mut next = Some(params.limit(limit));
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
