//! Gets this process's SVID from sentry, and renews it.

use std::{
    path::PathBuf,
    sync::Arc,
    time::{Duration, SystemTime},
};

use rustls::ClientConfig;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use trilby_identity_core::{TrustDomain, Workload, WorkloadError};
use trilby_runtime::{Backoff, Process, chain, now};

use crate::{Identity, KeyKind, TrustAnchors, sentry, tls};

/// The name of sentry among the control plane's SPIFFE IDs.
const SENTRY: &str = "dapr-sentry";
/// The clock is read at least this often, since it may jump.
const CLOCK_INTERVAL: Duration = Duration::from_mins(1);
/// Between attempts at the first SVID. Short to the end: at a first install the control plane is
/// ready when the last of these is over.
const FIRST_WAIT: Duration = Duration::from_millis(100);
const LONGEST_WAIT: Duration = Duration::from_secs(1);
/// After a failed renewal, while the old SVID still serves.
const RENEWAL_RETRY: Duration = Duration::from_secs(10);
/// Between two renewals at least, however short a life sentry gives.
const SHORTEST_WAIT: Duration = Duration::from_secs(1);

/// Who asks which sentry for what.
#[derive(Clone, Debug)]
pub struct Request {
    /// The service's name, such as `dapr-operator`.
    pub app_id: &'static str,
    /// The namespace of the control plane, sentry's too.
    pub namespace: String,
    /// The trust domain of the control plane.
    pub trust_domain: TrustDomain,
    /// Where sentry is, `host:port`.
    pub sentry_address: String,
    /// The kind of key to make.
    pub key: KeyKind,
    /// Whether the process runs in Kubernetes, where a service account's token proves who it is.
    pub kubernetes: bool,
    /// The file of a token that proves it, instead of the one that the environment names.
    pub token_file: Option<PathBuf>,
}

/// Why no provider could be made.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ProviderError {
    /// The namespace is not legal in a SPIFFE ID.
    #[error("sentry has no SPIFFE ID in this namespace")]
    Sentry(#[from] WorkloadError),
    /// No TLS.
    #[error("TLS to sentry could not be set up")]
    Tls(#[from] rustls::Error),
}

/// Keeps an [`Identity`] filled.
#[derive(Debug)]
pub struct Provider {
    request: Request,
    anchors: TrustAnchors,
    identity: Identity,
    tls: Arc<ClientConfig>,
}

// === impl Provider ===

impl Provider {
    /// A provider that does nothing until it runs.
    ///
    /// # Errors
    /// If the namespace makes no SPIFFE ID for sentry.
    pub fn new(request: Request, anchors: TrustAnchors) -> Result<Self, ProviderError> {
        let domain = request.trust_domain.clone();
        let sentry = Workload::new(domain, &*request.namespace, SENTRY).spiffe_id()?;
        let tls = tls::client(None, &anchors, sentry)?;
        Ok(Self {
            request,
            anchors,
            identity: Identity::empty(),
            tls,
        })
    }

    /// The identity that this provider fills.
    pub fn identity(&self) -> Identity {
        self.identity.clone()
    }

    /// Gets an identity in a task of `process`, as [`run`](Self::run) does.
    pub fn spawn(self, process: &Process) -> Identity {
        let (identity, stopping) = (self.identity(), process.stopping());
        let task = async move { self.run(stopping).await };
        process.spawn_until_stopping("identity", task);
        identity
    }

    /// Gets the first SVID, then renews it at half of its life, until `stopping`.
    ///
    /// Sentry may come up later than this process, and may refuse at first what it has not heard
    /// of yet; so every failure is logged and tried again, the first SVID with growing waits.
    pub async fn run(self, stopping: CancellationToken) {
        tokio::select! {
            () = stopping.cancelled() => {}
            () = self.keep() => {}
        }
    }

    async fn keep(&self) {
        self.anchors.ready().await;
        let mut waits = Backoff::new(FIRST_WAIT, LONGEST_WAIT);
        loop {
            match sentry::fetch(&self.request, self.tls.clone()).await {
                Ok(svid) => {
                    tracing::info!(spiffe_id = %svid.spiffe_id(), "got an identity from sentry");
                    let renew_at = renewal(svid.renew_at(), svid.not_after(), now().into());
                    self.identity.set(svid);
                    sleep_until(renew_at).await;
                }
                Err(error) => {
                    let error = chain(&error);
                    tracing::error!(error, "cannot get an identity from sentry; retrying");
                    sleep(self.wait(&mut waits)).await;
                }
            }
        }
    }

    fn wait(&self, waits: &mut Backoff) -> Duration {
        match self.identity.current() {
            Some(_) => RENEWAL_RETRY,
            None => waits.next_wait(),
        }
    }
}

/// At half of the validity. That can be over from the start, where clocks differ or a certificate
/// is back-dated further than it lasts; then after a third of what is left.
fn renewal(half: SystemTime, end: SystemTime, now: SystemTime) -> SystemTime {
    let left = end.duration_since(now).unwrap_or_default();
    half.max(now + (left / 3).max(SHORTEST_WAIT))
}

async fn sleep_until(time: SystemTime) {
    while let Ok(left) = time.duration_since(now().into()) {
        sleep(left.min(CLOCK_INTERVAL)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn never_renews_without_a_pause() {
        let now = SystemTime::now();
        let (minutes, seconds) = (Duration::from_mins, Duration::from_secs);
        let in_time = renewal(now + minutes(30), now + minutes(65), now);
        assert_eq!(in_time, now + minutes(30));
        let back_dated = renewal(now - minutes(3), now + minutes(9), now);
        assert_eq!(back_dated, now + minutes(3));
        let ended = renewal(now - minutes(9), now - minutes(1), now);
        assert_eq!(ended, now + seconds(1));
    }
}
