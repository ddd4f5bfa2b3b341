//! Discovers endpoints by watching the `EndpointSlice`s of a Service in the proxy's namespace.

use futures::{Stream, StreamExt};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::{Api, Client, api::ListParams};
use trilby_k8s::{Event, watch};
use trilby_proxy_core::{endpoint::Endpoint, slices::Slices};

/// Label that names the Service to which an `EndpointSlice` belongs.
const SERVICE: &str = "kubernetes.io/service-name";

/// Streams all endpoints of a Service after each change. `slices` chooses their ports. The stream
/// never ends.
pub fn service_endpoints(
    client: Client,
    namespace: &str,
    service: &str,
    mut slices: Slices,
) -> impl Stream<Item = Vec<Endpoint>> + use<> {
    let api = Api::<EndpointSlice>::namespaced(client, namespace);
    let params = ListParams::default().labels(&format!("{SERVICE}={service}"));
    watch(api, params).map(move |event| {
        match event {
            Event::Reset(all) => slices.reset(&all),
            Event::Apply(slice) => slices.apply(&slice),
            Event::Delete(slice) => slices.delete(&slice),
        }
        slices.endpoints()
    })
}
