//! The certificate authority in use, kept in line with its store.

use std::sync::Arc;

use anyhow::{Result, bail};
use arc_swap::ArcSwap;
use trilby_sentry_core::{
    Ca, CaConfig,
    reconcile::{self, Inputs, Origin, Plan},
    rotation::KnownRoots,
};

use crate::{metrics::Metrics, random::SystemRandom, store::Store};

/// Several replicas may write at once; one wins, the others read again.
const MAX_ATTEMPTS: usize = 5;

/// The certificate authority in use. Signing threads read it without a lock while it is replaced.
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
    /// Takes the authority from the store; generates one if the store is empty.
    ///
    /// # Errors
    /// If the store can't be used, or holds something that is no authority.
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

    /// What signs now.
    pub fn current(&self) -> Arc<Ca> {
        self.current.load_full()
    }

    /// Brings what is in use and the store in line, and says whether something else is in use now.
    /// If this fails, the authority in use stays.
    ///
    /// # Errors
    /// As [`Authority::open`].
    pub async fn reload(&self) -> Result<bool> {
        self.reconcile(false, None).await
    }

    /// The same, and takes the steps of a rotation that are due. `known` is what each running
    /// sidecar knows, once that is known.
    ///
    /// # Errors
    /// As [`Authority::open`].
    pub async fn rotate(&self, known: Option<&[KnownRoots]>) -> Result<bool> {
        self.reconcile(true, known).await
    }

    async fn reconcile(&self, rotates: bool, known: Option<&[KnownRoots]>) -> Result<bool> {
        let in_use = self.current();
        let ca = self.context.reconcile(Some(&in_use), rotates, known);
        let ca = ca.await?;
        let is_new = !ca.is_same(&in_use);
        // Even if only what is remembered changed: the Secret may lose it.
        self.current.store(Arc::new(ca));
        Ok(is_new)
    }
}

// === impl Context ===

impl Context {
    /// Reads, has it decided, and carries that out, until nobody else writes meanwhile.
    async fn reconcile(
        &self,
        in_use: Option<&Ca>,
        rotates: bool,
        known: Option<&[KnownRoots]>,
    ) -> Result<Ca> {
        for _ in 0..MAX_ATTEMPTS {
            let (observed, read) = self.store.read().await?;
            let now = trilby_runtime::now();
            let plan = {
                // Apart, since randomness can't move between threads.
                let inputs = Inputs {
                    config: &self.config,
                    in_use,
                    rotates,
                    known,
                    now,
                    random: &SystemRandom,
                };
                reconcile::plan(&observed, &inputs)?
            };
            let cluster = observed.cluster.as_ref();
            let forgets = cluster.is_some_and(|cluster| cluster.request.forget);
            if plan.origin == Origin::New
                && !forgets
                && let Some(pod) = self.store.dependent_pod(now).await?
            {
                bail!(
                    "Secret dapr-trust-bundle is empty, but the control plane and the sidecar of \
                     pod {pod} still use the CA that it held, and a new one would cut them off: \
                     restore the Secret (with Helm, repeat the release with its dapr_sentry.tls \
                     values), or, to start over with a new CA, annotate it with \
                     trilby.dev/forget-roots=true"
                );
            }
            if self.store.write(&plan, read).await? {
                self.notify(&plan, in_use).await;
                return Ok(plan.ca);
            }
        }
        bail!("the trust bundle kept changing while it was written")
    }

    async fn notify(&self, plan: &Plan, in_use: Option<&Ca>) {
        if plan.origin != Origin::Store {
            tracing::warn!(origin = ?plan.origin, "the trust bundle was missing; wrote one");
        }
        if plan.origin != Origin::Store || in_use.is_some_and(|ca| !ca.is_same(&plan.ca)) {
            self.metrics.bundle_changed.inc();
        }
        self.metrics.bundle(&plan.ca);
        for event in &plan.events {
            let (reason, note) = (event.reason, &event.note);
            if event.is_warning {
                tracing::warn!(reason, "{note}");
            } else {
                tracing::info!(reason, "{note}");
            }
            self.metrics.bundle_event(reason);
            self.store.notify(event).await;
        }
    }
}
