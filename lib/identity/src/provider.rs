//! Obtains this process's SVID (workload certificate) from sentry and renews it.

use std::{
    ops::Range,
    sync::Arc,
    time::{Duration, SystemTime},
};

use rustls::ClientConfig;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use trilby_identity_core::{Workload, WorkloadError};
use trilby_runtime::{Backoff, Process, chain, now};

use crate::{Identity, Request, TrustAnchors, sentry, tls};

/// The app ID in sentry's SPIFFE ID.
const SENTRY: &str = "dapr-sentry";
/// Maximum interval between two reads of the wall clock during the wait for a certificate renewal.
/// The wall clock is read repeatedly because it may jump.
const CLOCK_INTERVAL: Duration = Duration::from_secs(10);
/// Initial and maximum backoff between attempts to get the first SVID (workload certificate). The
/// maximum is short, because a long backoff would delay the control plane's readiness on a first
/// install.
const INITIAL_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(1);
/// Delay before retrying a failed certificate renewal. The old certificate stays in use during the
/// delay.
const RENEWAL_RETRY: Duration = Duration::from_secs(10);
/// Minimum interval between certificate renewals. Applies even if sentry issues certificates with a
/// very short lifetime.
const MIN_RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

/// An error from creating a [`Provider`].
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ProviderError {
    /// The namespace is not valid in a SPIFFE ID.
    #[error("failed to build sentry's SPIFFE ID from the namespace")]
    Sentry(#[from] WorkloadError),
    /// The TLS client configuration cannot be built.
    #[error("failed to configure TLS for the connection to sentry")]
    Tls(#[from] rustls::Error),
}

/// Obtains SVIDs (workload certificates) from sentry, so that an [`Identity`] always has a valid
/// one.
#[derive(Debug)]
pub struct Provider {
    request: Request,
    anchors: TrustAnchors,
    identity: Identity,
    tls: Arc<ClientConfig>,
}

// === impl Provider ===

impl Provider {
    /// Creates a provider. It does not contact sentry until [`run`](Self::run) is called.
    ///
    /// # Errors
    /// Fails if the namespace is not valid in a SPIFFE ID, or the TLS configuration cannot be
    /// built.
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

    /// Returns the [`Identity`] that this provider updates.
    pub fn identity(&self) -> Identity {
        self.identity.clone()
    }

    /// Spawns [`run`](Self::run) as a task of `process`. Returns the [`Identity`] that the task
    /// updates.
    pub fn spawn(self, process: &Process) -> Identity {
        let identity = self.identity();
        let stopping = process.stopping();
        let task = async move { self.run(stopping).await };
        process.spawn_until_stopping("identity", task);
        identity
    }

    /// Obtains the first SVID (workload certificate), then renews each SVID halfway through its
    /// lifetime. Runs until `stopping` is canceled.
    ///
    /// Every failure is logged and retried. Failures are expected if sentry starts later than this
    /// process or does not know the workload yet. Retries for the first SVID use exponential
    /// backoff.
    pub async fn run(self, stopping: CancellationToken) {
        tokio::select! {
            () = stopping.cancelled() => {}
            () = self.renew_forever() => {}
        }
    }

    async fn renew_forever(&self) {
        self.anchors.ready().await;
        let mut backoff = Backoff::new(INITIAL_BACKOFF, MAX_BACKOFF);
        loop {
            match sentry::fetch(&self.request, self.tls.clone()).await {
                Ok(svid) => {
                    tracing::info!(spiffe_id = %svid.spiffe_id(), "obtained an identity from sentry");
                    let renew_at = renewal(svid.renew_at(), svid.not_after(), now().into());
                    let not_before = svid.not_before();
                    self.identity.set(svid);
                    wait_for_renewal(not_before..renew_at, || now().into()).await;
                }
                Err(error) => {
                    let error = chain(&error);
                    tracing::error!(error, "failed to obtain an identity from sentry; retrying");
                    sleep(self.retry_delay(&mut backoff)).await;
                }
            }
        }
    }

    fn retry_delay(&self, backoff: &mut Backoff) -> Duration {
        match self.identity.current() {
            Some(_) => RENEWAL_RETRY,
            None => backoff.next_wait(),
        }
    }
}

/// Returns the time at which to renew a certificate.
///
/// The time is normally `half`, the midpoint of the validity period. However, renewal always waits
/// for at least a third of the remaining lifetime, because the midpoint may already have passed.
/// That happens if clocks are skewed, or if the certificate is backdated by more than its remaining
/// lifetime.
fn renewal(half: SystemTime, end: SystemTime, now: SystemTime) -> SystemTime {
    let left = end.duration_since(now).unwrap_or_default();
    half.max(now + (left / 3).max(MIN_RENEWAL_INTERVAL))
}

/// Waits until `clock` is outside `usable`, which lasts from the start of a certificate's validity
/// until its renewal.
///
/// The clock is before that start if sentry's clock was ahead when it issued the certificate. Peers
/// reject such a certificate, so it is replaced without waiting for the regular renewal.
async fn wait_for_renewal(usable: Range<SystemTime>, clock: impl Fn() -> SystemTime) {
    while let Ok(left) = usable.end.duration_since(clock()) {
        sleep(left.min(CLOCK_INTERVAL)).await;
        if clock() < usable.start {
            tracing::warn!("certificate is not valid yet, so a clock is wrong; renewing it");
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn always_waits_before_renewing() {
        let now = SystemTime::now();
        let minutes = Duration::from_mins;
        let seconds = Duration::from_secs;
        let in_time = renewal(now + minutes(30), now + minutes(65), now);
        assert_eq!(in_time, now + minutes(30));
        let back_dated = renewal(now - minutes(3), now + minutes(9), now);
        assert_eq!(back_dated, now + minutes(3));
        let expired = renewal(now - minutes(9), now - minutes(1), now);
        assert_eq!(expired, now + seconds(1));
    }

    #[tokio::test(start_paused = true)]
    async fn renews_a_certificate_that_is_not_valid_yet() {
        let start = tokio::time::Instant::now();
        let issued = SystemTime::now();
        let usable = issued..issued + Duration::from_hours(12);
        let corrected = || issued - Duration::from_hours(2) + start.elapsed();
        wait_for_renewal(usable, corrected).await;
        assert_eq!(start.elapsed(), CLOCK_INTERVAL);
    }
}
