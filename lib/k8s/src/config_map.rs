//! Follows the data of one `ConfigMap`.

use std::{collections::BTreeMap, pin::pin};

use futures::StreamExt;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client, api::ListParams};
use tokio::sync::watch::{Receiver, Sender};
use trilby_runtime::Process;

use crate::{Event, watch};

/// The data of a `ConfigMap`. `None` until the API server has responded for the first time.
pub type ConfigMapData = Receiver<Option<BTreeMap<String, String>>>;

/// Watches a `ConfigMap` until the process stops. The data is empty if the `ConfigMap` has never
/// had any, and stays unchanged when the `ConfigMap` is deleted or emptied.
pub fn follow_config_map(
    process: &Process,
    client: Client,
    namespace: &str,
    name: &str,
) -> ConfigMapData {
    let params = ListParams::default().fields(&format!("metadata.name={name}"));
    let events = watch(Api::<ConfigMap>::namespaced(client, namespace), params);
    let sender = Sender::new(None);
    let receiver = sender.subscribe();
    process.spawn_until_stopping("config-map", async move {
        let mut events = pin!(events);
        while let Some(event) = events.next().await {
            let current = match event {
                Event::Reset(mut all) => all.pop(),
                Event::Apply(config_map) => Some(config_map),
                Event::Delete(_) => continue,
            };
            sender.send_modify(|data| {
                let current = current.and_then(|config_map| config_map.data);
                let current = current.filter(|data| !data.is_empty());
                *data = Some(current.or(data.take()).unwrap_or_default());
            });
        }
    });
    receiver
}
