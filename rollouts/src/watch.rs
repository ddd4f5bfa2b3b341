//! Watches the Kubernetes objects that affect a rollout.

use futures::stream::{self, BoxStream, Stream, StreamExt, select_all};
use kube::{
    Api, Client,
    api::{ApiResource, ListParams},
};
use trilby_crds::sidecar_rollout::SidecarRollout;
use trilby_k8s::{Event, Object, watch, watch_reduced};
use trilby_rollouts_core::{Item, Source};

/// A watch event.
pub(crate) enum Change {
    Cluster(Source, Event<Item>),
    /// The `SidecarRollout` has changed. The value is `None` if it does not exist.
    Rollout(Option<Box<SidecarRollout>>),
}

/// Returns an endless stream of changes. `namespace` is the control plane's namespace.
pub(crate) fn changes(client: &Client, namespace: &str) -> impl Stream<Item = Change> + use<> {
    let cluster = select_all(Source::ALL.map(|source| changes_of(client, source, namespace)));
    let rollouts = watch(
        Api::namespaced(client.clone(), namespace),
        ListParams::default(),
    );
    let rollouts = rollouts.map(|event| match event {
        Event::Reset(mut all) => all.pop(),
        Event::Apply(rollout) => Some(rollout),
        Event::Delete(_) => None,
    });
    stream::select(
        cluster,
        rollouts.map(|rollout| Change::Rollout(rollout.map(Box::new))),
    )
}

fn changes_of(client: &Client, source: Source, namespace: &str) -> BoxStream<'static, Change> {
    let resource: ApiResource = source.resource_type().into();
    let (field_selector, label_selector) = source.selectors();
    let params = ListParams {
        label_selector,
        field_selector,
        ..ListParams::default()
    };
    let api: Api<Object> = match source.object_name() {
        Some(_) => Api::namespaced_with(client.clone(), namespace, &resource),
        None => Api::all_with(client.clone(), &resource),
    };
    let events = watch_reduced(api, resource.kind, params, move |object| {
        Some(Item::read(source, &object.content))
    });
    events
        .map(move |event| Change::Cluster(source, event))
        .boxed()
}
