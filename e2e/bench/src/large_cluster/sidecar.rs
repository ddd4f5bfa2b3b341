//! A simulated daprd 1.18.2. It has its own identity, address and connection to the operator.

mod running;
mod starting;

use std::{cell::Cell, path::Path, rc::Rc};

use anyhow::{Result, ensure};
use base64::{Engine, prelude::BASE64_STANDARD};
use tokio::{
    sync::{Semaphore, watch},
    time::sleep,
};
use tonic::transport::Channel;
use trilby_identity::{Identity, Svid};
use trilby_proto::operator::v1::{ListComponentResponse, operator_client::OperatorClient};

use super::{
    chart::{OPERATOR_PORT, SENTRY_PORT},
    journal::Journal,
    layout::{COMPONENTS_PER_APP, Workload},
    objects::PASSWORD_PREFIX,
    supervisor::CRASH_BACKOFF,
};
use crate::dialer::Dialer;

/// Number of sidecars that start at the same time when the cluster first comes up.
const CONCURRENT_STARTS: usize = 32;

type Operator = OperatorClient<Channel>;

/// The state that all sidecars share.
pub(super) struct Fleet {
    pub(super) journal: Journal,
    operator_readiness: watch::Receiver<bool>,
    first_starts: Semaphore,
}

/// The sidecar of one pod.
pub(super) struct Sidecar {
    pub(super) app: Workload,
    /// Set when the sidecar has listed its Components after opening its update stream.
    pub(super) is_synced: Cell<bool>,
    /// Set when the sidecar has received a Configuration that differs from the one it started with.
    pub(super) is_reconfigured: Cell<bool>,
    identity: Identity,
    sentry: Dialer,
    operator: Dialer,
    fleet: Rc<Fleet>,
}

// === impl Fleet ===

impl Fleet {
    pub(super) fn new(operator_readiness: watch::Receiver<bool>) -> Self {
        Self {
            journal: Journal::default(),
            operator_readiness,
            first_starts: Semaphore::new(CONCURRENT_STARTS),
        }
    }

    /// Waits until the operator is ready, because its Service has no endpoint before that. daprd
    /// would retry with a backoff instead, which would add a random delay to every measurement.
    async fn await_operator(&self) {
        let mut readiness = self.operator_readiness.clone();
        // The wait fails only after the control plane has been stopped.
        let _ = readiness.wait_for(|is_ready| *is_ready).await;
    }
}

// === impl Sidecar ===

impl Sidecar {
    /// Prepares the sidecar of an app's pod. `svid` is its first certificate.
    pub(super) fn new(
        app: Workload,
        replica: usize,
        svid: Svid,
        anchors: &Path,
        fleet: Rc<Fleet>,
    ) -> Result<Self> {
        let address = app.pod_address(replica);
        let identity = Identity::empty();
        identity.set(svid);
        let sentry = Dialer::new(anchors, "dapr-sentry", SENTRY_PORT)?;
        let operator = Dialer::with(Some(&identity), anchors, "dapr-operator", OPERATOR_PORT)?;
        Ok(Self {
            app,
            is_synced: Cell::default(),
            is_reconfigured: Cell::default(),
            identity,
            sentry: sentry.bound_to(address),
            operator: operator.bound_to(address),
            fleet,
        })
    }

    /// Runs the sidecar forever. Like daprd, it restarts whenever its Configuration changes.
    pub(super) async fn run(self: Rc<Self>) {
        let mut permit = Some(self.fleet.first_starts.acquire().await);
        loop {
            let started = self.load().await;
            drop(permit.take());
            match started {
                Some(started) => self.follow_updates(started).await,
                None => sleep(CRASH_BACKOFF).await,
            }
        }
    }

    fn namespace(&self) -> String {
        self.app.namespace.clone()
    }
}

/// Returns the JSON of the listed Components. Fails if a Component or its password is missing,
/// because daprd would run without that Component.
fn complete(response: ListComponentResponse) -> Result<Vec<String>> {
    let components = response.components.into_iter().map(String::from_utf8);
    let components = components.collect::<Result<Vec<_>, _>>()?;
    let password = BASE64_STANDARD.encode(PASSWORD_PREFIX);
    let resolved = components.iter().filter(|json| json.contains(&password));
    ensure!(
        resolved.count() == COMPONENTS_PER_APP,
        "the response does not contain exactly the app's Components with their passwords"
    );
    Ok(components)
}

/// Returns the `spec` of a Configuration's JSON, or `null` if the JSON is invalid.
fn spec(configuration: &[u8]) -> serde_json::Value {
    let parsed = serde_json::from_slice::<serde_json::Value>(configuration);
    parsed.unwrap_or_default()["spec"].clone()
}
