//! The gRPC API that sidecars read from.

mod caller;
mod render;
mod rolling_restarts;
mod rpcs;
mod server;
mod updates;

use std::net::SocketAddr;
use std::sync::Arc;

use kube::Client;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use trilby_model::Kind;
use trilby_net::{Quota, Share};

use crate::app_pods::AppPods;
use crate::canaries::Canaries;
use crate::operator_replicas::OperatorReplicas;
use crate::secrets::Secrets;
use crate::store::{Availability, Store, Stores};
use rolling_restarts::RollingRestarts;

pub(crate) use server::serve;

/// How many KiB of lists each namespace may leave unread, and how many of all else.
const MAX_UNSENT_KIB: usize = 32 * 1024;

/// The API: answers from the stores, completed with secrets. Clones share everything.
#[derive(Clone)]
pub struct Api {
    stores: Stores,
    secrets: Secrets,
    pods: AppPods,
    operators: OperatorReplicas,
    canaries: Arc<Canaries>,
    restarts: Arc<RollingRestarts>,
    /// KiB of lists that wait to be sent, by namespace.
    unsent: Quota<Box<str>>,
    /// KiB of secrets, single resources and events that do: their size is not known before.
    rendered: Quota<Box<str>>,
    /// Open streams, by their connections.
    streams: Quota<(SocketAddr, Kind)>,
    stopping: CancellationToken,
}

// === impl Api ===

impl Api {
    /// An API over the stores, of an operator in `namespace`. Pods are looked for in the
    /// `watched` namespace, or in all.
    pub fn new(
        stores: Stores,
        client: &Client,
        namespace: &str,
        watched: Option<String>,
        stopping: CancellationToken,
    ) -> Self {
        Self {
            stores,
            secrets: Secrets::new(client.clone()),
            pods: AppPods::new(client.clone(), watched),
            operators: OperatorReplicas::new(client.clone(), namespace),
            canaries: Arc::new(Canaries::new(client.clone())),
            restarts: Arc::default(),
            unsent: Quota::new(MAX_UNSENT_KIB),
            rendered: Quota::new(MAX_UNSENT_KIB),
            streams: Quota::new(usize::from(u16::MAX)),
            stopping,
        }
    }

    /// The store of a kind, once the API server has answered. None if it does not know the kind and
    /// sidecars can do without.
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

    /// Counts bytes until they are sent. They are in memory already, so nobody waits with them.
    fn count(&self, namespace: &str, bytes: usize) -> Result<Share<Box<str>>, Status> {
        let share = self.rendered.try_take_many(namespace.into(), bytes / 1024);
        share.ok_or_else(|| unread(namespace))
    }
}

fn unread(namespace: &str) -> Status {
    Status::resource_exhausted(format!(
        "sidecars of namespace {namespace} asked for more than {} MiB that they have not read",
        MAX_UNSENT_KIB / 1024
    ))
}

fn stopping() -> Status {
    Status::unavailable("the operator is stopping")
}
