//! A background task that tracks whether new sidecars should use mTLS.
//!
//! The injector reads the control plane's Configuration again whenever a watch reports a change.
//! It polls only after a failed read, and if it cannot watch. Dapr's chart grants `get` permission
//! on the Configuration but not `watch`.

use std::{pin::pin, time::Duration};

use futures::StreamExt;
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;

use crate::{
    Kubernetes,
    kubernetes::{CallError, until_answered},
};

/// Interval between reads of the Configuration. Polling is the fallback for when the Configuration
/// cannot be watched.
const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Reads the initial mTLS setting. If the read fails permanently, mTLS is assumed to be enabled,
/// which is the safe default.
pub async fn read(kubernetes: &Kubernetes, namespace: &str) -> watch::Sender<bool> {
    let enabled = watch::Sender::new(true);
    update(
        &enabled,
        until_answered(|| kubernetes.mtls(namespace)).await,
    );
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
) -> Result<(), !> {
    let mut changes = pin!(kubernetes.configuration(&namespace));
    let mut is_watched = false;
    let mut is_current = false;
    loop {
        tokio::select! {
            () = stopping.cancelled() => return Ok(()),
            () = sleep(POLL_INTERVAL), if !(is_watched && is_current) => {}
            Some(change) = changes.next() => is_watched = change.is_some(),
        }
        let read = kubernetes.mtls(&namespace).await;
        is_current = read.is_ok();
        update(&enabled, read);
    }
}

fn update(enabled: &watch::Sender<bool>, read: Result<bool, CallError>) {
    match read {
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
