//! A simulated sidecar that can stall placement's table dissemination. It does so by not
//! acknowledging placement's UPDATE message.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use tokio::{sync::mpsc, task::JoinSet};
use tokio_stream::wrappers::ReceiverStream;
use trilby_proto::placement::v1::{Host, HostOperation, placement_client::PlacementClient};

use crate::replicas::sidecars::operation;

/// A simulated sidecar that can stall table dissemination. Its stream stays open until this value
/// is dropped or the server closes the stream.
pub(crate) struct Blocker {
    silent: Arc<AtomicBool>,
    _stream: JoinSet<()>,
}

// === impl Blocker ===

impl Blocker {
    /// Connects to the placement leader at `address`, and waits for the leader's first UNLOCK
    /// message.
    pub(crate) async fn join(address: String) -> Self {
        let silent = Arc::new(AtomicBool::new(false));
        let (unlocked, mut unlocks) = mpsc::channel(8);
        let mut stream = JoinSet::new();
        stream.spawn(run_stream(address, Arc::clone(&silent), unlocked));
        unlocks
            .recv()
            .await
            .expect("the blocker should be unlocked");
        Self {
            silent,
            _stream: stream,
        }
    }

    pub(crate) fn stop_acknowledging(&self) {
        self.silent.store(true, Ordering::Release);
    }
}

async fn run_stream(address: String, silent: Arc<AtomicBool>, unlocked: mpsc::Sender<()>) {
    let client = PlacementClient::connect(format!("http://{address}")).await;
    let (sender, messages) = mpsc::channel(8);
    let host = Host {
        name: "10.0.0.1:50002".into(),
        id: "blocker".into(),
        namespace: "default".into(),
        entities: vec!["blocker".into()],
        operation: HostOperation::Report.into(),
        ..Host::default()
    };
    sender.send(host.clone()).await.unwrap();
    let messages = ReceiverStream::new(messages);
    let orders = client.unwrap().report_dapr_status(messages).await;
    let mut orders = orders.unwrap().into_inner();
    while let Ok(Some(order)) = orders.message().await {
        let operation = operation(&order);
        if operation == HostOperation::Unlock {
            let _ = unlocked.try_send(());
        }
        if operation == HostOperation::Update && silent.load(Ordering::Acquire) {
            continue;
        }
        let ack = Host {
            operation: operation.into(),
            version: Some(order.version),
            entities: vec![],
            ..host.clone()
        };
        if sender.send(ack).await.is_err() {
            return;
        }
    }
}
