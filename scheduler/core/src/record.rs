//! The protobuf messages in the job store. The encoding is byte for byte the same as in Dapr's
//! scheduler (`github.com/diagridio/go-etcd-cron`, `proto/stored`, `proto/api`).
//!
//! [`JobMetadata`] and [`FailurePolicy`] have the same field numbers as the corresponding gRPC
//! messages. The `trilby-scheduler` crate therefore converts between the two forms by encoding one
//! type and decoding the other.

mod validation;

use prost::{DecodeError, Message, Name, Oneof};
use prost_types::{Any, Duration, Timestamp};

pub use self::validation::InvalidJob;
pub(crate) use self::validation::{from_proto, to_proto};

/// A job: the value of `dapr/jobs/<composed name>`.
#[derive(Clone, PartialEq, Message)]
pub struct Job {
    /// Random number that determines which replica owns the job. Each write of the job generates a
    /// new number.
    #[prost(uint64, tag = "1")]
    pub partition_id: u64,
    /// The time from which the job's first firing is computed.
    #[prost(oneof = "Begin", tags = "2, 3")]
    pub begin: Option<Begin>,
    /// The time after which no firing of the job is scheduled.
    #[prost(message, optional, tag = "4")]
    pub expiration: Option<Timestamp>,
    /// The job as the client submitted it.
    #[prost(message, optional, tag = "5")]
    pub spec: Option<Spec>,
}

/// The subset of a [`Job`] that determines which replica owns it.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct JobPartition {
    #[prost(uint64, tag = "1")]
    partition_id: u64,
}

/// The subset of a [`Job`] that determines whether it repeats.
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

/// The time from which the first firing of a job is computed.
#[derive(Clone, Copy, PartialEq, Eq, Oneof)]
pub enum Begin {
    /// The job first fires at the earliest time after this timestamp that matches the schedule.
    #[prost(message, tag = "2")]
    Start(Timestamp),
    /// The job first fires at this timestamp.
    #[prost(message, tag = "3")]
    DueTime(Timestamp),
}

/// A job as the client submitted it. Times are kept as the original strings.
#[derive(Clone, PartialEq, Message)]
pub struct Spec {
    /// A cron expression, a descriptor such as `@daily`, or `@every <duration>`.
    #[prost(string, optional, tag = "1")]
    pub schedule: Option<String>,
    /// When the job first fires: a timestamp, or a duration from the time of submission.
    #[prost(string, optional, tag = "2")]
    pub due_time: Option<String>,
    /// Expiration of the job: a timestamp or a duration. A duration starts at the due time if there
    /// is one, and otherwise at the time of submission.
    #[prost(string, optional, tag = "3")]
    pub ttl: Option<String>,
    /// Maximum number of times that the job fires, not counting retries.
    #[prost(uint32, optional, tag = "4")]
    pub repeats: Option<u32>,
    /// The encoded [`JobMetadata`].
    #[prost(message, optional, tag = "5")]
    pub metadata: Option<Any>,
    /// The data that is delivered to the target.
    #[prost(message, optional, tag = "6")]
    pub payload: Option<Any>,
    /// The policy that applies when a delivery fails.
    #[prost(message, optional, tag = "7")]
    pub failure_policy: Option<FailurePolicy>,
}

/// The policy that applies when a delivery fails. Matches `dapr.proto.common.v1.JobFailurePolicy`.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct FailurePolicy {
    /// The selected policy, or `None` if the client omitted it.
    #[prost(oneof = "Policy", tags = "1, 2")]
    pub policy: Option<Policy>,
}

/// The kinds of [`FailurePolicy`].
#[derive(Clone, Copy, PartialEq, Eq, Oneof)]
pub enum Policy {
    /// Skip this firing of the job after a failed delivery.
    #[prost(message, tag = "1")]
    Drop(Drop),
    /// Retry this firing of the job after a failed delivery.
    #[prost(message, tag = "2")]
    Constant(Constant),
}

/// A failure policy that skips a failed firing without retrying it.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Drop {}

/// A failure policy that retries at a constant interval.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Constant {
    /// Time between attempts. Defaults to zero.
    #[prost(message, optional, tag = "1")]
    pub interval: Option<Duration>,
    /// Maximum number of retries. Unlimited if absent.
    #[prost(uint32, optional, tag = "2")]
    pub max_retries: Option<u32>,
}

/// The progress of a job: the value of `dapr/counters/<composed name>`.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Counter {
    /// Partition ID of the job version that this counter belongs to.
    #[prost(uint64, tag = "1")]
    pub job_partition_id: u64,
    /// Number of scheduled firings that were delivered, or skipped after failures.
    #[prost(uint32, tag = "2")]
    pub count: u32,
    /// Scheduled time of the most recent firing counted in `count`.
    #[prost(message, optional, tag = "3")]
    pub last_trigger: Option<Timestamp>,
    /// Number of failed deliveries for the current scheduled firing.
    #[prost(uint32, tag = "4")]
    pub attempts: u32,
}

/// The membership record of a replica: the value of `dapr/leadership/<id>`.
#[derive(Clone, PartialEq, Message)]
pub struct Leadership {
    /// Number of replicas that this replica has counted.
    #[prost(uint64, tag = "1")]
    pub total: u64,
    /// Random number that identifies the replica's process.
    #[prost(uint64, tag = "2")]
    pub uid: u64,
    /// The encoded [`Host`].
    #[prost(message, optional, tag = "3")]
    pub replica_data: Option<Any>,
    /// True if the replica supports [`crate::Quorum::assigns_by_app`]. Dapr's scheduler ignores this
    /// field, and does not write it.
    #[prost(bool, tag = "1000")]
    pub assigns_by_app: bool,
}

/// The gRPC address of a replica. Matches `dapr.proto.scheduler.v1.Host`.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Host {
    /// The address, as `host:port`.
    #[prost(string, tag = "1")]
    pub address: String,
}

/// The owner and the target of a job. Matches `dapr.proto.scheduler.v1.JobMetadata`.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct JobMetadata {
    /// ID of the app that scheduled the job.
    #[prost(string, tag = "1")]
    pub app_id: String,
    /// Namespace of the app that scheduled the job.
    #[prost(string, tag = "2")]
    pub namespace: String,
    /// The target that the job is delivered to.
    #[prost(message, optional, tag = "3")]
    pub target: Option<JobTargetMetadata>,
    /// Name of a concurrency limit that applies to the job, in addition to the limit of the job's
    /// actor type.
    #[prost(string, optional, tag = "4")]
    pub concurrency_key: Option<String>,
}

/// The target that a job is delivered to.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct JobTargetMetadata {
    /// The selected target, or `None` if the client omitted it.
    #[prost(oneof = "Target", tags = "1, 2")]
    pub target: Option<Target>,
}

/// The kinds of [`JobTargetMetadata`].
#[derive(Clone, PartialEq, Eq, Oneof)]
pub enum Target {
    /// The job is delivered to the app that scheduled it.
    #[prost(message, tag = "1")]
    Job(TargetJob),
    /// The job is a reminder, and is delivered to any sidecar that hosts the actor type.
    #[prost(message, tag = "2")]
    Actor(TargetActorReminder),
}

/// The target of a job that an app scheduled for itself.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct TargetJob {}

/// The target of an actor reminder.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct TargetActorReminder {
    /// The actor ID.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The actor type.
    #[prost(string, tag = "2")]
    pub r#type: String,
}

/// Returns the partition ID of an encoded [`Job`] without decoding its other fields.
///
/// # Errors
/// Fails if `job` is not a valid protobuf message.
pub fn partition_id(job: &[u8]) -> Result<u64, DecodeError> {
    JobPartition::decode(job).map(|job| job.partition_id)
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

    /// An encoded job, written by hand from the field numbers in `proto/stored` and `proto/api`.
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
    fn encoding_matches_dapr_byte_for_byte() {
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
