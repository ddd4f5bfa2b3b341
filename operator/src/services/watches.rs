//! Watches workloads, Services, namespaces and Components.

use std::sync::Arc;

use async_stream::stream;
use futures::stream::{BoxStream, StreamExt};
use k8s_openapi::api::core::v1::Service;
use kube::api::ListParams;
use kube::{Client, ResourceExt};
use tokio::sync::mpsc::unbounded_channel;
use trilby_k8s::{Event, scoped_api, watch_reduced};
use trilby_model::{Kind, NamespacedName, ObjectKey};
use trilby_operator_core::service::{ServiceWorkload, WorkloadKind};
use trilby_sidecar::{Defaults, shared::ComponentProfile};

use super::Settings;
use crate::namespaces;
use crate::store::Store;
use crate::workloads::Workloads;

/// A watch event for the Service controller.
#[derive(Debug)]
pub(super) enum Observed {
    Workloads(WorkloadKind, Event<ServiceWorkload>),
    Services(Box<Event<Service>>),
    /// An event for a namespace, with its name and its default annotations.
    Namespaces(Event<(String, Defaults)>),
    /// Changed Components. One that is deleted, or is no obstacle for any app, has no profile.
    Components(Vec<(NamespacedName, Option<ComponentProfile>)>),
}

/// Returns one endless event stream for each kind that affects Services. Namespaces and Components
/// affect Services only if shared instances are enabled.
pub(super) fn watch(
    client: &Client,
    settings: &Settings,
    workloads: &mut Workloads,
) -> Vec<BoxStream<'static, Observed>> {
    let namespace = settings.namespace.as_deref();
    let mut all = vec![services(client.clone(), namespace)];
    if settings.modes.is_enabled() {
        let namespaces = namespaces::watch(client.clone(), namespace);
        all.push(namespaces.map(Observed::Namespaces).boxed());
        all.push(components(Arc::clone(&settings.components)));
    }
    for &kind in &settings.kinds {
        let events = workloads.for_services(kind);
        all.push(
            events
                .map(move |event| Observed::Workloads(kind, event))
                .boxed(),
        );
    }
    all
}

/// Watches all Services named `*-dapr`. Services that the operator does not manage are included,
/// because they may use a name that an app needs.
fn services(client: Client, namespace: Option<&str>) -> BoxStream<'static, Observed> {
    let read = |service: Service| service.name_any().ends_with("-dapr").then_some(service);
    let api = scoped_api(client, namespace);
    let events = watch_reduced(api, "Service", ListParams::default(), read);
    events.map(Box::new).map(Observed::Services).boxed()
}

/// Follows the store of Components. The first event has all of them.
fn components(store: Arc<Store>) -> BoxStream<'static, Observed> {
    let events = stream! {
        let read = |key: ObjectKey<Kind>| {
            let component = store.get(&key.namespace, &key.name);
            let profile = component.and_then(|found| ComponentProfile::read(&found.to_value()));
            (NamespacedName::new(&key.namespace, &key.name), profile)
        };
        store.available().await;
        let (observer, mut changed) = unbounded_channel();
        store.notify(observer);
        let listed = std::iter::from_fn(|| changed.try_recv().ok()).map(read).collect();
        yield Observed::Components(listed);
        while let Some(key) = changed.recv().await {
            yield Observed::Components(vec![read(key)]);
        }
    };
    events.boxed()
}
