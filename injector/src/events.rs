//! Events about pods that asked for a sidecar and have none, written aside from the reviews.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    time::Duration,
};

use tokio::{sync::mpsc, time::sleep};
use tokio_util::sync::CancellationToken;
use trilby_injector_core::{Notice, PodOwner};

use crate::Kubernetes;

/// Owners of pods that may wait; more are left out.
const QUEUE: usize = 256;
/// Until the API server has the pod that it asked about, and the others of a rollout.
const LOOKUP_DELAY: Duration = Duration::from_secs(2);
/// Between two calls, so that a flood of reviews doesn't become one of calls.
const CALL_INTERVAL: Duration = Duration::from_millis(500);

/// Where reviews leave who made a pod without a sidecar. Never waits.
#[derive(Clone, Debug)]
pub struct Events(mpsc::Sender<PodOwner>);

/// A queue of owners: where reviews leave them, and what [`publish`] takes them from.
pub fn queue() -> (Events, mpsc::Receiver<PodOwner>) {
    let (sender, receiver) = mpsc::channel(QUEUE);
    (Events(sender), receiver)
}

/// Writes Events until `stopping`.
///
/// # Errors
/// Never.
pub async fn publish(
    kubernetes: Kubernetes,
    mut owners: mpsc::Receiver<PodOwner>,
    stopping: CancellationToken,
) -> Result<(), Infallible> {
    let events = kubernetes.events();
    let publish = async {
        while let Some(first) = owners.recv().await {
            sleep(LOOKUP_DELAY).await;
            for (namespace, owners) in by_namespace(first, &mut owners) {
                write(&kubernetes, &events, &namespace, owners).await;
            }
        }
        stopping.cancelled().await;
    };
    stopping.run_until_cancelled(publish).await;
    Ok(())
}

/// The UIDs of all owners that wait.
fn by_namespace(
    first: PodOwner,
    others: &mut mpsc::Receiver<PodOwner>,
) -> BTreeMap<String, BTreeSet<String>> {
    let mut owners = BTreeMap::<_, BTreeSet<_>>::new();
    let others = std::iter::from_fn(|| others.try_recv().ok());
    for PodOwner { namespace, uid } in std::iter::once(first).chain(others) {
        owners.entry(namespace).or_default().insert(uid);
    }
    owners
}

async fn write(
    kubernetes: &Kubernetes,
    events: &trilby_k8s::Events,
    namespace: &str,
    owners: BTreeSet<String>,
) {
    match kubernetes.bare_pods(namespace).await {
        Ok(pods) => {
            for notice in Notice::about(&pods, namespace, owners) {
                let about = &notice.regarding;
                events
                    .warn(about, "Inject", "SidecarSkipped", &notice.note)
                    .await;
                sleep(CALL_INTERVAL).await;
            }
        }
        Err(error) => {
            let error = trilby_runtime::chain(&error);
            tracing::warn!(error, namespace, "cannot list the pods without a sidecar");
        }
    }
    sleep(CALL_INTERVAL).await;
}

// === impl Events ===

impl Events {
    /// Leaves the owner of a pod, if anybody but the caller made it and the queue is not full.
    pub(crate) fn enqueue(&self, owner: Option<PodOwner>) {
        let Some(owner) = owner else { return };
        if self.0.try_send(owner).is_err() {
            tracing::debug!("too many Events are waiting; leaving one out");
        }
    }
}
