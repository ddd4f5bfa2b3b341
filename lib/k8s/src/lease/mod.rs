//! A `coordination.k8s.io/v1` Lease, which one candidate holds at a time.

mod candidate;
mod leader;

use std::{pin::Pin, time::Duration};

use futures::{Stream, StreamExt};
use k8s_openapi::api::coordination::v1::Lease;
use kube::{
    Api, ResourceExt,
    api::{ListParams, PostParams},
};
use tokio::time::{Instant, error::Elapsed, sleep_until, timeout_at};
use trilby_runtime::{Health, chain};

use super::{Event, watch};

pub use candidate::{Candidate, Step};
pub use leader::{Leadership, LeaseError, campaign};

/// A write that has no answer after this is given up and repeated.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);
/// From a write that failed to the next.
const RETRY: Duration = Duration::from_secs(1);

/// A Lease that is followed, and held where that is wanted.
pub struct Election {
    api: Api<Lease>,
    name: String,
    candidate: Candidate,
    health: Health,
    events: Pin<Box<dyn Stream<Item = Event<Lease>> + Send>>,
    known: Option<Lease>,
    /// Whether this candidate led when [`Election::changed`] last returned.
    led: bool,
    /// Nothing is written before then.
    pause: Option<Instant>,
}

/// Why a Lease was not written.
#[derive(Debug, thiserror::Error)]
enum WriteError {
    #[error(transparent)]
    Api(#[from] kube::Error),
    #[error("no answer from the API server")]
    Timeout(#[from] Elapsed),
}

// === impl Election ===

impl Election {
    /// Creates a candidate for the Lease `name`.
    ///
    /// The candidate neither acquires nor renews the Lease while `health` is not live. It lets the
    /// Lease expire instead of releasing it, because the stalled loop may still act as the leader.
    pub fn new(api: Api<Lease>, name: &str, candidate: Candidate, health: Health) -> Self {
        let one = ListParams::default().fields(&format!("metadata.name={name}"));
        Self {
            events: Box::pin(watch(api.clone(), one)),
            api,
            name: name.to_owned(),
            candidate,
            health,
            known: None,
            led: false,
            pause: None,
        }
    }

    /// The Lease as it was last heard of; `None` if it does not exist, as far as is known.
    pub fn lease(&self) -> Option<&Lease> {
        self.known.as_ref()
    }

    /// Whether the Lease names this candidate. It may be over if the API server is out of reach.
    pub fn holds(&self) -> bool {
        self.candidate.holds()
    }

    /// Whether this candidate leads, and no other.
    pub fn leads(&self) -> bool {
        self.candidate.leads(Instant::now().into_std())
    }

    /// When another holder last showed that it is alive.
    pub fn other_alive(&self) -> Option<Instant> {
        self.candidate.other_alive().map(Instant::from_std)
    }

    /// Waits until the Lease is another, or until this candidate begins or ceases to lead.
    /// Meanwhile takes and renews the Lease if this candidate `wants` it, creating it if need be,
    /// or else gives it up. Nothing is lost if the wait is given up.
    pub async fn changed(&mut self, wants: bool) {
        while self.led == self.leads() {
            let now = Instant::now();
            let due = match self.candidate.next(wants, now.into_std()) {
                Step::Wait(due) => due.map(Instant::from_std),
                Step::Hold if !self.health.is_live() => {
                    let (name, loops) = (&self.name, self.health.stalled().join(", "));
                    tracing::warn!(name, loops, "not holding the Lease: main loop is stalled");
                    Some(now + RETRY)
                }
                step if self.pause.is_none_or(|pause| pause <= now) => {
                    if self.write_holder(step == Step::Hold).await {
                        return;
                    }
                    continue;
                }
                _ => self.pause,
            };
            let wake = due
                .into_iter()
                .chain(self.ends().filter(|_| self.led))
                .min();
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

    /// Tries once to annotate the Lease; what became of that is seen in it. Failures are logged,
    /// and the next attempt waits a little.
    pub async fn annotate(&mut self, key: &str, value: String) {
        if let Some(pause) = self.pause {
            sleep_until(pause).await;
        }
        let annotate =
            |lease: &mut Lease| _ = lease.annotations_mut().insert(key.to_owned(), value);
        self.write(annotate).await;
    }

    /// Gives the Lease up if this candidate holds it; otherwise others would have to wait.
    pub async fn release(&mut self) {
        // The first may fail because of a renewal whose answer was not awaited.
        for _ in 0..2 {
            if self.holds() {
                self.write_holder(false).await;
            }
        }
    }

    /// Until when this candidate leads if it renews no more.
    fn ends(&self) -> Option<Instant> {
        self.candidate.leads_until().map(Instant::from_std)
    }

    async fn write_holder(&mut self, holds: bool) -> bool {
        let spec = self.candidate.written(holds, trilby_runtime::now());
        self.write(|lease| lease.spec = Some(spec)).await
    }

    /// Whether the Lease is known to be another than before.
    async fn write(&mut self, change: impl FnOnce(&mut Lease)) -> bool {
        let mut lease = self.known.clone().unwrap_or_default();
        lease.metadata.name = Some(self.name.clone());
        change(&mut lease);
        let sent = Instant::now();
        // Leadership ends by the clock, not when the API server says so.
        let (longest, ends) = (sent + WRITE_TIMEOUT, self.ends());
        let deadline = ends
            .filter(|ends| *ends > sent)
            .map_or(longest, |ends| ends.min(longest));
        let answer = timeout_at(deadline, send(&self.api, &self.name, &lease)).await;
        match answer.map_err(WriteError::from).and_then(|it| Ok(it?)) {
            Ok((lease, is_ours)) => {
                self.pause = None;
                let changed = self.learn(lease);
                if is_ours && self.holds() {
                    self.candidate.renewed(sent.into_std());
                }
                changed
            }
            Err(error) => {
                let (error, name) = (chain(&error), &self.name);
                tracing::warn!(error, name, "cannot write the Lease; retrying");
                self.pause = Some(Instant::now() + RETRY);
                false
            }
        }
    }

    fn handle_event(&mut self, event: Event<Lease>) -> bool {
        match event {
            Event::Reset(leases) => self.learn(leases.into_iter().next()),
            Event::Apply(lease) => self.learn(Some(lease)),
            Event::Delete(_) => self.learn(None),
        }
    }

    /// What a watch tells may be older than what a write answered.
    fn learn(&mut self, lease: Option<Lease>) -> bool {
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

/// The Lease as it is now, and whether it is what was sent. If somebody else wrote first, it is
/// his.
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
