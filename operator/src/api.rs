//! The gRPC API from which sidecars read their resources.

mod caller;
mod client_tls;
mod guard_versions;
mod list;
mod protection;
mod render;
mod rolling_restarts;
mod rpcs;
mod server;
mod updates;

use std::net::SocketAddr;
use std::sync::Arc;

use kube::Client;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use trilby_k8s::Events;
use trilby_model::Kind;
use trilby_net::{Quota, Share};
use trilby_operator_core::loaded_guards::LoadedGuards;

use crate::app_pods::AppPods;
use crate::caches::Caches;
use crate::canaries::Canaries;
use crate::operator_replicas::OperatorReplicas;
use crate::secrets::Secrets;
use crate::store::{Availability, Store, Stores};
use rolling_restarts::RollingRestarts;

pub(crate) use server::serve;

/// Per-namespace limit on response data that clients have not read yet, in KiB. List responses and
/// all other responses are counted separately, each with this limit.
const MAX_UNSENT_KIB: usize = 32 * 1024;

/// The operator's gRPC service. It serves resources from the in-memory stores, with secret
/// references resolved. Clones share all state.
#[derive(Clone)]
pub struct Api {
    stores: Stores,
    secrets: Secrets,
    pods: AppPods,
    operators: OperatorReplicas,
    /// `None` unless canary rollouts are enabled.
    canaries: Option<Arc<Canaries>>,
    restarts: Arc<RollingRestarts>,
    guards: Arc<Mutex<LoadedGuards>>,
    events: Events,
    /// Size of the list responses that are waiting to be sent, in KiB by namespace.
    unsent: Quota<Box<str>>,
    /// Size of the secrets, single resources and events that are waiting to be sent, in KiB by
    /// namespace. The size of these responses is known only after their JSON is built, so they are
    /// counted separately from lists.
    rendered: Quota<Box<str>>,
    /// Open streams, by connection and resource kind.
    streams: Quota<(SocketAddr, Kind)>,
    stopping: CancellationToken,
}

// === impl Api ===

impl Api {
    /// Creates the service for an operator that runs in `namespace`.
    pub fn new(
        caches: Caches,
        client: &Client,
        namespace: &str,
        stopping: CancellationToken,
    ) -> Self {
        Self {
            stores: caches.stores,
            secrets: caches.secrets,
            pods: AppPods::new(caches.pods),
            operators: OperatorReplicas::new(client.clone(), namespace),
            canaries: None,
            restarts: Arc::default(),
            guards: Arc::default(),
            events: Events::new(client.clone(), "dapr-operator"),
            unsent: Quota::new(MAX_UNSENT_KIB),
            rendered: Quota::new(MAX_UNSENT_KIB),
            streams: Quota::new(usize::from(u16::MAX)),
            stopping,
        }
    }

    /// Enables canary rollouts, in which one sidecar of each app loads a change before the others.
    #[must_use]
    pub fn with_canaries(self, client: &Client) -> Self {
        Self {
            canaries: Some(Arc::new(Canaries::new(client.clone()))),
            ..self
        }
    }

    /// Waits for the first response from the API server and returns the store of a kind. Returns
    /// `None` if the kind is optional and its CRD is not installed.
    async fn available(&self, kind: Kind) -> Result<Option<&Arc<Store>>, Status> {
        let store = self.stores.of(kind);
        let available = self.stopping.run_until_cancelled(store.available()).await;
        match available {
            Some(Availability::Listed) => Ok(Some(store)),
            Some(Availability::Missing) if kind.is_optional() => Ok(None),
            Some(_) => Err(Status::unknown(format!(
                "error listing {}: the API server does not know this kind",
                kind.resource_type().plural
            ))),
            None => Err(stopping()),
        }
    }

    /// Counts `bytes` against the namespace's quota until the response is sent. Fails immediately
    /// if the quota is exhausted. Waiting would not save memory, because the response is already
    /// built.
    fn count(&self, namespace: &str, bytes: usize) -> Result<Share<Box<str>>, Status> {
        let share = self.rendered.try_take_many(namespace.into(), bytes / 1024);
        share.ok_or_else(|| unread(namespace))
    }
}

fn unread(namespace: &str) -> Status {
    Status::resource_exhausted(format!(
        "sidecars in namespace {namespace} have more than {} MiB of unread responses",
        MAX_UNSENT_KIB / 1024
    ))
}

fn stopping() -> Status {
    Status::unavailable("the operator is stopping")
}
