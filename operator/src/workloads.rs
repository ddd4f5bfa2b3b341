//! Watches each kind of workload once, for both the Service controller and the template checks.

use std::collections::BTreeMap;
use std::pin::pin;

use futures::StreamExt;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use futures::future::join_all;
use kube::api::ListParams;
use kube::{Api, Client};
use serde_json::Value;
use trilby_crds::ResourceType;
use trilby_k8s::{Event, Object, is_inaccessible, is_missing, watch_optional};
use trilby_operator_core::service::{ServiceWorkload, WorkloadKind};

use crate::object::api;
use crate::status::{TemplateEvent, WorkloadTemplate};

/// The kinds whose pod templates are checked.
const CHECKED_KINDS: [ResourceType; 5] = [
    WorkloadKind::Deployment.resource_type(),
    WorkloadKind::StatefulSet.resource_type(),
    WorkloadKind::DaemonSet.resource_type(),
    ResourceType::new("batch", "v1", "Job", "jobs"),
    ResourceType::new("batch", "v1", "CronJob", "cronjobs"),
];

/// The watches of the workload kinds that controllers have subscribed to.
pub(crate) struct Workloads {
    client: Client,
    namespace: Option<String>,
    kinds: BTreeMap<ResourceType, Subscribers>,
}

/// The controllers that receive the events of one kind.
#[derive(Default)]
struct Subscribers {
    services: Option<(WorkloadKind, UnboundedSender<Event<ServiceWorkload>>)>,
    templates: Option<UnboundedSender<TemplateEvent>>,
}

/// A workload, reduced to the parts that the subscribers need. Full workloads are not kept in memory.
struct Reduced {
    service: Option<ServiceWorkload>,
    template: Option<WorkloadTemplate>,
}

// === impl Workloads ===

impl Workloads {
    /// Prepares watches in `namespace`, or in all namespaces if it is `None`.
    pub(crate) fn new(client: Client, namespace: Option<String>) -> Self {
        Self {
            client,
            namespace,
            kinds: BTreeMap::new(),
        }
    }

    /// Subscribes the Service controller to a kind. The first event is a complete list.
    pub(crate) fn for_services(
        &mut self,
        kind: WorkloadKind,
    ) -> UnboundedReceiver<Event<ServiceWorkload>> {
        let (sender, events) = unbounded();
        self.kinds.entry(kind.resource_type()).or_default().services = Some((kind, sender));
        events
    }

    /// Subscribes the template checks to all their kinds.
    pub(crate) fn for_templates(&mut self) -> UnboundedReceiver<TemplateEvent> {
        let (sender, events) = unbounded();
        for kind in CHECKED_KINDS {
            self.kinds.entry(kind).or_default().templates = Some(sender.clone());
        }
        events
    }

    /// Runs the watches. Returns only if there are no subscribers.
    pub(crate) async fn run(self) {
        let watches = self.kinds.into_iter().map(|(kind, subscribers)| {
            let api = api(self.client.clone(), kind, self.namespace.as_deref());
            subscribers.watch(api, kind)
        });
        join_all(watches).await;
    }
}

// === impl Subscribers ===

impl Subscribers {
    /// Watches the workloads of a kind. If the API server does not serve the kind, the list is empty
    /// until the kind's CRD is installed.
    async fn watch(self, api: Api<Object>, kind: ResourceType) {
        let service_kind = self.services.as_ref().map(|(kind, _)| *kind);
        let has_templates = self.templates.is_some();
        let reduce = move |object: Object| {
            let service = service_kind.and_then(|kind| read_workload(kind, &object.content));
            let template = has_templates.then(|| WorkloadTemplate::read(kind, object));
            Some(Reduced { service, template })
        };
        // Dapr's operator watches fewer kinds, so RBAC rules that were written for it omit the others.
        let is_unavailable = match service_kind {
            None | Some(WorkloadKind::DaemonSet) => is_inaccessible,
            Some(_) => is_missing,
        };
        let params = ListParams::default();
        let mut events = pin!(watch_optional(
            api,
            kind.kind,
            params,
            is_unavailable,
            reduce
        ));
        while let Some(event) = events.next().await {
            self.send(kind, &event.unwrap_or(Event::Reset(Vec::new())));
        }
    }

    /// Sending cannot fail, because the subscribers are dropped together with the watches.
    fn send(&self, kind: ResourceType, event: &Event<Reduced>) {
        if let Some((_, services)) = &self.services
            && let Some(event) = event.filter_map(|reduced| reduced.service.clone())
        {
            let _ = services.unbounded_send(event);
        }
        if let Some(templates) = &self.templates
            && let Some(event) = event.filter_map(|reduced| reduced.template.clone())
        {
            let _ = templates.unbounded_send((kind, event));
        }
    }
}

fn read_workload(kind: WorkloadKind, object: &Value) -> Option<ServiceWorkload> {
    let workload = ServiceWorkload::read(kind, object)?;
    if let Some(problem) = workload.problem() {
        tracing::warn!("{problem}");
    }
    Some(workload)
}
