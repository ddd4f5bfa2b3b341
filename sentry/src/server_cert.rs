//! Sentry's own certificate, and the watch over its authority's store.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result};
use rustls_pki_types::PrivateKeyDer;
use tokio::time::{Instant, MissedTickBehavior, interval};
use trilby_identity::{Identity, Svid};
use trilby_identity_core::Workload;
use trilby_runtime::{FileWatch, chain};
use trilby_sentry_core::{CertificateSpec, PrivateKey, PublicKey, Random as _, Validity, key};
use zeroize::Zeroizing;

use crate::{authority::Authority, kubernetes::Pods, metrics::Metrics, random::SystemRandom};

/// How often the clock and the files are read.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How often the store is read without a hint, and a rotation goes on. In a cluster the files
/// arrive about a minute after the Secret changed, and a `ConfigMap` that somebody edited gives no
/// hint.
const RECONCILE_INTERVAL: Duration = Duration::from_mins(1);

/// Keeps sentry's own certificate fresh, and its authority in line with the store.
pub struct ServerCert {
    authority: Arc<Authority>,
    identity: Identity,
    workload: Workload,
    validity: Validity,
    metrics: Metrics,
    files: FileWatch,
    pods: Option<Arc<Pods>>,
}

// === impl ServerCert ===

impl ServerCert {
    /// Issues the first certificate.
    ///
    /// # Errors
    /// If it could not be issued.
    pub fn new(
        authority: Arc<Authority>,
        workload: Workload,
        validity: Validity,
        metrics: Metrics,
        files: FileWatch,
        pods: Option<Arc<Pods>>,
    ) -> Result<Self> {
        let cert = Self {
            authority,
            identity: Identity::empty(),
            workload,
            validity,
            metrics,
            files,
            pods,
        };
        cert.issue()
            .context("sentry could not issue its own certificate")?;
        Ok(cert)
    }

    /// Where servers find the certificate.
    pub fn identity(&self) -> Identity {
        self.identity.clone()
    }

    /// Renews and reconciles, for ever. Failures are logged and tried again: what is in use goes on
    /// being used.
    pub async fn run(mut self) {
        let mut ticks = interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut last_step, mut is_due) = (Instant::now(), false);
        loop {
            ticks.tick().await;
            let rotates = last_step.elapsed() >= RECONCILE_INTERVAL;
            last_step = if rotates { Instant::now() } else { last_step };
            if self.files.changed().await || rotates {
                is_due |= self.reconcile(rotates).await;
            }
            let issued = (is_due || self.is_due()).then(|| self.issue());
            is_due = matches!(issued, Some(Err(_)));
            if let Some(Err(error)) = issued {
                self.metrics.server_cert_failed();
                let error = chain(&*error);
                tracing::error!(error, "sentry could not renew its own certificate");
            }
        }
    }

    /// Whether the authority is another one now.
    async fn reconcile(&self, rotates: bool) -> bool {
        let reconciled = if rotates {
            let known = self.pods.as_ref().and_then(|pods| pods.roots());
            self.authority.rotate(known.as_deref()).await
        } else {
            self.authority.reload().await
        };
        reconciled.unwrap_or_else(|error| {
            let error = chain(&*error);
            let text = "the trust bundle could not be reloaded; using the old one";
            tracing::error!(error, "{text}");
            false
        })
    }

    /// At half of its life, as every client of sentry renews.
    fn is_due(&self) -> bool {
        let svid = self.identity.current();
        svid.is_none_or(|svid| SystemTime::from(trilby_runtime::now()) >= svid.renew_at())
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
        let (ca, now) = (self.authority.current(), trilby_runtime::now());
        let issued = ca.bundle.issue(&spec, self.validity, now, &SystemRandom)?;
        let pkcs8 = key::ed25519_pkcs8(&seed);
        let key = PrivateKeyDer::Pkcs8(pkcs8.as_slice().into());
        self.identity.set(Svid::new(issued.chain, &key)?);
        Ok(())
    }
}
