//! Renews sentry's own server certificate and reconciles the CA with its store.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result};
use rustls_pki_types::PrivateKeyDer;
use tokio::time::Instant;
use trilby_identity::{Identity, Svid};
use trilby_identity_core::Workload;
use trilby_runtime::chain;
use trilby_sentry_core::{CertificateSpec, PrivateKey, PublicKey, Random as _, Validity, key};
use zeroize::Zeroizing;

use crate::{
    authority::Authority, kubernetes::Pods, metrics::Metrics, random::SystemRandom, store::Changes,
};

/// How often sentry checks whether the credential files have changed and whether its certificate is
/// due for renewal.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Interval between checks for rotation steps, which become due with time.
const ROTATION_INTERVAL: Duration = Duration::from_mins(1);

/// Background task that renews sentry's own certificate and keeps the CA in sync with its store.
pub struct ServerCert {
    authority: Arc<Authority>,
    identity: Identity,
    workload: Workload,
    validity: Validity,
    metrics: Metrics,
    pods: Option<Arc<Pods>>,
}

// === impl ServerCert ===

impl ServerCert {
    /// Issues sentry's initial server certificate.
    ///
    /// # Errors
    /// Fails if the CA has expired, sentry's SPIFFE ID is invalid, or signing fails.
    pub fn new(
        authority: Arc<Authority>,
        workload: Workload,
        validity: Validity,
        metrics: Metrics,
        pods: Option<Arc<Pods>>,
    ) -> Result<Self> {
        let cert = Self {
            authority,
            identity: Identity::empty(),
            workload,
            validity,
            metrics,
            pods,
        };
        cert.issue()
            .context("failed to issue sentry's server certificate")?;
        Ok(cert)
    }

    /// Returns a handle through which TLS servers get the current certificate.
    pub fn identity(&self) -> Identity {
        self.identity.clone()
    }

    /// Renews the certificate and reconciles the CA until the task is cancelled. Failures are
    /// logged and retried, and the current certificate and CA stay in use.
    pub async fn run(self, mut changes: Changes) {
        let mut last_step = Instant::now();
        let mut is_due = false;
        loop {
            let has_changed = changes.within(POLL_INTERVAL).await;
            let rotates = last_step.elapsed() >= ROTATION_INTERVAL;
            last_step = if rotates { Instant::now() } else { last_step };
            if has_changed || rotates {
                is_due |= self.reconcile(rotates).await;
            }
            let issued = (is_due || self.is_due()).then(|| self.issue());
            is_due = matches!(issued, Some(Err(_)));
            if let Some(Err(error)) = issued {
                self.metrics.server_cert_failed();
                let error = chain(&*error);
                tracing::error!(error, "failed to renew sentry's server certificate");
            }
        }
    }

    /// Reconciles the CA and returns true if it changed.
    async fn reconcile(&self, rotates: bool) -> bool {
        let reconciled = if rotates {
            let known = self.pods.as_ref().and_then(|pods| pods.roots());
            self.authority.rotate(known.as_deref()).await
        } else {
            self.authority.reload().await
        };
        reconciled.unwrap_or_else(|error| {
            let error = chain(&*error);
            let text = "failed to reload the trust bundle; keeping the previous one";
            tracing::error!(error, "{text}");
            false
        })
    }

    /// Returns true once half of the certificate's lifetime has passed. Sentry's clients use the
    /// same rule to renew their certificates.
    fn is_due(&self) -> bool {
        let svid = self.identity.current();
        let now = SystemTime::from(trilby_runtime::now());
        // After the clock is set back, the certificate may not be valid yet.
        svid.is_none_or(|svid| !(svid.not_before()..svid.renew_at()).contains(&now))
    }

    fn issue(&self) -> Result<()> {
        let mut seed = Zeroizing::new([0; 32]);
        SystemRandom.fill(seed.as_mut())?;
        let spec = CertificateSpec {
            public_key: &PublicKey::from(&PrivateKey::ed25519(&seed)?),
            workload: &self.workload,
            dns: &[],
            images: &[],
        };
        let ca = self.authority.current();
        let now = trilby_runtime::now();
        let issued = ca.bundle.issue(&spec, self.validity, now, &SystemRandom)?;
        let pkcs8 = key::ed25519_pkcs8(&seed);
        let key = PrivateKeyDer::Pkcs8(pkcs8.as_slice().into());
        self.identity.set(Svid::new(issued.chain, &key)?);
        Ok(())
    }
}
