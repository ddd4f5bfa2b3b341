//! Watches workloads, Services and namespaces.

use futures::stream::{BoxStream, StreamExt};
use k8s_openapi::api::core::v1::Service;
use kube::api::ListParams;
use kube::{Client, ResourceExt};
use serde_json::Value;
use trilby_crds::ResourceType;
use trilby_k8s::{
    Event, Object, is_forbidden, is_missing, scoped_api, watch_optional, watch_reduced,
};
use trilby_model::shared::MODE;
use trilby_operator_core::service::{Workload, WorkloadKind};

use crate::object::api;

/// A watch event for the Service controller.
#[derive(Debug)]
pub(super) enum Observed {
    Workloads(WorkloadKind, Event<Workload>),
    Services(Box<Event<Service>>),
    /// An event for a namespace, with its name and its `trilby.dev/mode` annotation. The annotation
    /// sets the default mode for the namespace's pods.
    Namespaces(Event<(String, Option<String>)>),
}

/// Returns one endless event stream for each kind that affects Services. Namespaces are watched
/// only if `with_namespaces` is true. Namespaces affect Services only if shared instances are
/// enabled.
pub(super) fn watch(
    client: &Client,
    kinds: Vec<WorkloadKind>,
    with_namespaces: bool,
    namespace: Option<&str>,
) -> Vec<BoxStream<'static, Observed>> {
    let mut all = vec![services(client.clone(), namespace)];
    all.extend(with_namespaces.then(|| namespaces(client.clone(), namespace)));
    let kinds = kinds.into_iter();
    all.extend(kinds.map(|kind| workloads(client.clone(), kind, namespace)));
    all
}

/// Watches all Services named `*-dapr`. Services that the operator does not manage are included,
/// because they may use a name that an app needs.
fn services(client: Client, namespace: Option<&str>) -> BoxStream<'static, Observed> {
    let read =
        |service: Service| Some(service).filter(|service| service.name_any().ends_with("-dapr"));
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

/// Watches the workloads of a kind. If the API server does not serve the kind, the list is empty
/// until the kind's CRD is installed.
fn workloads(
    client: Client,
    kind: WorkloadKind,
    namespace: Option<&str>,
) -> BoxStream<'static, Observed> {
    let resource = kind.resource_type();
    let api = api(client, resource, namespace);
    let read = move |object: Object| {
        let workload = Workload::read(kind, &object.content)?;
        if let Some(problem) = workload.problem() {
            tracing::warn!("{problem}");
        }
        Some(workload)
    };
    let params = ListParams::default();
    // Dapr's operator does not watch DaemonSets, so RBAC rules that were written for it omit them.
    let is_unavailable = match kind {
        WorkloadKind::DaemonSet => |error: &_| is_missing(error) || is_forbidden(error),
        _ => is_missing,
    };
    let events = watch_optional(api, resource.kind, params, is_unavailable, read);
    let events = events.map(|event| event.unwrap_or(Event::Reset(Vec::new())));
    events
        .map(move |event| Observed::Workloads(kind, event))
        .boxed()
}
