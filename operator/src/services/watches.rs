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

/// What was seen.
#[derive(Debug)]
pub(super) enum Observed {
    Workloads(WorkloadKind, Event<Workload>),
    Services(Box<Event<Service>>),
    /// Names of namespaces, and how their pods get their daprd where they don't say.
    Namespaces(Event<(String, Option<String>)>),
}

/// Everything that matters to Services, for ever: a stream for each kind. Namespaces do only where they may
/// say that workloads share a daprd.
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

/// Also those of others, which may have the name of an app's.
fn services(client: Client, namespace: Option<&str>) -> BoxStream<'static, Observed> {
    let read = |service: Service| Some(service).filter(|it| it.name_any().ends_with("-dapr"));
    let api = scoped_api(client, namespace);
    let events = watch_reduced(api, "Service", ListParams::default(), read);
    events.map(Box::new).map(Observed::Services).boxed()
}

/// Where this process may not read namespaces, they say nothing.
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

/// The name of a namespace, and the mode that it says.
fn mode(namespace: &Value) -> Option<(String, Option<String>)> {
    let metadata = &namespace["metadata"];
    let mode = metadata["annotations"][MODE].as_str();
    let name = metadata["name"].as_str()?;
    Some((name.to_owned(), mode.map(str::to_owned)))
}

/// A kind that the API server does not know has no workloads, until it does.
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
    let events = watch_optional(api, resource.kind, params, is_missing, read);
    let events = events.map(|event| event.unwrap_or(Event::Reset(Vec::new())));
    events
        .map(move |event| Observed::Workloads(kind, event))
        .boxed()
}
