//! Converts between the gRPC messages of sidecars and the stored records. The two use separate
//! protobuf types for the same data.

use std::net::IpAddr;

use prost::{DecodeError, Message};
use prost_types::Any;
use tonic::Status;
use trilby_proto::scheduler::v1::{
    ConcurrencyLimit, Job, JobMetadata, JobTargetType, NamedJob, WatchJobsRequestInitial,
    WatchJobsResponse, concurrency_limit::Target, job_target_metadata::Type,
};
use trilby_runtime::BoxError;
use trilby_scheduler_core::{
    Spec, Subscription,
    engine::{Delivery, JobError},
    name, record,
    streams::{Limit, TargetType},
};

/// Rejects actor types whose reminders could never be delivered.
pub(super) fn validate_actor_types<'a>(
    actor_types: impl IntoIterator<Item = &'a str>,
) -> Result<(), Status> {
    let validated = actor_types
        .into_iter()
        .try_for_each(name::validate_actor_type);
    validated.map_err(|error| Status::invalid_argument(error.to_string()))
}

/// Converts a message to another protobuf type that has the same field numbers.
pub(super) fn convert<M: Message + Default>(message: &impl Message) -> Result<M, DecodeError> {
    M::decode(&*message.encode_to_vec())
}

/// Returns an `UNKNOWN` status, which daprd maps to HTTP 500. Use this status for errors that have
/// no specific code in Dapr's scheduler.
pub(super) fn unknown(error: impl Into<BoxError>) -> Status {
    Status::unknown(error.into().to_string())
}

/// Returns the job's target type (app job or actor reminder), if it has one.
pub(super) fn target(metadata: &JobMetadata) -> Option<TargetType> {
    match metadata.target.as_ref()?.r#type.as_ref()? {
        Type::Job(_) => Some(TargetType::Job),
        Type::Actor(_) => Some(TargetType::ActorReminder),
    }
}

/// Converts a job from a request into the spec that is stored.
pub(super) fn spec(job: Job, metadata: &record::JobMetadata) -> Result<Spec, Status> {
    let policy = job.failure_policy.as_ref().map(convert).transpose();
    Ok(Spec {
        schedule: job.schedule,
        due_time: job.due_time,
        ttl: job.ttl,
        repeats: job.repeats,
        metadata: Some(Any::from_msg(metadata).map_err(unknown)?),
        payload: job.data,
        failure_policy: policy.map_err(unknown)?,
    })
}

/// Converts a stored spec back into the job that the client scheduled.
pub(super) fn job(spec: Spec) -> Result<Job, DecodeError> {
    let policy = spec.failure_policy.as_ref().map(convert).transpose()?;
    Ok(Job {
        schedule: spec.schedule,
        repeats: spec.repeats,
        due_time: spec.due_time,
        ttl: spec.ttl,
        data: spec.payload,
        failure_policy: policy,
    })
}

/// Decodes a stored job for a list response. The result has the job name that the client chose.
pub(super) fn named_job(composed: &str, value: &[u8]) -> Result<NamedJob, JobError> {
    let spec = record::Job::decode(value)?.spec.unwrap_or_default();
    let metadata = spec.metadata.clone().unwrap_or_default();
    let owner = record::JobMetadata::decode(&*metadata.value)?;
    Ok(NamedJob {
        name: name::plain(&owner, composed)?.to_owned(),
        metadata: Some(JobMetadata::decode(&*metadata.value)?),
        job: Some(job(spec)?),
    })
}

/// Builds the message that delivers a due job to a sidecar.
pub(super) fn delivery(id: u64, delivery: Delivery) -> Result<WatchJobsResponse, DecodeError> {
    Ok(WatchJobsResponse {
        name: delivery.name,
        id,
        data: delivery.data,
        metadata: Some(JobMetadata::decode(&*delivery.metadata.value)?),
    })
}

/// Converts the first request of a `WatchJobs` stream into the sidecar's subscription.
pub(super) fn subscription(
    initial: WatchJobsRequestInitial,
    address: Option<IpAddr>,
) -> Subscription {
    let accept = initial.accept_job_types().map(|target| match target {
        JobTargetType::Job => TargetType::Job,
        JobTargetType::ActorReminder => TargetType::ActorReminder,
    });
    Subscription {
        accept: accept.collect(),
        namespace: initial.namespace,
        app_id: initial.app_id,
        address,
        actor_types: initial.actor_types,
        limits: initial
            .concurrency_limits
            .into_iter()
            .filter_map(limit)
            .collect(),
    }
}

fn limit(limit: ConcurrencyLimit) -> Option<Limit> {
    let Target::Actor(actor) = limit.target?;
    Some(Limit {
        actor_type: actor.r#type,
        name: limit.name,
        max_concurrent: limit.max_concurrent.try_into().unwrap_or_default(),
    })
}
