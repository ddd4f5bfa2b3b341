//! Generates the jobs that fill the scheduler.

use std::{
    fs::File,
    io::{BufWriter, Write},
    path::Path,
};

use anyhow::Result;
use jiff::{SignedDuration, Timestamp};
use prost::Message;
use prost_types::{Any, Value};
use trilby_proto::backup::v1::Job;
use trilby_scheduler_backup::format::{Encoder, Header};
use trilby_scheduler_core::{
    JobMetadata, Restore, Spec, name,
    record::{self, Counter, JobTargetMetadata, Target, TargetActorReminder, TargetJob},
    usage,
};
use trilby_testbed::{APP_ID, APP_NAMESPACE};

/// The prefix of the namespaces of the bulk jobs. It sorts before [`APP_NAMESPACE`], so a scheduler
/// that loads its jobs in the order of their names reaches the measured jobs last.
pub(super) const NAMESPACE_PREFIX: &str = "prod-";
/// The only restored job that is due. It belongs to the sidecar's app and repeats.
pub(super) const DUE_JOB: &str = "restored";
/// The prefix of the names of the jobs that form a backlog.
pub(super) const BACKLOG_PREFIX: &str = "backlog-";

const NAMESPACES: u64 = 8;
const ACTOR_TYPES: [&str; 3] = ["DeviceActor", "ShoppingCartActor", "SubscriptionActor"];
const DAY: SignedDuration = SignedDuration::from_hours(24);

/// Writes a backup of [`DUE_JOB`] and `jobs` bulk jobs. Returns the size that the bulk jobs have in
/// the scheduler's metrics, in bytes.
///
/// The bulk jobs are not sorted, so that etcd stores them in the same disorder as jobs that apps have
/// created over time. A restore needs the order only relative to the existing jobs, so the reminders
/// come first, and [`DUE_JOB`] comes last.
pub(super) fn write_backup(path: &Path, jobs: u64) -> Result<u64> {
    let now = Timestamp::now();
    let mut file = BufWriter::new(File::create(path)?);
    let (mut encoder, header) = Encoder::new(&Header {
        time: now,
        ..Header::default()
    });
    file.write_all(&header)?;
    let mut mark = Vec::new();
    Restore::default().mark(&mut mark);
    let mut bytes = 0;
    let reminders = (0..jobs).filter(|index| !is_one_shot(*index));
    for index in reminders.chain((0..jobs).filter(|index| is_one_shot(*index))) {
        let job = bulk_job(index, now)?;
        bytes += usage::size(&job.name, &job.record) + mark.len();
        file.write_all(&encoder.encode(&[job])?)?;
    }
    file.write_all(&encoder.encode(&[due_job(now)?])?)?;
    file.write_all(&encoder.finish())?;
    // Otherwise, the writeback would compete with the restore.
    file.into_inner()?.sync_all()?;
    Ok(bytes as u64)
}

/// Returns [`DUE_JOB`].
pub(super) fn due_job(now: Timestamp) -> Result<Job> {
    let spec = Spec {
        schedule: Some("@every 10s".into()),
        payload: Some(job_payload(DUE_JOB.into())),
        ..Spec::default()
    };
    let metadata = metadata(APP_NAMESPACE, APP_ID, Target::Job(TargetJob {}));
    job(&metadata, DUE_JOB, spec, now, None)
}

/// Returns a one-shot job of the sidecar's app that is due at `now`.
pub(super) fn backlog_job(index: usize, now: Timestamp) -> Result<Job> {
    let spec = Spec {
        due_time: Some("0s".into()),
        payload: Some(backlog_payload(index)),
        ..Spec::default()
    };
    let metadata = metadata(APP_NAMESPACE, APP_ID, Target::Job(TargetJob {}));
    job(
        &metadata,
        &format!("{BACKLOG_PREFIX}{index}"),
        spec,
        now,
        None,
    )
}

/// Returns the payload of a job in a backlog.
pub(super) fn backlog_payload(index: usize) -> Any {
    job_payload(format!("{index:0100}"))
}

/// Returns a job that is next due in one to two days. Of ten jobs, one is a one-shot job of an app,
/// one is a repeating reminder that has fired, and eight are repeating reminders that have not.
pub(super) fn bulk_job(index: u64, now: Timestamp) -> Result<Job> {
    let namespace = format!("{NAMESPACE_PREFIX}{}", rand::random_range(0..NAMESPACES));
    let id = format!("{:032x}", rand::random::<u128>());
    let data = format!(
        r#"{{"customer":"{id}","plan":"standard","region":"eu-west-1","sequence":{index}}}"#
    );
    let next = now + DAY + DAY.mul_f64(rand::random());
    if is_one_shot(index) {
        let spec = Spec {
            due_time: Some(format!("{next:.0}")),
            payload: Some(job_payload(data)),
            ..Spec::default()
        };
        let metadata = metadata(&namespace, "billing", Target::Job(TargetJob {}));
        return job(&metadata, &format!("invoice-{id}"), spec, now, None);
    }
    let fired = (index % 10 == 1).then(|| next - DAY * 2);
    let spec = Spec {
        schedule: Some("@every 48h".into()),
        due_time: Some(format!("{:.0}", fired.unwrap_or(next))),
        payload: Some(any("BytesValue", &data.into_bytes())),
        ..Spec::default()
    };
    let r#type = ACTOR_TYPES[rand::random_range(0..ACTOR_TYPES.len())].into();
    let target = Target::Actor(TargetActorReminder { id, r#type });
    let metadata = metadata(&namespace, "accounts", target);
    job(&metadata, "check-status", spec, now, fired)
}

fn is_one_shot(index: u64) -> bool {
    index.is_multiple_of(10)
}

fn job(
    metadata: &JobMetadata,
    name: &str,
    mut spec: Spec,
    now: Timestamp,
    fired: Option<Timestamp>,
) -> Result<Job> {
    spec.metadata = Some(Any::from_msg(metadata)?);
    let record = record::Job::new(spec, now, rand::random())?;
    let counter = fired.map(|fired| Counter {
        job_partition_id: record.partition_id,
        count: 1,
        last_trigger: Some(prost_types::Timestamp {
            seconds: fired.as_second(),
            nanos: 0,
        }),
        attempts: 0,
    });
    let progress = counter.as_ref().map(Counter::encode_to_vec);
    Ok(Job {
        name: name::compose(metadata, name)?,
        record: record.encode_to_vec(),
        progress: progress.unwrap_or_default(),
    })
}

fn metadata(namespace: &str, app_id: &str, target: Target) -> JobMetadata {
    let target = Some(target);
    JobMetadata {
        app_id: app_id.into(),
        namespace: namespace.into(),
        target: Some(JobTargetMetadata { target }),
        concurrency_key: None,
    }
}

fn job_payload(data: String) -> Any {
    any("Value", &Value::from(data))
}

fn any(well_known_type: &str, message: &impl Message) -> Any {
    Any {
        type_url: format!("type.googleapis.com/google.protobuf.{well_known_type}"),
        value: message.encode_to_vec(),
    }
}
