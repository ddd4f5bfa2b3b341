//! Publishes Events about pods that requested a sidecar but did not get one. Publishing runs in a
//! background task, so it never delays an admission review.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    time::Duration,
};

use tokio::{sync::mpsc, time::sleep};
use tokio_util::sync::CancellationToken;
use trilby_diagnostics::Reason;
use trilby_injector_core::{Notice, PodOwner};

use crate::Kubernetes;

/// Maximum number of pod owners (controllers) in the queue. If the queue is full, new entries are
/// dropped.
const QUEUE_CAPACITY: usize = 256;
/// How long to wait before listing pods. The wait gives the API server time to store the reviewed
/// pod and the other pods of the same rollout.
const LOOKUP_DELAY: Duration = Duration::from_secs(2);
/// Pause between API calls, so that a flood of reviews does not cause a flood of API calls.
const CALL_INTERVAL: Duration = Duration::from_millis(500);

/// The sending side of a queue of pod owners. Each owner is a controller whose pod did not get a
/// sidecar. Sending never blocks.
#[derive(Clone, Debug)]
pub struct Events(mpsc::Sender<PodOwner>);

/// Creates the queue of pod owners. The webhook uses the sender, and [`publish`] uses the receiver.
pub fn queue() -> (Events, mpsc::Receiver<PodOwner>) {
    let (sender, receiver) = mpsc::channel(QUEUE_CAPACITY);
    (Events(sender), receiver)
}

/// Publishes Events for the queued pod owners until `stopping` is canceled.
///
/// # Errors
/// This function never returns an error.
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

/// Empties the queue and returns the UIDs of the pod owners, grouped by namespace. The result also
/// includes `first`.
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
    match kubernetes.pods_without_sidecar(namespace).await {
        Ok(pods) => {
            for notice in Notice::about(&pods, namespace, owners) {
                let object = &notice.regarding;
                events
                    .publish(object, "Inject", Reason::SidecarSkipped, &notice.note)
                    .await;
                sleep(CALL_INTERVAL).await;
            }
        }
        Err(error) => {
            let error = trilby_runtime::chain(&error);
            tracing::warn!(error, namespace, "failed to list pods without a sidecar");
        }
    }
    sleep(CALL_INTERVAL).await;
}

// === impl Events ===

impl Events {
    /// Queues the owner of a pod. Does nothing if `owner` is `None` or the queue is full.
    pub(crate) fn enqueue(&self, owner: Option<PodOwner>) {
        let Some(owner) = owner else { return };
        if self.0.try_send(owner).is_err() {
            tracing::debug!("Event queue is full; dropping an Event");
        }
    }
}
