//! Authenticates callers and authorizes their requests. A sidecar may act only for its own app.

use tonic::{Extensions, Status};
use trilby_identity_core::{SpiffeId, Workload};
use trilby_net::Peer;
use trilby_proto::scheduler::v1::{JobMetadata, job_target_metadata::Type};
use trilby_scheduler_core::{Subscription, name::WORKFLOW_TYPE_PREFIX};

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
    ///
    /// As an exception, a workflow activity may create a reminder that reports the activity's
    /// result to another app's workflow. `new_name` is the job name, and is set only if the request
    /// creates a job without overwriting.
    pub(super) fn authorize_job(
        &self,
        metadata: &JobMetadata,
        new_name: Option<&str>,
    ) -> Result<(), Status> {
        let JobMetadata {
            namespace, app_id, ..
        } = metadata;
        self.authorize(namespace, app_id)?;
        let target = metadata
            .target
            .as_ref()
            .and_then(|target| target.r#type.as_ref());
        let Some(Type::Actor(actor)) = target else {
            return Ok(());
        };
        let is_result = new_name.is_some_and(|name| name.starts_with("activity-result-"))
            && actor
                .r#type
                .starts_with(&format!("{WORKFLOW_TYPE_PREFIX}{namespace}."))
            && actor.r#type.ends_with(".workflow")
            && !actor.r#type.contains('|');
        if is_result {
            Ok(())
        } else {
            self.authorize_actor_type(&actor.r#type)
        }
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

fn workload(id: &SpiffeId) -> Option<Workload> {
    Workload::try_from(id).ok()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use tonic::Code;
    use trilby_proto::scheduler::v1::{JobTargetMetadata, TargetActorReminder};

    use super::*;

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
    #[case("cart", None, true)]
    #[case("dapr.internal.default.app.workflow", None, true)]
    #[case("dapr.internal.default.shop.workflow", None, false)]
    #[case("dapr.internal.default.shop.workflow", Some("activity-result-1"), true)]
    #[case(
        "dapr.internal.default.shop.activity",
        Some("activity-result-1"),
        false
    )]
    #[case("dapr.internal.other.shop.workflow", Some("activity-result-1"), false)]
    #[case("dapr.internal.default.application.workflow", None, false)]
    #[case(
        "dapr.internal.default.shop.activity||.workflow",
        Some("activity-result-1"),
        false
    )]
    fn restricts_workflow_reminders_to_the_owning_app(
        #[case] actor_type: &str,
        #[case] new_name: Option<&str>,
        #[case] is_allowed: bool,
    ) {
        let actor = TargetActorReminder {
            r#type: actor_type.into(),
            id: "1".into(),
        };
        let metadata = JobMetadata {
            namespace: "default".into(),
            app_id: "app".into(),
            target: Some(JobTargetMetadata {
                r#type: Some(Type::Actor(actor)),
            }),
            ..JobMetadata::default()
        };
        assert_eq!(app().authorize_job(&metadata, new_name).is_ok(), is_allowed);
    }
}
