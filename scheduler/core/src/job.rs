//! The life cycle of one version of a job: when the job fires next, and what happens after a
//! delivery.
//!
//! A *tick* is one scheduled firing of a job. All state is in the stored [`Job`] and [`Counter`],
//! so any replica can resume from them. The next tick is computed from the scheduled time of the
//! previous tick, not from its delivery time. A late job therefore catches up by firing each missed
//! tick in order.

use std::ops::RangeInclusive;

use jiff::{SignedDuration, Timestamp};

use crate::{
    record::{Begin, Constant, Counter, Job, Policy, from_proto, to_proto},
    schedule::{Schedule, ScheduleError},
};

/// Minimum interval between the retries that follow those of the job's failure policy.
const EXTRA_RETRY_INTERVAL: SignedDuration = SignedDuration::from_secs(5);

/// The result of a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The stream reported success.
    Success,
    /// The stream reported a failure, so the job's failure policy applies.
    Failed,
    /// No stream accepted the job, or the stream closed. The attempt is not counted, and the job
    /// waits for another stream.
    Undeliverable,
}

/// Computes a job's scheduled times (*ticks*) and retry times from its stored record.
#[derive(Clone, Debug)]
pub struct Ticks {
    schedule: Option<Schedule>,
    begin: Option<Begin>,
    expiration: Option<Timestamp>,
    repeats: Option<u32>,
    retries: Option<Constant>,
}

// === impl Ticks ===

impl Ticks {
    /// Reads the schedule and the failure policy of a stored job.
    ///
    /// # Errors
    /// Fails if the schedule cannot be parsed. This release never stores such a job.
    pub fn new(job: &Job) -> Result<Self, ScheduleError> {
        let spec = job.spec.as_ref();
        let schedule = spec.and_then(|spec| spec.schedule.as_deref());
        let policy = spec.and_then(|spec| spec.failure_policy?.policy);
        Ok(Self {
            schedule: schedule.map(Schedule::of_stored_job).transpose()?,
            begin: job.begin,
            expiration: job.expiration.map(from_proto),
            repeats: spec.and_then(|spec| spec.repeats),
            retries: match policy {
                Some(Policy::Constant(constant)) => Some(constant),
                Some(Policy::Drop(_)) | None => None,
            },
        })
    }

    /// Returns the job's next scheduled time, or `None` if the job is finished.
    pub fn next(&self, counter: &Counter) -> Option<Timestamp> {
        let repeats = if self.schedule.is_some() {
            self.repeats
        } else {
            Some(1)
        };
        if repeats.is_some_and(|repeats| counter.count >= repeats) {
            return None;
        }
        let after = |last| self.schedule.as_ref()?.next(from_proto(last));
        let tick = match (counter.last_trigger, self.begin?) {
            (Some(last), _) => after(last),
            (None, Begin::DueTime(due)) => Some(from_proto(due)),
            (None, Begin::Start(start)) => after(start),
        };
        tick.filter(|tick| self.expiration.is_none_or(|expiration| *tick <= expiration))
    }

    /// Counts a successful delivery. Returns the job's next scheduled time, or `None` if the job is
    /// finished.
    pub fn succeed(&self, counter: &mut Counter) -> Option<Timestamp> {
        counter.last_trigger = self.next(counter).map(to_proto);
        counter.count = counter.count.saturating_add(1);
        counter.attempts = 0;
        self.next(counter)
    }

    /// Returns the number of ticks that are due at `now`.
    pub fn due(&self, mut counter: Counter, now: Timestamp) -> u64 {
        self.skip(&mut counter, now, u64::MAX)
    }

    /// Counts up to `max` ticks that are due at `now` as delivered, and returns their number. A job
    /// with an interval of zero is always due, and counts only one tick.
    pub fn skip(&self, counter: &mut Counter, now: Timestamp, max: u64) -> u64 {
        let mut skipped = 0;
        while skipped < max
            && let Some(first) = self.next(counter).filter(|tick| *tick <= now)
        {
            if let Some(Schedule::Every(interval)) = &self.schedule {
                let interval = SignedDuration::from_nanos(interval.as_nanos());
                return self.skip_intervals(counter, first..=now, interval, max);
            }
            self.succeed(counter);
            skipped += 1;
        }
        skipped
    }

    /// Skips the ticks in a period that begins with a tick. There can be too many to iterate over.
    fn skip_intervals(
        &self,
        counter: &mut Counter,
        period: RangeInclusive<Timestamp>,
        interval: SignedDuration,
        max: u64,
    ) -> u64 {
        let (first, end) = period.into_inner();
        let end = end.min(self.expiration.unwrap_or(end));
        let interval = interval.as_nanos().max(0);
        let further = end.duration_since(first).as_nanos().checked_div(interval);
        let due = u64::try_from(further.unwrap_or(0) + 1).unwrap_or(u64::MAX);
        let left = self.repeats.map(|repeats| repeats - counter.count);
        let skipped = due.min(max).min(left.map_or(u64::MAX, u64::from));
        let last = first.as_nanosecond() + interval * i128::from(skipped - 1);
        counter.last_trigger = Some(to_proto(Timestamp::from_nanosecond(last).unwrap_or(end)));
        let count = u32::try_from(skipped).unwrap_or(u32::MAX);
        counter.count = counter.count.saturating_add(count);
        counter.attempts = 0;
        skipped
    }

    /// Counts a delivery that failed at `failed_at`.
    ///
    /// Returns the time of the retry. If no retries are left, returns the job's next scheduled
    /// time, or `None` if the job is finished.
    ///
    /// If `is_excused`, the failure may be that of an unreachable actor host. A failure policy that
    /// allows retries then does not give up.
    pub fn fail(
        &self,
        counter: &mut Counter,
        failed_at: Timestamp,
        is_excused: bool,
    ) -> Option<Timestamp> {
        counter.attempts = counter.attempts.saturating_add(1);
        let delay = |retries| retry_delay(retries, counter.attempts, is_excused);
        match self.retries.and_then(delay) {
            Some(delay) => Some(failed_at.checked_add(delay).unwrap_or(Timestamp::MAX)),
            None => self.succeed(counter),
        }
    }
}

/// Returns the delay before the next retry, or `None` if no retry is left after `attempts` failures.
fn retry_delay(retries: Constant, attempts: u32, is_excused: bool) -> Option<SignedDuration> {
    let interval = retries.interval.unwrap_or_default();
    let interval = SignedDuration::from_secs(interval.seconds.max(0))
        .saturating_add(SignedDuration::from_nanos(interval.nanos.max(0).into()));
    if retries.max_retries.is_none_or(|max| attempts <= max) {
        return Some(interval);
    }
    is_excused.then(|| interval.max(EXTRA_RETRY_INTERVAL))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use crate::record::{FailurePolicy, Spec};

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    /// Returns the scheduled times ([`Ticks`]) of a job that was created at second 0.
    fn ticks(spec: Spec) -> Ticks {
        Ticks::new(&Job::new(spec, at(0), 1).unwrap()).unwrap()
    }

    fn spec(schedule: &str, due_time: &str, ttl: &str, repeats: u32) -> Spec {
        let text = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        Spec {
            schedule: text(schedule),
            due_time: text(due_time),
            ttl: text(ttl),
            repeats: (repeats > 0).then_some(repeats),
            ..Spec::default()
        }
    }

    /// Returns up to five scheduled times of a job, in seconds. Assumes that every delivery
    /// succeeds.
    fn seconds(ticks: &Ticks) -> Vec<i64> {
        let mut counter = Counter::default();
        let rest = std::iter::from_fn(|| ticks.succeed(&mut counter));
        let first = ticks.next(&Counter::default());
        first
            .into_iter()
            .chain(rest)
            .take(5)
            .map(Timestamp::as_second)
            .collect()
    }

    #[rstest]
    #[case::once("", "3s", "", 0, &[3])]
    #[case::first_tick_after_one_interval("@every 2s", "", "", 0, &[2, 4, 6, 8, 10])]
    #[case::starts_at_the_due_time("@every 2s", "3s", "", 0, &[3, 5, 7, 9, 11])]
    #[case::repeats("@every 2s", "3s", "", 2, &[3, 5])]
    #[case::tick_at_expiration_fires("@every 1s", "", "3s", 0, &[1, 2, 3])]
    #[case::ttl_from_the_due_time("@every 1s", "5s", "1s", 0, &[5, 6])]
    #[case::expired("@every 1s", "", "-1s", 0, &[])]
    #[case::never("0 0 0 31 2 *", "", "", 0, &[])]
    #[case::never_again("0 0 0 31 2 *", "1s", "", 0, &[1])]
    #[case::cron("*/20 * * * * *", "5s", "", 3, &[5, 20, 40])]
    fn computes_tick_times(
        #[case] schedule: &str,
        #[case] due_time: &str,
        #[case] ttl: &str,
        #[case] repeats: u32,
        #[case] expected: &[i64],
    ) {
        assert_eq!(
            seconds(&ticks(spec(schedule, due_time, ttl, repeats))),
            expected
        );
    }

    #[test]
    fn time_zone_of_an_interval_is_rejected_in_a_new_job_and_ignored_in_a_stored_one() {
        let zoned = spec("CRON_TZ=Europe/Berlin @every 3s", "", "", 0);
        assert!(Job::new(zoned.clone(), at(0), 1).is_err());
        let mut stored = Job::new(spec("@every 3s", "", "", 0), at(0), 1).unwrap();
        stored.spec = Some(zoned);
        let ticks = Ticks::new(&stored).unwrap();
        assert_eq!(ticks.next(&Counter::default()), Some(at(3)));
    }

    #[rstest]
    fn skipping_ticks_equals_delivering_them(
        #[values("", "@every 3s", "*/4 * * * * *")] schedule: &str,
        #[values("", "9s")] ttl: &str,
        #[values(0, 2)] repeats: u32,
    ) {
        let mut job = Job::new(spec("@daily", "2s", ttl, repeats), at(0), 1).unwrap();
        job.spec = Some(spec(schedule, "2s", ttl, repeats));
        let ticks = Ticks::new(&job).unwrap();
        for (now, max) in (0..20).flat_map(|now| [0, 1, 3, u64::MAX].map(|max| (at(now), max))) {
            let mut delivered = Counter::default();
            while u64::from(delivered.count) < max
                && ticks.next(&delivered).is_some_and(|tick| tick <= now)
            {
                ticks.succeed(&mut delivered);
            }
            let mut skipped = Counter::default();
            assert_eq!(
                ticks.skip(&mut skipped, now, max),
                u64::from(delivered.count)
            );
            assert_eq!(skipped, delivered);
        }
    }

    #[rstest]
    #[case("@every 1ns", 1_000_000_000_000_000)]
    #[case("@every 0s", 1)]
    fn counts_the_ticks_of_tiny_intervals(#[case] schedule: &str, #[case] expected: u64) {
        let ticks = ticks(spec(schedule, "", "", 0));
        assert_eq!(ticks.due(Counter::default(), at(1_000_000)), expected);
    }

    /// Returns up to seven delivery times of a job, in seconds. Assumes that every delivery fails.
    fn attempts(spec: Spec, policy: Policy) -> Vec<i64> {
        attempts_excused_until(spec, policy, i64::MIN)
    }

    fn attempts_excused_until(spec: Spec, policy: Policy, until: i64) -> Vec<i64> {
        let failure_policy = Some(FailurePolicy {
            policy: Some(policy),
        });
        let ticks = ticks(Spec {
            failure_policy,
            ..spec
        });
        let mut counter = Counter::default();
        let mut due = ticks.next(&Counter::default());
        let mut found = Vec::new();
        while found.len() < 7
            && let Some(at) = due
        {
            found.push(at.as_second());
            due = ticks.fail(&mut counter, at, at.as_second() < until);
        }
        found
    }

    fn retries(seconds: Option<i64>, max_retries: Option<u32>) -> Policy {
        Policy::Constant(Constant {
            interval: seconds.map(|seconds| prost_types::Duration { seconds, nanos: 0 }),
            max_retries,
        })
    }

    #[rstest]
    #[case::drop(Policy::Drop(crate::record::Drop {}), &[10, 20])]
    #[case::counted(retries(Some(3), Some(2)), &[10, 13, 16, 20, 23, 26])]
    #[case::none(retries(Some(3), Some(0)), &[10, 20])]
    #[case::no_interval(retries(None, Some(1)), &[10, 10, 20, 20])]
    #[case::unlimited(retries(Some(3), None), &[10, 13, 16, 19, 22, 25, 28])]
    #[case::negative_interval(retries(Some(-3), Some(1)), &[10, 10, 20, 20])]
    fn retries_and_gives_up(#[case] policy: Policy, #[case] expected: &[i64]) {
        assert_eq!(attempts(spec("@every 10s", "", "", 2), policy), expected);
    }

    #[rstest]
    #[case::short_interval(retries(Some(1), Some(2)), &[10, 11, 12, 17, 22, 27])]
    #[case::long_interval(retries(Some(60), Some(0)), &[10, 70])]
    #[case::drop(Policy::Drop(crate::record::Drop {}), &[10])]
    fn retries_continue_while_failures_are_excused(
        #[case] policy: Policy,
        #[case] expected: &[i64],
    ) {
        let once = spec("", "10s", "", 0);
        assert_eq!(attempts_excused_until(once, policy, 24), expected);
    }

    #[rstest]
    fn extreme_retry_intervals_do_not_overflow(
        #[values(i64::MIN, 0, i64::MAX)] seconds: i64,
        #[values(i32::MIN, i32::MAX)] nanos: i32,
    ) {
        let policy = Policy::Constant(Constant {
            interval: Some(prost_types::Duration { seconds, nanos }),
            max_retries: None,
        });
        assert!(attempts(spec("", "1s", "", 0), policy).is_sorted());
    }

    /// Checks that a restart preserves the number of attempts, but not the wait before the retry.
    #[test]
    fn resumes_from_the_stored_counter() {
        let ticks = ticks(spec("@every 10s", "", "", 0));
        let mut counter = Counter::default();
        assert_eq!(ticks.fail(&mut counter, at(10), false), Some(at(11)));
        assert_eq!((counter.attempts, ticks.next(&counter)), (1, Some(at(10))));
        assert_eq!(ticks.succeed(&mut counter), Some(at(20)));
        assert_eq!((counter.attempts, counter.count), (0, 1));
    }
}
