//! Watches the Dapr resources that are served to sidecars.

use std::pin::pin;
use std::sync::Arc;

use futures::{StreamExt, stream::FuturesUnordered};
use kube::Client;
use kube::api::ListParams;
use trilby_k8s::{Event, Object, is_missing, watch_optional};
use trilby_operator_core::{function_outputs::revision_selector, resource::Resource};

use crate::function_outputs::delete_after_triggers;
use crate::object::api;
use crate::store::Store;

/// Keeps a store in sync with the API server. Never returns.
pub(crate) async fn follow(client: Client, store: Arc<Store>, namespace: Option<String>) {
    let kind = store.kind();
    let api = api(client.clone(), kind.resource_type(), namespace.as_deref());
    // Skip an invalid object, so that it does not hide the valid ones.
    let read = move |object: Object| {
        let resource = Resource::new(kind, object.content);
        if resource.is_none() {
            tracing::warn!("ignoring {} without a name or namespace", kind.name());
        }
        resource
    };
    tracing::debug!(
        kind = kind.name(),
        namespace = namespace.as_deref(),
        "watching resources"
    );
    let params = ListParams::default();
    let mut events = pin!(watch_optional(api, kind.name(), params, is_missing, read));
    let mut deletions = FuturesUnordered::new();
    loop {
        let event = tokio::select! {
            Some(()) = deletions.next() => continue,
            Some(event) = events.next() => event,
            else => return,
        };
        match event {
            None => store.set_missing(),
            Some(Event::Reset(resources)) => store.reset(resources),
            Some(Event::Apply(resource)) => store.apply(resource),
            Some(Event::Delete(resource)) => match revision_selector(&resource) {
                Some(pods) => {
                    deletions.push(delete_after_triggers(&client, &store, resource, pods));
                }
                None => store.delete(&resource),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trilby_k8s::testing::scripted_api;
    use trilby_model::Kind;

    use super::*;

    #[tokio::test]
    async fn object_without_name_does_not_hide_others() {
        let objects = json!([{}, {"metadata": {"name": "a", "namespace": "n"}}]);
        let script = scripted_api(move |_, _| {
            let metadata = json!({"resourceVersion": "1"});
            (200, json!({"metadata": metadata, "items": objects}))
        });
        let store = Store::new(Kind::Component);
        let following = follow(script.client(), Arc::clone(&store), None);
        tokio::select! {
            () = following => {}
            _ = store.available() => {}
        }
        assert_eq!(store.resources().len(), 1);
    }
}
