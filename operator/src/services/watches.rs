//! Watches workloads, Services and namespaces.

use futures::stream::{BoxStream, StreamExt};
use k8s_openapi::api::core::v1::Service;
use kube::api::ListParams;
use kube::{Client, ResourceExt};
use serde_json::Value;
use trilby_crds::ResourceType;
use trilby_k8s::{Event, Object, is_forbidden, scoped_api, watch_optional, watch_reduced};
use trilby_model::shared::MODE;
use trilby_operator_core::service::{ServiceWorkload, WorkloadKind};

use super::Settings;
use crate::object::api;
use crate::workloads::Workloads;

/// A watch event for the Service controller.
#[derive(Debug)]
pub(super) enum Observed {
    Workloads(WorkloadKind, Event<ServiceWorkload>),
    Services(Box<Event<Service>>),
    /// An event for a namespace, with its name and its `trilby.dev/mode` annotation. The annotation
    /// sets the default mode for the namespace's pods.
    Namespaces(Event<(String, Option<String>)>),
}

/// Returns one endless event stream for each kind that affects Services. Namespaces affect Services
/// only if shared instances are enabled.
pub(super) fn watch(
    client: &Client,
    settings: &Settings,
    workloads: &mut Workloads,
) -> Vec<BoxStream<'static, Observed>> {
    let namespace = settings.namespace.as_deref();
    let mut all = vec![services(client.clone(), namespace)];
    if settings.default_mode.is_some() {
        all.push(namespaces(client.clone(), namespace));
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

/// Watches namespaces. If RBAC forbids reading namespaces, all namespaces are treated as having no
/// `trilby.dev/mode` annotation.
fn namespaces(client: Client, namespace: Option<&str>) -> BoxStream<'static, Observed> {
    let resource = ResourceType::new("", "v1", "Namespace", "namespaces");
    let params = namespace.map_or_else(ListParams::default, |namespace| {
        ListParams::default().fields(&format!("metadata.name={namespace}"))
    });
    let api = api(client, resource, None);
    let read = |namespace: Object| mode(&namespace.content);
    let events = watch_optional(api, resource.kind, params, is_forbidden, read);
    let events = events.map(|event| event.unwrap_or(Event::Reset(Vec::new())));
    events.map(Observed::Namespaces).boxed()
}

/// Returns the name of a namespace and its `trilby.dev/mode` annotation.
fn mode(namespace: &Value) -> Option<(String, Option<String>)> {
    let metadata = &namespace["metadata"];
    let mode = metadata["annotations"][MODE].as_str();
    let name = metadata["name"].as_str()?;
    Some((name.to_owned(), mode.map(str::to_owned)))
}
