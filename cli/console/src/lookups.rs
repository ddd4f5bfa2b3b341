//! Executes the lookups that pages request: in Prometheus, and at the loopback ports of sidecars
//! and schedulers.

mod jobs;
mod limits;
mod local;
mod prometheus;
mod workflows;

use std::time::Duration;

use futures::future::join_all;
use kube::Client;
use tokio::time::timeout;
use trilby_check::{Loopback, Workflows};
use trilby_console_core::workflow::Action;
use trilby_console_core::{Features, Found, Lookup, LoopbackAccess, LoopbackPort};
use trilby_runtime::{BoxError, chain};

pub(crate) use limits::MAX_LOOKUP_BYTES;
pub(crate) use local::local_sidecars;
pub use prometheus::Prometheus;

/// Timeout of one lookup or action.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The clients for lookups, and the access that the console's flags allow.
#[derive(Clone)]
pub(crate) struct Lookups {
    loopback: Loopback,
    pub(crate) access: LoopbackAccess,
    pub(crate) prometheus: Option<Prometheus>,
    pub(crate) is_namespaced: bool,
}

impl Lookups {
    /// Creates clients that can neither use loopback ports nor query Prometheus.
    pub(crate) fn new(client: Client) -> Self {
        Self {
            loopback: Loopback::new(client),
            access: LoopbackAccess::None,
            prometheus: None,
            is_namespaced: false,
        }
    }

    /// Returns the features of a user. Only the user who started the console, `is_owner`, gets
    /// access to loopback ports, because the access uses that user's credentials.
    pub(crate) fn features(&self, is_owner: bool) -> Features {
        Features {
            has_prometheus: self.prometheus.is_some(),
            is_namespaced: self.is_namespaced,
            loopback: if is_owner {
                self.access
            } else {
                LoopbackAccess::None
            },
        }
    }

    /// Executes `lookup`. An error is returned as its message.
    pub(crate) async fn find(&self, lookup: Lookup) -> Result<Found, String> {
        let connect = |port| Workflows::connect(self.loopback.clone(), port);
        match lookup {
            Lookup::Traffic(query) => {
                let prometheus = self.prometheus.as_ref().ok_or("no URL is set")?;
                limited(prometheus.traffic(&query))
                    .await
                    .map(Found::Traffic)
            }
            Lookup::Instances(port, search) => {
                let search = async { workflows::search(connect(port).await?, &search).await };
                limited(search).await.map(Found::Instances)
            }
            Lookup::Instance(port, id) => {
                let instance = async { workflows::instance(connect(port).await?, &id).await };
                limited(instance).await.map(Found::Instance)
            }
            Lookup::Jobs(ports, path) => {
                let lists = ports
                    .iter()
                    .map(|port| limited(jobs::list(&self.loopback, port, &path)));
                Ok(Found::Jobs(join_all(lists).await))
            }
        }
    }

    /// Applies `action` to a workflow instance. Returns the ID of the instance to show next.
    pub(crate) async fn apply(
        &self,
        port: LoopbackPort,
        id: String,
        action: Action,
    ) -> Result<String, String> {
        let connected = Workflows::connect(self.loopback.clone(), port);
        let applied = timeout(
            TIMEOUT,
            Box::pin(async { workflows::apply(connected.await?, id, action).await }),
        );
        // daprd confirms a termination only after a worker has processed it.
        let unconfirmed = "the sidecar has not confirmed the change, which can still take effect; \
             check that the app's workflow worker is connected";
        applied
            .await
            .map_err(|_| unconfirmed)?
            .map_err(|error| chain(&*error))
    }
}

async fn limited<T>(call: impl Future<Output = Result<T, BoxError>>) -> Result<T, String> {
    match timeout(TIMEOUT, Box::pin(call)).await {
        Ok(result) => result.map_err(|error| chain(&*error)),
        Err(_) => Err(format!("no response within {} s", TIMEOUT.as_secs())),
    }
}
