//! Watches the default annotations of namespaces.

use std::sync::Arc;

use futures::{Stream, StreamExt};
use kube::Client;
use kube::api::ListParams;
use parking_lot::RwLock;
use trilby_crds::ResourceType;
use trilby_k8s::{Event, Object, is_forbidden, watch_optional};
use trilby_operator_core::modes::{Modes, namespace_defaults};
use trilby_sidecar::Defaults;

use crate::object::api;

/// Watches one namespace, or all if `watched` is `None`. If RBAC forbids reading namespaces, they are
/// treated as having no defaults.
pub(crate) fn watch(
    client: Client,
    watched: Option<&str>,
) -> impl Stream<Item = Event<(String, Defaults)>> + Send + use<> {
    let resource = ResourceType::new("", "v1", "Namespace", "namespaces");
    let params = watched.map_or_else(ListParams::default, |namespace| {
        ListParams::default().fields(&format!("metadata.name={namespace}"))
    });
    let api = api(client, resource, None);
    let read = |namespace: Object| namespace_defaults(&namespace.content);
    let events = watch_optional(api, resource.kind, params, is_forbidden, read);
    events.map(|event| event.unwrap_or(Event::Reset(Vec::new())))
}

/// Keeps the namespaces in `modes` up to date. Never returns.
pub(crate) async fn follow(client: Client, watched: Option<String>, modes: Arc<RwLock<Modes>>) {
    let mut events = std::pin::pin!(watch(client, watched.as_deref()));
    while let Some(event) = events.next().await {
        let mut modes = modes.write();
        match event {
            Event::Reset(all) => modes.reset(all),
            Event::Apply((name, defaults)) => _ = modes.set(&name, defaults),
            Event::Delete((name, _)) => _ = modes.set(&name, Defaults::default()),
        }
    }
}
