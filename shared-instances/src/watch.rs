//! Watches the Kubernetes objects that affect shared instances.

use std::future::ready;

use futures::stream::{BoxStream, Stream, StreamExt, select_all};
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DynamicObject, ListParams};
use kube::runtime::watcher::{self, Config, Event};
use kube::{Api, Client, ResourceExt};
use serde_json::Value;
use trilby_k8s::{Metadata, events, watch};
use trilby_model::{NamespacedName, shared::INSTANCE};
use trilby_shared_instances_core::WatchedKind;

/// A watch event or error, together with the kind that it belongs to.
pub(crate) type Change = (WatchedKind, Result<Event<DynamicObject>, watcher::Error>);

/// Returns an endless stream of watch events for all watched kinds. If `namespace` is given, only
/// that namespace is watched.
pub(crate) fn changes(
    client: &Client,
    namespace: Option<&str>,
) -> impl Stream<Item = Change> + Send + use<> {
    select_all(WatchedKind::all().map(|watched| changes_of(client, watched, namespace)))
}

/// Returns an endless stream of the apps whose Secret was deleted. Only the controller's memory still has
/// the content of such a Secret, so the restoration must not wait.
pub(crate) fn deleted_secrets(
    client: &Client,
    namespace: Option<&str>,
) -> impl Stream<Item = NamespacedName> + Send + use<> {
    let api: Api<Metadata<Secret>> = match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    };
    let app = |secret: &Metadata<Secret>| {
        Some(NamespacedName::new(
            &secret.namespace()?,
            secret.labels().get(INSTANCE)?,
        ))
    };
    watch(api, ListParams::default().labels(INSTANCE)).filter_map(move |event| {
        ready(match event {
            trilby_k8s::Event::Delete(secret) => app(&secret),
            _ => None,
        })
    })
}

fn changes_of(
    client: &Client,
    watched: WatchedKind,
    namespace: Option<&str>,
) -> BoxStream<'static, Change> {
    let mut config = Config::default();
    if let Some(label) = watched.label() {
        config = config.labels(label);
    }
    let resource = watched.resource_type().into();
    let api = match (watched, namespace) {
        (WatchedKind::Namespaces, Some(namespace)) => {
            config = config.fields(&format!("metadata.name={namespace}"));
            Api::all_with(client.clone(), &resource)
        }
        (WatchedKind::ApiServers, _) => {
            config = config.fields("metadata.name=kubernetes");
            Api::namespaced_with(client.clone(), "default", &resource)
        }
        (_, Some(namespace)) => Api::namespaced_with(client.clone(), namespace, &resource),
        (_, None) => Api::all_with(client.clone(), &resource),
    };
    let events = events(api, config);
    events.map(move |event| (watched, event)).boxed()
}

/// Converts a dynamic object to JSON that holds its metadata and data.
pub(crate) fn into_json(object: DynamicObject) -> Value {
    let mut value = object.data;
    value["metadata"] = serde_json::to_value(object.metadata).unwrap_or_default();
    value
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;
    use tokio::time::timeout;
    use trilby_k8s::testing::scripted_api;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn backs_off_when_list_fails() {
        let script = scripted_api(|_, _| (500, json!({"kind": "Status", "code": 500})));
        let changes = changes_of(&script.client(), WatchedKind::Instances, None);
        let listening = changes.for_each(async |_| {});
        let _ = timeout(Duration::from_mins(10), listening).await;
        let requests = script.calls().len();
        assert!((20..50).contains(&requests), "{requests}");
    }
}
