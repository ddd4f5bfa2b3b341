//! Authenticates callers and authorizes their requests. A sidecar may act only for its own app.

use std::time::Duration;

use tonic::{Extensions, Status};
use trilby_identity_core::{SpiffeId, Workload};
use trilby_net::Peer;
use trilby_proto::{
    common::v1::job_failure_policy::Policy,
    scheduler::v1::{Job, JobMetadata, ScheduleJobRequest, job_target_metadata::Type},
};
use trilby_scheduler_core::{Subscription, name::WORKFLOW_TYPE_PREFIX};

/// The shortest retry interval of an activity result for another app. Dapr 1.18.12 has this limit.
const MIN_RESULT_RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// What a request to schedule a job does if a job with its name exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum IfExists {
    /// The request replaces the existing job.
    Replace,
    /// The request succeeds and changes nothing.
    Keep,
    /// The request fails with `AlreadyExists`.
    Fail,
}

/// The identity of a caller, taken from its client certificate.
#[derive(Clone, Debug)]
pub(super) enum Caller {
    /// mTLS is disabled, so the namespace and app ID in the request are trusted.
    Plain,
    /// The caller's certificate does not identify an app.
    Unknown,
    /// An authenticated app. Its trust domain is not checked.
    App(Workload),
}

// === impl Caller ===

impl Caller {
    /// Identifies the caller from a request's extensions. `has_tls` is true if the server requires
    /// client certificates.
    pub(super) fn of(extensions: &Extensions, has_tls: bool) -> Self {
        if !has_tls {
            return Self::Plain;
        }
        let id = extensions.get::<Peer>().and_then(Peer::spiffe_id);
        id.and_then(workload).map_or(Self::Unknown, Self::App)
    }

    /// Rejects a caller that acts for another app. Status codes and messages match Dapr's.
    fn authorize(&self, namespace: &str, app_id: &str) -> Result<(), Status> {
        if namespace.is_empty() || app_id.is_empty() {
            return Err(Status::invalid_argument(
                "missing namespace or appID in request",
            ));
        }
        match self {
            Self::Plain => Ok(()),
            Self::Unknown => Err(Status::unauthenticated(
                "failed to get identity from context",
            )),
            Self::App(own) if own.namespace == namespace && own.app_id == app_id => Ok(()),
            Self::App(_) => Err(Status::permission_denied("identity does not match request")),
        }
    }

    /// Authorizes a request for a job. Rejects a caller that acts for another app or accesses the
    /// workflow reminders of another app.
    pub(super) fn authorize_job(&self, metadata: &JobMetadata) -> Result<(), Status> {
        self.authorize(&metadata.namespace, &metadata.app_id)?;
        actor_type(metadata).map_or(Ok(()), |actor_type| self.authorize_actor_type(actor_type))
    }

    /// Authorizes a request to schedule a job, as [`Caller::authorize_job`] does.
    ///
    /// As an exception, an activity may report its result to another app's workflow with a reminder.
    /// That reminder never replaces a job, although daprd 1.18.2 sets `overwrite` for it
    /// (`pkg/actors/targets/workflow/activity/reminder.go`). Its name is random, so an existing job
    /// comes from an earlier attempt of the same request.
    pub(super) fn authorize_schedule(
        &self,
        metadata: &JobMetadata,
        request: &ScheduleJobRequest,
    ) -> Result<IfExists, Status> {
        self.authorize(&metadata.namespace, &metadata.app_id)?;
        let if_overwriting = match self.authorize_job(metadata) {
            Ok(()) => IfExists::Replace,
            Err(_) if is_activity_result(metadata, request) => IfExists::Keep,
            Err(denial) => return Err(denial),
        };
        Ok(if request.overwrite {
            if_overwriting
        } else {
            IfExists::Fail
        })
    }

    /// Authorizes a job stream. The stream must be for the caller's own app. It must not subscribe
    /// to another app's workflow reminders or set concurrency limits on them.
    pub(super) fn authorize_stream(&self, stream: &Subscription) -> Result<(), Status> {
        self.authorize(&stream.namespace, &stream.app_id)?;
        let limited = stream.limits.iter().map(|limit| &limit.actor_type);
        let mut types = stream.actor_types.iter().chain(limited);
        types.try_for_each(|actor_type| self.authorize_actor_type(actor_type))
    }

    fn authorize_actor_type(&self, actor_type: &str) -> Result<(), Status> {
        let (Self::App(own), Some(owner)) = (self, actor_type.strip_prefix(WORKFLOW_TYPE_PREFIX))
        else {
            return Ok(());
        };
        let namespace = &own.namespace;
        let app_id = &own.app_id;
        if owner.starts_with(&format!("{namespace}.{app_id}.")) {
            return Ok(());
        }
        Err(Status::permission_denied(format!(
            "actor type {actor_type} is not allowed for app ID {app_id} in namespace {namespace}"
        )))
    }
}

fn actor_type(metadata: &JobMetadata) -> Option<&str> {
    match metadata.target.as_ref()?.r#type.as_ref()? {
        Type::Actor(actor) => Some(&actor.r#type),
        Type::Job(_) => None,
    }
}

/// Returns true if daprd can repeat the request without an error. It treats `ALREADY_EXISTS` as a
/// success for an activity's result (`pkg/actors/targets/workflow/common/retry.go`).
pub(super) fn is_idempotent(request: &ScheduleJobRequest) -> bool {
    let is_result = |metadata| is_activity_result(metadata, request);
    request.overwrite || request.metadata.as_ref().is_some_and(is_result)
}

/// Returns true if the request stores an activity's result for a workflow in the same namespace.
fn is_activity_result(metadata: &JobMetadata, request: &ScheduleJobRequest) -> bool {
    let prefix = format!("{WORKFLOW_TYPE_PREFIX}{}.", metadata.namespace);
    let is_workflow = actor_type(metadata).is_some_and(|actor_type| {
        actor_type.starts_with(&prefix)
            && actor_type.ends_with(".workflow")
            && !actor_type.contains('|')
    });
    is_workflow
        && request.name.starts_with("activity-result-")
        && request.job.as_ref().is_some_and(is_one_shot)
}

/// Returns true if the job fires once, and waits between its retries. Any other job could keep the
/// sidecars of another app busy until that app deletes it.
fn is_one_shot(job: &Job) -> bool {
    let policy = job.failure_policy.as_ref();
    let has_backoff = match policy.and_then(|policy| policy.policy.as_ref()) {
        Some(Policy::Constant(constant)) => {
            let interval = Duration::try_from(constant.interval.unwrap_or_default());
            interval.is_ok_and(|interval| interval >= MIN_RESULT_RETRY_INTERVAL)
        }
        Some(Policy::Drop(_)) | None => true,
    };
    job.schedule.is_none() && has_backoff
}

fn workload(id: &SpiffeId) -> Option<Workload> {
    Workload::try_from(id).ok()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use tonic::Code;
    use trilby_proto::{
        common::v1::{JobFailurePolicy, JobFailurePolicyConstant},
        scheduler::v1::{JobTargetMetadata, TargetActorReminder},
    };

    use super::*;

    const OWN: &str = "dapr.internal.default.app.workflow";
    const OTHER: &str = "dapr.internal.default.shop.workflow";

    fn metadata(actor_type: &str) -> JobMetadata {
        let actor = TargetActorReminder {
            r#type: actor_type.into(),
            id: "1".into(),
        };
        JobMetadata {
            namespace: "default".into(),
            app_id: "app".into(),
            target: Some(JobTargetMetadata {
                r#type: Some(Type::Actor(actor)),
            }),
            ..JobMetadata::default()
        }
    }

    /// Returns a job with this retry interval. daprd 1.18.2 uses one second for an activity result.
    fn retried_after(milliseconds: u64) -> Job {
        let constant = JobFailurePolicyConstant {
            interval: Duration::from_millis(milliseconds).try_into().ok(),
            max_retries: None,
        };
        Job {
            failure_policy: Some(JobFailurePolicy {
                policy: Some(Policy::Constant(constant)),
            }),
            ..Job::default()
        }
    }

    /// Returns the request with which daprd 1.18.2 stores the result of an activity.
    fn activity_result() -> ScheduleJobRequest {
        ScheduleJobRequest {
            name: "activity-result-1".into(),
            job: Some(retried_after(1_000)),
            overwrite: true,
            metadata: None,
        }
    }

    fn app() -> Caller {
        let id: SpiffeId = "spiffe://elsewhere/ns/default/app".parse().unwrap();
        Caller::App(workload(&id).unwrap())
    }

    #[rstest]
    #[case(Caller::Plain, "other", "b", None)]
    #[case(app(), "default", "app", None)]
    #[case(Caller::Plain, "", "app", Some(Code::InvalidArgument))]
    #[case(app(), "default", "", Some(Code::InvalidArgument))]
    #[case(Caller::Unknown, "default", "app", Some(Code::Unauthenticated))]
    #[case(app(), "other", "app", Some(Code::PermissionDenied))]
    #[case(app(), "default", "b", Some(Code::PermissionDenied))]
    fn authorizes_callers_only_for_their_own_app(
        #[case] caller: Caller,
        #[case] namespace: &str,
        #[case] app_id: &str,
        #[case] expected_code: Option<Code>,
    ) {
        let result = caller.authorize(namespace, app_id);
        assert_eq!(result.err().map(|status| status.code()), expected_code);
    }

    #[rstest]
    #[case("cart", true)]
    #[case(OWN, true)]
    #[case(OTHER, false)]
    #[case("dapr.internal.default.application.workflow", false)]
    fn restricts_workflow_reminders_to_the_owning_app(
        #[case] actor_type: &str,
        #[case] is_allowed: bool,
    ) {
        let authorized = app().authorize_job(&metadata(actor_type));
        assert_eq!(authorized.is_ok(), is_allowed);
    }

    #[rstest]
    #[case(OWN, true, Some(IfExists::Replace))]
    #[case(OWN, false, Some(IfExists::Fail))]
    #[case(OTHER, true, Some(IfExists::Keep))]
    #[case(OTHER, false, Some(IfExists::Fail))]
    #[case("dapr.internal.default.shop.activity", false, None)]
    #[case("dapr.internal.other.shop.workflow", false, None)]
    #[case("dapr.internal.default.shop.activity||.workflow", false, None)]
    fn activity_result_for_another_app_replaces_no_job(
        #[case] actor_type: &str,
        #[case] overwrite: bool,
        #[case] expected: Option<IfExists>,
    ) {
        let request = ScheduleJobRequest {
            overwrite,
            ..activity_result()
        };
        let authorized = app().authorize_schedule(&metadata(actor_type), &request);
        assert_eq!(authorized.ok(), expected);
    }

    #[rstest]
    #[case::other_name("timer-1", retried_after(1_000))]
    #[case::busy_retries("activity-result-1", retried_after(49))]
    #[case::recurring("activity-result-1", Job { schedule: Some("@every 1s".into()), ..Job::default() })]
    fn rejects_other_reminders_for_another_app(#[case] name: &str, #[case] job: Job) {
        let request = ScheduleJobRequest {
            name: name.into(),
            job: Some(job),
            ..activity_result()
        };
        let denied = app().authorize_schedule(&metadata(OTHER), &request);
        assert_eq!(denied.unwrap_err().code(), Code::PermissionDenied);
    }

    #[test]
    fn rejects_activity_result_in_the_name_of_another_app() {
        let metadata = JobMetadata {
            app_id: "shop".into(),
            ..metadata(OTHER)
        };
        let denied = app().authorize_schedule(&metadata, &activity_result());
        assert_eq!(denied.unwrap_err().code(), Code::PermissionDenied);
    }
}
