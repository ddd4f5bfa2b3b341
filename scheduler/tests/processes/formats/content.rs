//! The jobs that every frozen sample holds. Their times are absolute, so that their records are the
//! same whenever they are written.

use prost_types::{Any, Duration};
use trilby_proto::{
    common::v1::{
        JobFailurePolicy, JobFailurePolicyConstant, JobFailurePolicyDrop,
        job_failure_policy::Policy,
    },
    scheduler::v1::{Job, ScheduleJobRequest, TargetActorReminder, job_target_metadata::Type},
};

use crate::sidecar::metadata;

/// The job that has fired once. Its next tick is a century after the first.
pub(super) const FIRED: &str = "fired";

pub(super) fn jobs() -> [ScheduleJobRequest; 4] {
    let retry = Policy::Constant(JobFailurePolicyConstant {
        interval: Some(Duration {
            seconds: 5,
            nanos: 0,
        }),
        max_retries: Some(3),
    });
    let fired = Job {
        due_time: Some("2020-01-01T00:00:00Z".into()),
        schedule: Some("@every 876000h".into()),
        ..future(retry)
    };
    let repeated = Job {
        schedule: Some("0 30 6 * * *".into()),
        repeats: Some(5),
        ttl: Some("2121-01-01T00:00:00Z".into()),
        ..future(retry)
    };
    let once = future(Policy::Drop(JobFailurePolicyDrop {}));
    let mut reminder = request("reminder", future(retry));
    let metadata = reminder.metadata.as_mut().unwrap();
    metadata.concurrency_key = Some("checkout".into());
    metadata.target.as_mut().unwrap().r#type = Some(Type::Actor(TargetActorReminder {
        id: "größe-7".into(),
        r#type: "cart".into(),
    }));
    [
        request(FIRED, fired),
        request("repeated", repeated),
        request("once", once),
        reminder,
    ]
}

fn future(policy: Policy) -> Job {
    Job {
        due_time: Some("2120-01-01T00:00:00Z".into()),
        data: Some(Any {
            type_url: "type.googleapis.com/google.protobuf.BytesValue".into(),
            value: b"\x0a\x02\x00\xff".into(),
        }),
        failure_policy: Some(JobFailurePolicy {
            policy: Some(policy),
        }),
        ..Job::default()
    }
}

fn request(name: &str, job: Job) -> ScheduleJobRequest {
    ScheduleJobRequest {
        name: name.into(),
        job: Some(job),
        metadata: Some(metadata("app")),
        overwrite: false,
    }
}
