//! Watches all that decides about instances.

use futures::stream::{BoxStream, Stream, StreamExt, select_all};
use kube::api::DynamicObject;
use kube::runtime::watcher::{self, Config, Event};
use kube::{Api, Client};
use serde_json::Value;
use trilby_k8s::events;
use trilby_shared_instances_core::Source;

/// What was seen of a kind.
pub(crate) type Change = (Source, Result<Event<DynamicObject>, watcher::Error>);

/// All that decides about instances, for ever, in one namespace if it is given.
pub(crate) fn changes(
    client: &Client,
    namespace: Option<&str>,
) -> impl Stream<Item = Change> + Send + use<> {
    select_all(Source::all().map(|source| changes_of(client, source, namespace)))
}

fn changes_of(
    client: &Client,
    source: Source,
    namespace: Option<&str>,
) -> BoxStream<'static, Change> {
    let mut config = Config::default();
    if let Some(label) = source.label() {
        config = config.labels(label);
    }
    let resource = source.resource_type().into();
    let api = match (source, namespace) {
        (Source::Namespaces, Some(namespace)) => {
            config = config.fields(&format!("metadata.name={namespace}"));
            Api::all_with(client.clone(), &resource)
        }
        (_, Some(namespace)) => Api::namespaced_with(client.clone(), namespace, &resource),
        (_, None) => Api::all_with(client.clone(), &resource),
    };
    let events = events(api, config);
    events.map(move |event| (source, event)).boxed()
}

/// An object as the API server wrote it.
pub(crate) fn whole(object: DynamicObject) -> Value {
    let mut whole = object.data;
    whole["metadata"] = serde_json::to_value(object.metadata).unwrap_or_default();
    whole
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;
    use tokio::time::timeout;
    use trilby_k8s::testing::answers;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn what_can_not_be_listed_is_asked_for_less_and_less_often() {
        let script = answers(|_, _| (500, json!({"kind": "Status", "code": 500})));
        let changes = changes_of(&script.client(), Source::Instances, None);
        let listening = changes.for_each(async |_| {});
        let _ = timeout(Duration::from_mins(10), listening).await;
        let asked = script.calls().len();
        assert!((20..50).contains(&asked), "{asked}");
    }
}
