//! Leader election with a `coordination.k8s.io/v1` Lease. At most one candidate holds the Lease at
//! a time.

mod candidate;
mod leader;

use std::{pin::Pin, time::Duration};

use futures::{Stream, StreamExt};
use k8s_openapi::api::coordination::v1::Lease;
use kube::{
    Api,
    api::{ListParams, PostParams},
};
use tokio::time::{Instant, error::Elapsed, sleep_until, timeout_at};
use trilby_runtime::{Health, chain};

use super::{Event, watch};

pub use candidate::{Candidate, Step};
pub use leader::{Leadership, LeaseError, campaign};

/// Timeout for one write of the Lease. A write that times out is retried. controller-runtime, which
/// Dapr's operator uses, allows the same time.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before retrying a failed write of the Lease.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Watches a Lease, and acquires, renews or releases it on behalf of one candidate.
pub struct Election {
    api: Api<Lease>,
    name: String,
    candidate: Candidate,
    health: Health,
    events: Pin<Box<dyn Stream<Item = Event<Lease>> + Send>>,
    known: Option<Lease>,
    /// True if this candidate was the leader when [`Election::changed`] last returned.
    led: bool,
    /// The earliest time for the next write, set after a failed write.
    pause: Option<Instant>,
}

/// An error from writing the Lease.
#[derive(Debug, thiserror::Error)]
enum WriteError {
    #[error(transparent)]
    Api(#[from] kube::Error),
    #[error("timed out waiting for the API server")]
    Timeout(#[from] Elapsed),
}

// === impl Election ===

impl Election {
    /// Creates a candidate for the Lease `name`.
    ///
    /// While `health` reports that a main loop of this process is stalled, the candidate neither
    /// acquires nor renews the Lease. The stalled loop may still act as the leader, so the
    /// candidate does not release the Lease either. The Lease expires instead.
    pub fn new(api: Api<Lease>, name: &str, candidate: Candidate, health: Health) -> Self {
        let by_name = ListParams::default().fields(&format!("metadata.name={name}"));
        Self {
            events: Box::pin(watch(api.clone(), by_name)),
            api,
            name: name.to_owned(),
            candidate,
            health,
            known: None,
            led: false,
            pause: None,
        }
    }

    /// Returns the last observed Lease, or `None` if it does not exist or has not been observed
    /// yet.
    pub fn lease(&self) -> Option<&Lease> {
        self.known.as_ref()
    }

    /// Returns true if the last observed Lease names this candidate as its holder. If the API
    /// server is unreachable, the Lease may have expired since it was observed.
    pub fn holds(&self) -> bool {
        self.candidate.holds()
    }

    /// Returns true if this candidate is the leader. In that case, no other candidate can be the
    /// leader.
    pub fn leads(&self) -> bool {
        self.candidate.leads(Instant::now().into_std())
    }

    /// Returns the last time that this candidate saw another candidate acquire, renew or release
    /// the Lease.
    pub fn other_alive(&self) -> Option<Instant> {
        self.candidate.other_alive().map(Instant::from_std)
    }

    /// Waits until the Lease changes, or this candidate starts or stops leading.
    ///
    /// If `wants` is true, this method creates, acquires and renews the Lease while waiting. If
    /// `wants` is false, the method releases the Lease. This method is cancel safe.
    pub async fn changed(&mut self, wants: bool) {
        while self.led == self.leads() {
            let now = Instant::now();
            let due = match self.candidate.next(wants, now.into_std()) {
                Step::Wait(due) => due.map(Instant::from_std),
                Step::Hold if !self.health.is_live() => {
                    let name = &self.name;
                    let loops = self.health.stalled().join(", ");
                    tracing::warn!(name, loops, "not holding the Lease: main loop is stalled");
                    Some(now + RETRY_DELAY)
                }
                step if self.pause.is_none_or(|pause| pause <= now) => {
                    if self.write_holder(step == Step::Hold).await {
                        return;
                    }
                    continue;
                }
                _ => self.pause,
            };
            let expiry = if self.led { self.expiry() } else { None };
            let wake = due.into_iter().chain(expiry).min();
            tokio::select! {
                Some(event) = self.events.next() => {
                    if self.handle_event(event) {
                        return;
                    }
                }
                () = sleep_until(wake.unwrap_or(now)), if wake.is_some() => {}
            }
        }
        self.led = !self.led;
    }

    /// Releases the Lease if this candidate holds it. Other candidates then do not have to wait for
    /// the Lease to expire.
    pub async fn release(&mut self) {
        // The first attempt may conflict with a renewal whose response was never awaited.
        for _ in 0..2 {
            if self.holds() {
                self.write_holder(false).await;
            }
        }
    }

    /// Returns the time at which this candidate stops leading unless it renews the Lease.
    fn expiry(&self) -> Option<Instant> {
        self.candidate.leads_until().map(Instant::from_std)
    }

    async fn write_holder(&mut self, holds: bool) -> bool {
        let spec = self.candidate.written(holds, trilby_runtime::now());
        self.write(|lease| lease.spec = Some(spec)).await
    }

    /// Applies `change` to the Lease and writes it. Returns true if the observed Lease changed.
    async fn write(&mut self, change: impl FnOnce(&mut Lease)) -> bool {
        let mut lease = self.known.clone().unwrap_or_default();
        lease.metadata.name = Some(self.name.clone());
        change(&mut lease);
        let sent = Instant::now();
        // Leadership expires by the local clock, so do not wait for the API server beyond that
        // time.
        let latest = sent + WRITE_TIMEOUT;
        let expiry = self.expiry();
        let deadline = expiry
            .filter(|expiry| *expiry > sent)
            .map_or(latest, |expiry| expiry.min(latest));
        let response = timeout_at(deadline, send(&self.api, &self.name, &lease)).await;
        match response
            .map_err(WriteError::from)
            .and_then(|result| Ok(result?))
        {
            Ok((lease, is_written)) => {
                self.pause = None;
                let changed = self.observe(lease);
                if is_written && self.holds() {
                    self.candidate.renewed(sent.into_std());
                }
                changed
            }
            Err(error) => {
                let error = chain(&error);
                let name = &self.name;
                tracing::warn!(error, name, "failed to write Lease; retrying");
                self.pause = Some(Instant::now() + RETRY_DELAY);
                false
            }
        }
    }

    fn handle_event(&mut self, event: Event<Lease>) -> bool {
        match event {
            Event::Reset(leases) => self.observe(leases.into_iter().next()),
            Event::Apply(lease) => self.observe(Some(lease)),
            Event::Delete(_) => self.observe(None),
        }
    }

    /// Records the observed state of the Lease, and returns true if the state changed. Ignores
    /// stale versions, because a watch event may be older than the response to a write.
    fn observe(&mut self, lease: Option<Lease>) -> bool {
        if let (Some(known), Some(lease)) = (&self.known, &lease)
            && version(lease) < version(known)
            && known.metadata.uid == lease.metadata.uid
        {
            return false;
        }
        let spec = lease.as_ref().and_then(|lease| lease.spec.as_ref());
        self.candidate.observe(spec, Instant::now().into_std());
        let changed = self.known != lease;
        self.known = lease;
        changed
    }
}

/// Creates or replaces the Lease. Returns the current Lease and a flag that is true if the write
/// succeeded. The flag is false if another client wrote or deleted the Lease first.
async fn send(
    api: &Api<Lease>,
    name: &str,
    lease: &Lease,
) -> Result<(Option<Lease>, bool), kube::Error> {
    let params = PostParams::default();
    let written = match lease.metadata.resource_version {
        Some(_) => api.replace(name, &params, lease).await,
        None => api.create(&params, lease).await,
    };
    match written {
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => {
            Ok((api.get_opt(name).await?, false))
        }
        written => Ok((Some(written?), true)),
    }
}

fn version(lease: &Lease) -> Option<u64> {
    lease.metadata.resource_version.as_ref()?.parse().ok()
}
