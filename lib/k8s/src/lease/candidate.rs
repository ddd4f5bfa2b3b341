//! Who holds a Lease, as one candidate can know it: without I/O, and by no clock but its own.
//!
//! ```text
//! the holder            renews        leads no more         |
//!                       3 s           2/3 of the duration   |
//! others                                                    take it: the whole duration
//! time since            the last renewal was sent           it was seen
//! ```
//!
//! The holder counts from before it sent a renewal, the others from after they saw it. So it has
//! ceased to lead before anybody else begins, whatever the clocks say and however long requests
//! take.

use std::time::{Duration, Instant};

use k8s_openapi::{
    api::coordination::v1::LeaseSpec, apimachinery::pkg::apis::meta::v1::MicroTime, jiff::Timestamp,
};

/// How often the holder renews the Lease.
const RENEW_EVERY: Duration = Duration::from_secs(3);

/// What is to be done about the Lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Write that this candidate holds it.
    Hold,
    /// Write that nobody does.
    Release,
    /// Nothing until then, or until the Lease is another.
    Wait(Option<Instant>),
}

/// One that may hold the Lease.
#[derive(Debug)]
pub struct Candidate {
    identity: String,
    duration: Duration,
    /// The Lease, and when it was first seen so.
    seen: Option<(LeaseSpec, Instant)>,
    /// When the last renewal that succeeded was sent.
    renewed: Option<Instant>,
    /// When another holder last showed that it is alive.
    other_alive: Option<Instant>,
}

// === impl Candidate ===

impl Candidate {
    /// One that knows nothing of the Lease. `identity` is unlike that of all others; they may take
    /// the Lease `duration` after its last renewal.
    pub fn new(identity: &str, duration: Duration) -> Self {
        Self {
            identity: identity.to_owned(),
            duration,
            seen: None,
            renewed: None,
            other_alive: None,
        }
    }

    /// Takes note of what the Lease says now; nothing, if it does not exist.
    pub fn observe(&mut self, spec: Option<&LeaseSpec>, now: Instant) {
        let spec = spec.cloned().unwrap_or_default();
        match &self.seen {
            Some((seen, _)) if *seen == spec => return,
            Some((seen, _)) => {
                // Whoever gives the Lease up was there until then.
                let shown = holder(&spec).or_else(|| holder(seen));
                if shown.is_some_and(|shown| shown != self.identity) {
                    self.other_alive = Some(now);
                }
            }
            // This may be from long ago, so it shows nothing.
            None => {}
        }
        self.seen = Some((spec, now));
    }

    /// When another holder last showed that it is alive.
    pub fn other_alive(&self) -> Option<Instant> {
        self.other_alive
    }

    /// Takes note that the API server accepted a renewal which was sent at `sent`.
    pub fn renewed(&mut self, sent: Instant) {
        self.renewed = Some(sent);
    }

    /// Whether the Lease names this candidate, as far as it knows. That may be over.
    pub fn holds(&self) -> bool {
        let seen = self.seen.as_ref();
        seen.is_some_and(|(spec, _)| holder(spec) == Some(&self.identity))
    }

    /// Until when this candidate leads if it renews no more. Nobody else does before that.
    pub fn leads_until(&self) -> Option<Instant> {
        let renewed = self.renewed.filter(|_| self.holds());
        renewed.map(|sent| sent + self.duration * 2 / 3)
    }

    /// Whether this candidate leads, and no other.
    pub fn leads(&self, now: Instant) -> bool {
        self.leads_until().is_some_and(|until| now < until)
    }

    /// What is to be done about the Lease by a candidate that wants to hold it, or doesn't.
    pub fn next(&self, wants: bool, now: Instant) -> Step {
        let Some((spec, since)) = &self.seen else {
            return Step::Wait(None);
        };
        let due = match (self.holds(), wants) {
            (true, false) => return Step::Release,
            (false, false) => return Step::Wait(None),
            (true, true) => self.renewed.map(|sent| sent + RENEW_EVERY),
            (false, true) => holder(spec).map(|_| *since + self.duration_of(spec)),
        };
        match due.filter(|due| now < *due) {
            Some(due) => Step::Wait(Some(due)),
            None => Step::Hold,
        }
    }

    /// Other holders may have other durations.
    fn duration_of(&self, spec: &LeaseSpec) -> Duration {
        let seconds = spec
            .lease_duration_seconds
            .and_then(|it| it.try_into().ok());
        seconds.map_or(self.duration, Duration::from_secs)
    }

    /// The Lease with this candidate as its holder, or with none. Fields are those of client-go's
    /// leader election; its times are for people.
    pub fn written(&self, holds: bool, time: Timestamp) -> LeaseSpec {
        let before = self.seen.as_ref().map(|(spec, _)| spec.clone());
        let mut spec = before.unwrap_or_default();
        let time = MicroTime(time);
        if holds && !self.holds() {
            spec.acquire_time = Some(time.clone());
            let first = spec.lease_transitions.is_none() && holder(&spec).is_none();
            let transitions = spec.lease_transitions.unwrap_or_default();
            spec.lease_transitions = Some(transitions.saturating_add(i32::from(!first)));
        }
        spec.lease_duration_seconds = self.duration.as_secs().try_into().ok();
        spec.holder_identity = holds.then(|| self.identity.clone());
        spec.renew_time = Some(time);
        spec
    }
}

fn holder(spec: &LeaseSpec) -> Option<&str> {
    spec.holder_identity.as_deref().filter(|it| !it.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    const DURATION: Duration = Duration::from_secs(15);
    const SECOND: Duration = Duration::from_secs(1);

    fn time(seconds: i64) -> Timestamp {
        Timestamp::new(1_800_000_000 + seconds, 0).unwrap()
    }

    /// Two candidates, of which the first has just written that it holds the Lease.
    fn elected(sent: Instant, seen: Instant) -> (Candidate, Candidate, LeaseSpec) {
        let mut both = ["one", "other"].map(|name| Candidate::new(name, DURATION));
        for one in &mut both {
            one.observe(None, sent);
        }
        let spec = both[0].written(true, time(0));
        for one in &mut both {
            one.observe(Some(&spec), seen);
        }
        let [mut one, other] = both;
        one.renewed(sent);
        (one, other, spec)
    }

    #[test]
    fn whoever_finds_the_lease_free_takes_it_and_renews_it() {
        let now = Instant::now();
        let mut one = Candidate::new("one", DURATION);
        assert_eq!(one.next(true, now), Step::Wait(None), "nothing is known");
        one.observe(None, now);
        assert_eq!(one.next(false, now), Step::Wait(None));
        assert_eq!(one.next(true, now), Step::Hold);
        let (one, _, spec) = elected(now, now);
        assert!(one.leads(now));
        assert_eq!(one.next(true, now), Step::Wait(Some(now + RENEW_EVERY)));
        assert_eq!(one.next(true, now + RENEW_EVERY), Step::Hold);
        assert_eq!(one.next(false, now), Step::Release);
        assert_eq!(spec.lease_transitions, Some(0));
    }

    #[test]
    fn the_holder_ceases_to_lead_before_another_takes_the_lease() {
        let sent = Instant::now();
        // The answer took its time.
        let seen = sent + 4 * SECOND;
        let (one, mut other, spec) = elected(sent, seen);
        assert!(one.leads(sent + 9 * SECOND) && !one.leads(sent + 10 * SECOND));
        assert!(one.holds(), "it may still renew it");
        assert_eq!(other.next(true, seen), Step::Wait(Some(seen + DURATION)));
        other.observe(Some(&spec), seen + SECOND);
        assert_eq!(
            other.next(true, seen + DURATION),
            Step::Hold,
            "it was no news"
        );
        let taken = other.written(true, time(15));
        assert_eq!(taken.lease_transitions, Some(1));
    }

    #[test]
    fn the_times_in_the_lease_decide_nothing() {
        let now = Instant::now();
        for skew in [-100_000, 100_000] {
            let (one, mut other, _) = elected(now, now);
            let renewed = one.written(true, time(skew));
            other.observe(Some(&renewed), now + SECOND);
            let due = now + SECOND + DURATION;
            assert_eq!(other.next(true, now + DURATION), Step::Wait(Some(due)));
        }
    }

    #[test]
    fn a_lease_that_was_given_up_is_free() {
        let now = Instant::now();
        let (mut one, mut other, _) = elected(now, now);
        let released = one.written(false, time(1));
        one.observe(Some(&released), now);
        other.observe(Some(&released), now);
        assert!(!one.holds() && !one.leads(now));
        assert_eq!(other.next(true, now), Step::Hold);
        assert_eq!((one.other_alive(), other.other_alive()), (None, Some(now)));
    }

    #[test]
    fn the_duration_that_the_holder_wrote_counts() {
        let now = Instant::now();
        let (_, mut other, mut spec) = elected(now, now);
        spec.lease_duration_seconds = Some(60);
        other.observe(Some(&spec), now);
        assert_eq!(other.next(true, now), Step::Wait(Some(now + 60 * SECOND)));
    }
}
