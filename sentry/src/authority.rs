//! Holds the active CA and keeps it in sync with its store.

use std::sync::Arc;

use anyhow::{Result, bail};
use arc_swap::ArcSwap;
use jiff::{SignedDuration, Timestamp};
use tracing::Instrument;
use trilby_runtime::reconcile_span;
use trilby_sentry_core::{
    Ca, CaConfig,
    ca::KnownRoots,
    reconcile::{self, Inputs, Origin, Plan},
};

use crate::{metrics::Metrics, random::SystemRandom, store::Store};

/// Maximum number of attempts to reconcile the CA. When several replicas write concurrently, one
/// succeeds and the others read the store again.
const MAX_ATTEMPTS: usize = 5;
/// The `Date` header has whole seconds, so it can be this much behind a correct clock.
const DATE_PRECISION: SignedDuration = SignedDuration::from_secs(1);

/// Holds the active CA. Request handlers read the CA without locking, even while the CA is being
/// replaced.
pub struct Authority {
    context: Context,
    current: ArcSwap<Ca>,
}

struct Context {
    store: Store,
    config: CaConfig,
    metrics: Metrics,
}

// === impl Authority ===

impl Authority {
    /// Loads the CA from the store, or generates one if the store is empty.
    ///
    /// # Errors
    /// Fails if the store cannot be read or written, or holds an invalid or incomplete trust
    /// bundle. Also fails if the Secret does not exist, or is empty while sidecars still depend on
    /// the lost CA.
    pub async fn open(store: Store, config: CaConfig, metrics: Metrics) -> Result<Self> {
        let context = Context {
            store,
            config,
            metrics,
        };
        let ca = context.reconcile(None, false, None).await?;
        let current = ArcSwap::from_pointee(ca);
        Ok(Self { context, current })
    }

    /// Returns the active CA.
    pub fn current(&self) -> Arc<Ca> {
        self.current.load_full()
    }

    /// Reconciles the active CA with the store, and returns true if the active CA changed. On
    /// failure, the previous CA stays active.
    ///
    /// # Errors
    /// Fails for the same reasons as [`Authority::open`].
    pub async fn reload(&self) -> Result<bool> {
        self.reconcile(false, None).await
    }

    /// Reconciles the CA like [`Authority::reload`], and also performs the rotation steps that are
    /// due.
    ///
    /// `known` holds the sets of root certificates that running sidecars trust. It is `None` until
    /// the pods have been listed.
    ///
    /// # Errors
    /// Fails for the same reasons as [`Authority::open`].
    pub async fn rotate(&self, known: Option<&[KnownRoots]>) -> Result<bool> {
        self.reconcile(true, known).await
    }

    async fn reconcile(&self, rotates: bool, known: Option<&[KnownRoots]>) -> Result<bool> {
        let in_use = self.current();
        let ca = self.context.reconcile(Some(&in_use), rotates, known);
        let ca = ca
            .instrument(reconcile_span("ca", "dapr-trust-bundle"))
            .await?;
        let is_new = !ca.is_same(&in_use);
        // Store the CA even if only its rotation state changed, in case the Secret loses that
        // state.
        self.current.store(Arc::new(ca));
        Ok(is_new)
    }
}

// === impl Context ===

impl Context {
    /// Reads the store, computes a plan and applies it. Retries if the write conflicts with another
    /// writer.
    async fn reconcile(
        &self,
        in_use: Option<&Ca>,
        rotates: bool,
        known: Option<&[KnownRoots]>,
    ) -> Result<Ca> {
        for _ in 0..MAX_ATTEMPTS {
            let (observed, objects) = self.store.read().await?;
            if in_use.is_some() {
                self.store.ensure_not_just_deleted(&objects)?;
            }
            let plan_at = |now| {
                let inputs = Inputs {
                    config: &self.config,
                    in_use,
                    rotates,
                    known,
                    now,
                    random: &SystemRandom,
                };
                reconcile::plan(&observed, &inputs)
            };
            let mut now = trilby_runtime::now();
            let mut plan = plan_at(now)?;
            if !plan.store.is_empty()
                && let Some(earlier) = self.earlier_time(now).await?
            {
                now = earlier;
                plan = plan_at(now)?;
            }
            if plan.origin == Origin::New {
                self.store.ensure_no_earlier_ca(&objects, now).await?;
            }
            if self.store.write(&plan, objects).await? {
                self.notify(&plan, in_use).await;
                return Ok(plan.ca);
            }
        }
        bail!("failed to write the trust bundle: too many conflicting updates")
    }

    /// Returns the API server's time if `now` is ahead of it by more than the allowed skew.
    ///
    /// A change of the CA cannot be undone, and a CA from the future is invalid everywhere. A clock
    /// that is behind only delays a rotation, so the earlier of the two clocks is the safe one.
    async fn earlier_time(&self, now: Timestamp) -> Result<Option<Timestamp>> {
        let skew = SignedDuration::from_nanos(self.config.profile.skew.as_nanos());
        let is_earlier = |time: &Timestamp| now.duration_since(*time) > skew.max(DATE_PRECISION);
        let earlier = self.store.time().await?.filter(is_earlier);
        if let Some(api_server_time) = earlier {
            tracing::warn!(
                %api_server_time,
                "this node's clock is ahead of the API server's, so the CA follows the API server's \
                 clock; synchronize both with NTP"
            );
        }
        Ok(earlier)
    }

    async fn notify(&self, plan: &Plan, in_use: Option<&Ca>) {
        if plan.origin != Origin::Store {
            tracing::warn!(origin = ?plan.origin, "no trust bundle found; wrote a new or restored one");
        }
        if plan.origin != Origin::Store || in_use.is_some_and(|ca| !ca.is_same(&plan.ca)) {
            self.metrics.bundle_changed.inc();
        }
        self.metrics.bundle(&plan.ca);
        for event in &plan.events {
            let reason = event.reason.name();
            let note = &event.note;
            if event.is_warning() {
                tracing::warn!(reason, "{note}");
            } else {
                tracing::info!(reason, "{note}");
            }
            self.metrics.bundle_event(reason);
            self.store.notify(event).await;
        }
    }
}
