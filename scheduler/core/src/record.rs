//! What is stored in etcd, byte for byte as Dapr's scheduler writes it
//! (`github.com/diagridio/go-etcd-cron`, `proto/stored`, `proto/api`).
//!
//! [`JobMetadata`] and [`FailurePolicy`] have the field numbers of the rpcs' messages as well, so
//! a shell converts them by encoding one and decoding the other.

mod validation;

use prost::{DecodeError, Message, Name, Oneof};
use prost_types::{Any, Duration, Timestamp};

pub use self::validation::InvalidJob;
pub(crate) use self::validation::{from_proto, to_proto};

/// A job: the value of `dapr/jobs/<composed name>`.
#[derive(Clone, PartialEq, Message)]
pub struct Job {
    /// Drawn at random for each write; decides which replica owns the job.
    #[prost(uint64, tag = "1")]
    pub partition_id: u64,
    /// What the first tick is reckoned from.
    #[prost(oneof = "Begin", tags = "2, 3")]
    pub begin: Option<Begin>,
    /// No tick is scheduled after this.
    #[prost(message, optional, tag = "4")]
    pub expiration: Option<Timestamp>,
    /// The job as it was asked for.
    #[prost(message, optional, tag = "5")]
    pub spec: Option<Spec>,
}

/// The part of a [`Job`] that decides who owns it.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct Owned {
    #[prost(uint64, tag = "1")]
    partition_id: u64,
}

/// The part of a [`Job`] that decides whether it repeats.
#[derive(Clone, PartialEq, Eq, Message)]
struct ScheduledJob {
    #[prost(message, optional, tag = "5")]
    spec: Option<ScheduledSpec>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct ScheduledSpec {
    #[prost(string, optional, tag = "1")]
    schedule: Option<String>,
}

/// What the first tick is reckoned from.
#[derive(Clone, Copy, PartialEq, Eq, Oneof)]
pub enum Begin {
    /// The first tick is the schedule's first time after this.
    #[prost(message, tag = "2")]
    Start(Timestamp),
    /// The first tick is this.
    #[prost(message, tag = "3")]
    DueTime(Timestamp),
}

/// A job as it was asked for; times keep their text.
#[derive(Clone, PartialEq, Message)]
pub struct Spec {
    /// Cron, a descriptor such as `@daily`, or `@every <duration>`.
    #[prost(string, optional, tag = "1")]
    pub schedule: Option<String>,
    /// When the job is due first: a date, or a duration from now.
    #[prost(string, optional, tag = "2")]
    pub due_time: Option<String>,
    /// When it expires: a date, or a duration from the due time, or else from now.
    #[prost(string, optional, tag = "3")]
    pub ttl: Option<String>,
    /// How many ticks there are at most.
    #[prost(uint32, optional, tag = "4")]
    pub repeats: Option<u32>,
    /// A [`JobMetadata`].
    #[prost(message, optional, tag = "5")]
    pub metadata: Option<Any>,
    /// What is delivered.
    #[prost(message, optional, tag = "6")]
    pub payload: Option<Any>,
    /// What follows a delivery that failed.
    #[prost(message, optional, tag = "7")]
    pub failure_policy: Option<FailurePolicy>,
}

/// What follows a delivery that failed; `dapr.proto.common.v1.JobFailurePolicy` on the wire.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct FailurePolicy {
    /// Nothing, if a client left it out.
    #[prost(oneof = "Policy", tags = "1, 2")]
    pub policy: Option<Policy>,
}

/// The kinds of [`FailurePolicy`].
#[derive(Clone, Copy, PartialEq, Eq, Oneof)]
pub enum Policy {
    /// The tick is given up.
    #[prost(message, tag = "1")]
    Drop(Drop),
    /// The tick is tried again.
    #[prost(message, tag = "2")]
    Constant(Constant),
}

/// Gives up at once.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Drop {}

/// Tries again at a constant interval.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Constant {
    /// From one attempt to the next; none is zero.
    #[prost(message, optional, tag = "1")]
    pub interval: Option<Duration>,
    /// How often; without end if absent.
    #[prost(uint32, optional, tag = "2")]
    pub max_retries: Option<u32>,
}

/// How far a job has come: the value of `dapr/counters/<composed name>`.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Counter {
    /// That of the job's version it belongs to.
    #[prost(uint64, tag = "1")]
    pub job_partition_id: u64,
    /// Ticks that were delivered or given up.
    #[prost(uint32, tag = "2")]
    pub count: u32,
    /// When the last of them was scheduled.
    #[prost(message, optional, tag = "3")]
    pub last_trigger: Option<Timestamp>,
    /// Failed deliveries of the tick that is next.
    #[prost(uint32, tag = "4")]
    pub attempts: u32,
}

/// A replica: the value of `dapr/leadership/<id>`.
#[derive(Clone, PartialEq, Message)]
pub struct Leadership {
    /// How many replicas this one has counted.
    #[prost(uint64, tag = "1")]
    pub total: u64,
    /// Drawn at random for each incarnation.
    #[prost(uint64, tag = "2")]
    pub uid: u64,
    /// A [`Host`].
    #[prost(message, optional, tag = "3")]
    pub replica_data: Option<Any>,
    /// Whether the replica allows jobs to share a revision. Dapr's scheduler ignores this field and
    /// never sets it.
    #[prost(bool, tag = "1000")]
    pub group_commit: bool,
}

/// Where a replica's rpcs are served; `dapr.proto.scheduler.v1.Host` on the wire.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Host {
    /// Host and port.
    #[prost(string, tag = "1")]
    pub address: String,
}

/// Whose job it is; `dapr.proto.scheduler.v1.JobMetadata` on the wire.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct JobMetadata {
    /// The app that scheduled it.
    #[prost(string, tag = "1")]
    pub app_id: String,
    /// Its namespace.
    #[prost(string, tag = "2")]
    pub namespace: String,
    /// Whom it is delivered to.
    #[prost(message, optional, tag = "3")]
    pub target: Option<JobTargetMetadata>,
    /// The named gate it has to pass, within that of its actor type.
    #[prost(string, optional, tag = "4")]
    pub concurrency_key: Option<String>,
}

/// Whom a job is delivered to.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct JobTargetMetadata {
    /// Nothing, if a client left it out.
    #[prost(oneof = "Target", tags = "1, 2")]
    pub target: Option<Target>,
}

/// The kinds of [`JobTargetMetadata`].
#[derive(Clone, PartialEq, Eq, Oneof)]
pub enum Target {
    /// The app that scheduled it.
    #[prost(message, tag = "1")]
    Job(TargetJob),
    /// A reminder, for whoever hosts the actor type.
    #[prost(message, tag = "2")]
    Actor(TargetActorReminder),
}

/// An app's own job.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct TargetJob {}

/// An actor's reminder.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct TargetActorReminder {
    /// The actor's id.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The actor's type.
    #[prost(string, tag = "2")]
    pub r#type: String,
}

/// The partition id of an encoded [`Job`], of which nothing else is read.
///
/// # Errors
/// If it is no protobuf message.
pub fn partition_id(job: &[u8]) -> Result<u64, DecodeError> {
    Owned::decode(job).map(|job| job.partition_id)
}

/// Returns true if an encoded [`Job`] has a schedule, and can therefore fire more than once.
/// The payload is not copied.
pub fn has_schedule(job: &[u8]) -> bool {
    let spec = ScheduledJob::decode(job).ok().and_then(|job| job.spec);
    spec.is_some_and(|spec| spec.schedule.is_some())
}

impl Name for JobMetadata {
    const NAME: &'static str = "JobMetadata";
    const PACKAGE: &'static str = "dapr.proto.scheduler.v1";

    fn type_url() -> String {
        format!("type.googleapis.com/{}", Self::full_name())
    }
}

impl Name for Host {
    const NAME: &'static str = "Host";
    const PACKAGE: &'static str = "dapr.proto.scheduler.v1";

    fn type_url() -> String {
        format!("type.googleapis.com/{}", Self::full_name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Written by hand from the numbers in `proto/stored` and `proto/api`.
    const STORED: &[&[u8]] = &[
        b"\x08\xac\x02\x1a\x02\x08\x01\x22\x02\x08\x02\x2a\x26",
        b"\x0a\x06@daily\x12\x021s\x1a\x022s\x20\x03\x2a\x03\x0a\x01m\x32\x03\x12\x01p",
        b"\x3a\x08\x12\x06\x0a\x02\x08\x01\x10\x03",
    ];

    #[test]
    fn only_a_job_with_a_schedule_repeats() {
        assert!(has_schedule(&STORED.concat()));
        let once = Job {
            spec: Some(Spec::default()),
            ..Job::default()
        };
        assert!(!has_schedule(&once.encode_to_vec()));
    }

    #[test]
    fn is_stored_byte_for_byte_as_dapr_does() {
        let second = |seconds| Timestamp { seconds, nanos: 0 };
        let any = |type_url: &str, value: &[u8]| Any {
            type_url: type_url.into(),
            value: value.into(),
        };
        let constant = Constant {
            interval: Some(Duration {
                seconds: 1,
                nanos: 0,
            }),
            max_retries: Some(3),
        };
        let job = Job {
            partition_id: 300,
            begin: Some(Begin::DueTime(second(1))),
            expiration: Some(second(2)),
            spec: Some(Spec {
                schedule: Some("@daily".into()),
                due_time: Some("1s".into()),
                ttl: Some("2s".into()),
                repeats: Some(3),
                metadata: Some(any("m", b"")),
                payload: Some(any("", b"p")),
                failure_policy: Some(FailurePolicy {
                    policy: Some(Policy::Constant(constant)),
                }),
            }),
        };
        assert_eq!(job.encode_to_vec(), STORED.concat());
        assert_eq!(partition_id(&STORED.concat()), Ok(300));
        let counter = Counter {
            job_partition_id: 1,
            count: 2,
            last_trigger: Some(second(3)),
            attempts: 4,
        };
        let stored = b"\x08\x01\x10\x02\x1a\x02\x08\x03\x20\x04";
        assert_eq!(counter.encode_to_vec(), stored);
    }
}
