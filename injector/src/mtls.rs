//! A background task that tracks whether new sidecars should use mTLS.
//!
//! The injector reads the control plane's Configuration again whenever a watch reports a change.
//! The injector also polls, because Dapr's chart grants `get` permission on the Configuration but
//! not `watch`.

use std::{convert::Infallible, pin::pin, time::Duration};

use futures::StreamExt;
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;

use crate::Kubernetes;

/// Interval between reads of the Configuration. Polling is the fallback for when the Configuration
/// cannot be watched.
const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Reads the initial mTLS setting. If the read fails, mTLS is assumed to be enabled, which is the
/// safe default.
pub async fn read(kubernetes: &Kubernetes, namespace: &str) -> watch::Sender<bool> {
    let enabled = watch::Sender::new(true);
    refresh(kubernetes, namespace, &enabled).await;
    enabled
}

/// Keeps `enabled` in sync with the Configuration until `stopping` is canceled. If a read fails,
/// `enabled` keeps its previous value.
///
/// # Errors
/// This function never returns an error.
pub async fn follow(
    kubernetes: Kubernetes,
    namespace: String,
    enabled: watch::Sender<bool>,
    stopping: CancellationToken,
) -> Result<(), Infallible> {
    let mut changes = pin!(kubernetes.configuration(&namespace));
    loop {
        tokio::select! {
            () = stopping.cancelled() => return Ok(()),
            () = sleep(POLL_INTERVAL) => {}
            Some(_) = changes.next() => {}
        }
        refresh(&kubernetes, &namespace, &enabled).await;
    }
}

async fn refresh(kubernetes: &Kubernetes, namespace: &str, enabled: &watch::Sender<bool>) {
    match kubernetes.mtls(namespace).await {
        Ok(current) => {
            if enabled.send_replace(current) != current {
                tracing::info!(
                    mtls = current,
                    "mTLS setting for new sidecars changed in Configuration daprsystem"
                );
            }
        }
        Err(error) => {
            let error = trilby_runtime::chain(&error);
            tracing::warn!(
                error,
                "failed to read mTLS setting; keeping the previous value"
            );
        }
    }
}
