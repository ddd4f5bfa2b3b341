//! The leader election state of one candidate for a Lease. Performs no I/O and relies only on the
//! candidate's own monotonic clock.
//!
//! ```text
//! holder           renews      stops leading         |
//!                  after 3 s   after 2/3 of duration |
//! other candidates                                   take over after the full duration
//! measured from    sending the last renewal          observing the last renewal
//! ```
//!
//! The holder measures time from just before it sent a renewal. The other candidates measure time
//! from when they observed that renewal. The holder therefore stops leading before another
//! candidate starts, regardless of clock skew and request latency.

use std::time::{Duration, Instant};

use k8s_openapi::{
    api::coordination::v1::LeaseSpec, apimachinery::pkg::apis::meta::v1::MicroTime, jiff::Timestamp,
};

/// Interval at which the holder renews the Lease.
const RENEW_INTERVAL: Duration = Duration::from_secs(3);

/// The next action that a candidate should take on the Lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Acquire or renew the Lease.
    Hold,
    /// Release the Lease by clearing its holder.
    Release,
    /// Wait until the Lease changes. If a time is given, wait no longer than that time.
    Wait(Option<Instant>),
}

/// A participant in the election for a Lease.
#[derive(Debug)]
pub struct Candidate {
    identity: String,
    duration: Duration,
    /// The last observed Lease spec, and the time at which it was first observed.
    seen: Option<(LeaseSpec, Instant)>,
    /// The time at which the last successful renewal was sent.
    renewed: Option<Instant>,
    /// The last time that this candidate saw another candidate acquire, renew or release the Lease.
    other_alive: Option<Instant>,
}

// === impl Candidate ===

impl Candidate {
    /// Creates a candidate that has not observed the Lease yet. `identity` must be unique among the
    /// candidates. If this candidate does not renew the Lease for `duration`, another candidate may
    /// take over.
    pub fn new(identity: &str, duration: Duration) -> Self {
        Self {
            identity: identity.to_owned(),
            duration,
            seen: None,
            renewed: None,
            other_alive: None,
        }
    }

    /// Records the current state of the Lease. `spec` is `None` if the Lease does not exist.
    pub fn observe(&mut self, spec: Option<&LeaseSpec>, now: Instant) {
        let spec = spec.cloned().unwrap_or_default();
        match &self.seen {
            Some((seen, _)) if *seen == spec => return,
            Some((seen, _)) => {
                // A release shows that the previous holder was alive until now.
                let writer = holder(&spec).or_else(|| holder(seen));
                if writer.is_some_and(|writer| writer != self.identity) {
                    self.other_alive = Some(now);
                }
            }
            // The first observation may be of an old write, so it does not show that the holder is
            // alive.
            None => {}
        }
        self.seen = Some((spec, now));
    }

    /// Returns the last time that this candidate saw another candidate acquire, renew or release
    /// the Lease.
    pub fn other_alive(&self) -> Option<Instant> {
        self.other_alive
    }

    /// Records that the API server accepted a renewal of the Lease. `sent` is the time at which the
    /// request was sent.
    pub fn renewed(&mut self, sent: Instant) {
        self.renewed = Some(sent);
    }

    /// Returns true if the last observed Lease names this candidate as its holder. The Lease may
    /// have expired since it was observed.
    pub fn holds(&self) -> bool {
        let seen = self.seen.as_ref();
        seen.is_some_and(|(spec, _)| holder(spec) == Some(&self.identity))
    }

    /// Returns the time at which this candidate stops leading unless it renews the Lease. No other
    /// candidate leads before then. Returns `None` if this candidate is not the holder.
    pub fn leads_until(&self) -> Option<Instant> {
        let sent = self.renewed?;
        self.holds().then(|| sent + self.duration * 2 / 3)
    }

    /// Returns true if this candidate is the leader at the time `now`. In that case, no other
    /// candidate can be the leader.
    pub fn leads(&self, now: Instant) -> bool {
        self.leads_until().is_some_and(|until| now < until)
    }

    /// Returns the next action to take on the Lease. `wants` is true if this candidate wants to
    /// hold the Lease.
    pub fn next(&self, wants: bool, now: Instant) -> Step {
        let Some((spec, since)) = &self.seen else {
            return Step::Wait(None);
        };
        let due = match (self.holds(), wants) {
            (true, false) => return Step::Release,
            (false, false) => return Step::Wait(None),
            (true, true) => self.renewed.map(|sent| sent + RENEW_INTERVAL),
            (false, true) => holder(spec).map(|_| *since + self.duration_of(spec)),
        };
        match due.filter(|due| now < *due) {
            Some(due) => Step::Wait(Some(due)),
            None => Step::Hold,
        }
    }

    /// Returns the lease duration in `spec`, or this candidate's own duration if `spec` has none.
    /// Other holders may use a different duration than this candidate.
    fn duration_of(&self, spec: &LeaseSpec) -> Duration {
        let seconds = spec
            .lease_duration_seconds
            .and_then(|seconds| seconds.try_into().ok());
        seconds.map_or(self.duration, Duration::from_secs)
    }

    /// Returns the Lease spec to write. The spec names this candidate as the holder if `holds` is
    /// true, and has no holder otherwise. The fields match client-go's leader election. The
    /// timestamps are informational only.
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
    spec.holder_identity
        .as_deref()
        .filter(|identity| !identity.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    const DURATION: Duration = Duration::from_secs(15);
    const SECOND: Duration = Duration::from_secs(1);

    fn time(seconds: i64) -> Timestamp {
        Timestamp::new(1_800_000_000 + seconds, 0).unwrap()
    }

    /// Returns two candidates and the Lease spec. The first candidate has just acquired the Lease.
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
    fn acquires_and_renews_free_lease() {
        let now = Instant::now();
        let mut one = Candidate::new("one", DURATION);
        assert_eq!(one.next(true, now), Step::Wait(None), "not observed yet");
        one.observe(None, now);
        assert_eq!(one.next(false, now), Step::Wait(None));
        assert_eq!(one.next(true, now), Step::Hold);
        let (one, _, spec) = elected(now, now);
        assert!(one.leads(now));
        assert_eq!(one.next(true, now), Step::Wait(Some(now + RENEW_INTERVAL)));
        assert_eq!(one.next(true, now + RENEW_INTERVAL), Step::Hold);
        assert_eq!(one.next(false, now), Step::Release);
        assert_eq!(spec.lease_transitions, Some(0));
    }

    #[test]
    fn holder_stops_leading_before_another_takes_over() {
        let sent = Instant::now();
        // The response was slow.
        let seen = sent + 4 * SECOND;
        let (one, mut other, spec) = elected(sent, seen);
        assert!(one.leads(sent + 9 * SECOND) && !one.leads(sent + 10 * SECOND));
        assert!(one.holds(), "the holder can still renew the Lease");
        assert_eq!(other.next(true, seen), Step::Wait(Some(seen + DURATION)));
        other.observe(Some(&spec), seen + SECOND);
        assert_eq!(
            other.next(true, seen + DURATION),
            Step::Hold,
            "observing an unchanged Lease must not extend it"
        );
        let taken = other.written(true, time(15));
        assert_eq!(taken.lease_transitions, Some(1));
    }

    #[test]
    fn ignores_timestamps_in_the_lease() {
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
    fn released_lease_is_free() {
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
    fn uses_the_duration_written_by_the_holder() {
        let now = Instant::now();
        let (_, mut other, mut spec) = elected(now, now);
        spec.lease_duration_seconds = Some(60);
        other.observe(Some(&spec), now);
        assert_eq!(other.next(true, now), Step::Wait(Some(now + 60 * SECOND)));
    }
}
