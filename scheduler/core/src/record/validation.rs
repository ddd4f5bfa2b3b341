//! Validates a submitted job and converts it to the stored record.

use jiff::Timestamp;

use super::{Begin, Constant, FailurePolicy, Job, Policy, Spec};
use crate::schedule::{InstantError, Schedule, ScheduleError, instant};

/// The reason why a job is rejected. The API returns all variants with gRPC code `Unknown`. daprd
/// converts that code to HTTP 500.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidJob {
    /// The job has neither a schedule nor a due time, so it would never fire.
    #[error("job failed validation: schedule or due time is required")]
    NoTime,
    /// `repeats` is 0, or is greater than 1 for a job without a schedule.
    #[error(
        "job failed validation: repeats must be 1 or more, and exactly 1 if there is no schedule"
    )]
    Repeats,
    /// The job has a TTL but no schedule. A job that fires only once cannot expire.
    #[error("job failed validation: ttl requires a schedule")]
    TtlWithoutSchedule,
    /// The job would expire before it first fires.
    #[error("job failed validation: the job expires at {expiration}, before it is due at {due}")]
    ExpiresBeforeDue {
        /// The expiration time computed from the TTL.
        expiration: Timestamp,
        /// The time at which the job would first fire.
        due: Timestamp,
    },
    /// The schedule cannot be parsed.
    #[error("job failed validation: schedule: {0}")]
    Schedule(#[from] ScheduleError),
    /// The due time cannot be parsed.
    #[error("job failed validation: due time: {0}")]
    DueTime(#[source] InstantError),
    /// The TTL cannot be parsed.
    #[error("job failed validation: ttl: {0}")]
    Ttl(#[source] InstantError),
}

impl Job {
    /// Creates the record for a job that is submitted at `now`.
    ///
    /// `partition_id` must be chosen at random from the whole `u64` range. A job without a failure
    /// policy gets the default policy. The default is stored explicitly, because clients read the
    /// policy back.
    ///
    /// # Errors
    /// Fails if the schedule, due time or TTL cannot be parsed, or if the combination of fields is
    /// invalid. See [`InvalidJob`].
    pub fn new(spec: Spec, now: Timestamp, partition_id: u64) -> Result<Self, InvalidJob> {
        check_repeats(&spec)?;
        let at = |text: &Option<String>, base| {
            let text = text.as_deref();
            text.map(|text| instant(text, base)).transpose()
        };
        let due = at(&spec.due_time, now).map_err(InvalidJob::DueTime)?;
        let expiration = at(&spec.ttl, due.unwrap_or(now)).map_err(InvalidJob::Ttl)?;
        if let (Some(due), Some(expiration)) = (due, expiration)
            && expiration < due
        {
            return Err(InvalidJob::ExpiresBeforeDue { expiration, due });
        }
        Ok(Self {
            partition_id,
            begin: Some(due.map_or_else(
                || Begin::Start(to_proto(now)),
                |due| Begin::DueTime(to_proto(due)),
            )),
            expiration: expiration.map(to_proto),
            spec: Some(with_failure_policy(spec)),
        })
    }
}

fn check_repeats(spec: &Spec) -> Result<(), InvalidJob> {
    let Some(schedule) = &spec.schedule else {
        return match spec {
            Spec { due_time: None, .. } => Err(InvalidJob::NoTime),
            Spec { ttl: Some(_), .. } => Err(InvalidJob::TtlWithoutSchedule),
            _ if spec.repeats.is_some_and(|repeats| repeats != 1) => Err(InvalidJob::Repeats),
            _ => Ok(()),
        };
    };
    schedule.parse::<Schedule>()?;
    match spec.repeats {
        Some(0) => Err(InvalidJob::Repeats),
        _ => Ok(()),
    }
}

/// Sets the default failure policy if the job has none: three retries, one second apart.
fn with_failure_policy(mut spec: Spec) -> Spec {
    let policy = spec
        .failure_policy
        .take()
        .and_then(|wrapper| wrapper.policy);
    let default = || {
        Policy::Constant(Constant {
            interval: Some(prost_types::Duration {
                seconds: 1,
                nanos: 0,
            }),
            max_retries: Some(3),
        })
    };
    spec.failure_policy = Some(FailurePolicy {
        policy: Some(policy.unwrap_or_else(default)),
    });
    spec
}

/// Converts a time to a protobuf timestamp. The nanoseconds of the result are never negative, even
/// before 1970.
pub(crate) fn to_proto(time: Timestamp) -> prost_types::Timestamp {
    let seconds = time.as_second();
    let nanos = time.subsec_nanosecond();
    let mut proto = prost_types::Timestamp { seconds, nanos };
    proto.normalize();
    proto
}

/// Converts a protobuf timestamp to a time. A value outside jiff's range is clamped to that range.
pub(crate) fn from_proto(time: prost_types::Timestamp) -> Timestamp {
    let bound = if time.seconds < 0 {
        Timestamp::MIN
    } else {
        Timestamp::MAX
    };
    Timestamp::new(time.seconds, time.nanos).unwrap_or(bound)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    const NOW: &str = "2026-01-01T00:00:00Z";

    /// Creates a job from these fields. `-` and `u32::MAX` mean that a field is absent.
    fn job(schedule: &str, due_time: &str, ttl: &str, repeats: u32) -> Result<Job, InvalidJob> {
        let text = |text: &str| (text != "-").then(|| text.to_owned());
        let spec = Spec {
            schedule: text(schedule),
            due_time: text(due_time),
            ttl: text(ttl),
            repeats: (repeats != u32::MAX).then_some(repeats),
            ..Spec::default()
        };
        Job::new(spec, NOW.parse().unwrap(), 7)
    }

    #[rstest]
    #[case::no_time("-", "-", "-", u32::MAX, "schedule or due time is required")]
    #[case::only_ttl("-", "-", "1s", 1, "schedule or due time is required")]
    #[case::many_without_schedule("-", "1s", "-", 2, "repeats must be 1 or more")]
    #[case::zero_without_schedule("-", "1s", "-", 0, "repeats must be 1 or more")]
    #[case::zero_repeats("@daily", "-", "-", 0, "repeats must be 1 or more")]
    #[case::ttl_without_schedule("-", "1s", "2s", u32::MAX, "ttl requires a schedule")]
    #[case::expires_before_due("@daily", "2s", "2026-01-01T00:00:01Z", 1, "before it is due")]
    #[case::empty_schedule("", "-", "-", 1, "schedule: expected six fields")]
    #[case::empty_due_time("-", "", "-", 1, "due time: \"\" is not a valid time")]
    #[case::empty_ttl("@daily", "-", "", 1, "ttl: \"\" is not a valid time")]
    fn rejects_invalid_job(
        #[case] schedule: &str,
        #[case] due_time: &str,
        #[case] ttl: &str,
        #[case] repeats: u32,
        #[case] expected: &str,
    ) {
        let error = job(schedule, due_time, ttl, repeats)
            .unwrap_err()
            .to_string();
        assert!(error.starts_with("job failed validation: "), "{error}");
        assert!(error.contains(expected), "{error}");
    }

    /// Checks that relative times become timestamps when a job is created. `begin` (the start or
    /// due time) and `expiration` are in seconds after `NOW`.
    #[rstest]
    #[case::due("-", "5s", "-", 1, false, 5, None)]
    #[case::start("@daily", "-", "-", u32::MAX, true, 0, None)]
    #[case::ttl_from_now("@daily", "-", "9s", 2, true, 0, Some(9))]
    #[case::ttl_from_due_time("@daily", "5s", "9s", 2, false, 5, Some(14))]
    #[case::expires_when_due("@daily", "5s", "0s", 2, false, 5, Some(5))]
    #[case::expired("@daily", "-", "-1s", 2, true, 0, Some(-1))]
    fn resolves_relative_times_on_creation(
        #[case] schedule: &str,
        #[case] due_time: &str,
        #[case] ttl: &str,
        #[case] repeats: u32,
        #[case] starts: bool,
        #[case] begin: i64,
        #[case] expiration: Option<i64>,
    ) {
        let job = job(schedule, due_time, ttl, repeats).unwrap();
        let now = NOW.parse::<Timestamp>().unwrap().as_second();
        let after = |seconds| prost_types::Timestamp {
            seconds: now + seconds,
            nanos: 0,
        };
        let kind = if starts { Begin::Start } else { Begin::DueTime };
        assert_eq!(job.begin, Some(kind(after(begin))));
        assert_eq!(job.expiration, expiration.map(after));
        assert_eq!(job.partition_id, 7);
    }

    #[test]
    fn writes_the_default_failure_policy() {
        let spec = job("-", "1s", "-", 1).unwrap().spec.unwrap();
        let Some(Policy::Constant(constant)) = spec.failure_policy.unwrap().policy else {
            panic!("expected a constant policy");
        };
        assert_eq!(constant.interval.unwrap().seconds, 1);
        assert_eq!(constant.max_retries, Some(3));
    }

    #[rstest]
    fn timestamps_round_trip_through_protobuf(
        #[values("1969-12-31T23:59:59.25Z", NOW)] time: &str,
    ) {
        let time = time.parse().unwrap();
        assert_eq!(from_proto(to_proto(time)), time);
        assert!(to_proto(time).nanos >= 0);
    }
}
