//! Discovers endpoints by watching the `EndpointSlice`s of a Service in the proxy's namespace.

use std::{pin::pin, sync::Arc};

use futures::{Stream, StreamExt};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::{Api, Client, api::ListParams};
use tokio_util::sync::CancellationToken;
use trilby_k8s::{Event, watch};
use trilby_proxy_core::{endpoint::Endpoint, slices::Slices};

use crate::forwarder::Forwarder;

/// Label that names the Service to which an `EndpointSlice` belongs.
const SERVICE: &str = "kubernetes.io/service-name";

/// Watches the Service's slices and updates the forwarder's endpoints, until `stopping` is
/// canceled. Endpoints use `port`, or their slice's port if `port` is `None`.
pub async fn follow(
    forwarder: Arc<Forwarder>,
    client: Client,
    namespace: String,
    service: String,
    port: Option<u16>,
    stopping: CancellationToken,
) {
    let mut updates = pin!(service_endpoints(client, &namespace, &service, port));
    while let Some(Some(endpoints)) = stopping.run_until_cancelled(updates.next()).await {
        forwarder.set_endpoints(endpoints);
    }
}

/// Streams all endpoints of a Service after each change. The stream never ends.
pub(crate) fn service_endpoints(
    client: Client,
    namespace: &str,
    service: &str,
    port: Option<u16>,
) -> impl Stream<Item = Vec<Endpoint>> + use<> {
    let api = Api::<EndpointSlice>::namespaced(client, namespace);
    let params = ListParams::default().labels(&format!("{SERVICE}={service}"));
    let mut slices = Slices::new(port);
    watch(api, params).map(move |event| {
        match event {
            Event::Reset(all) => slices.reset(&all),
            Event::Apply(slice) => slices.apply(&slice),
            Event::Delete(slice) => slices.delete(&slice),
        }
        slices.endpoints()
    })
}
