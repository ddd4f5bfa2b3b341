//! Who calls, and what of: sidecars speak for their own app alone.

use tonic::{Extensions, Status};
use trilby_identity_core::{SpiffeId, Workload};
use trilby_net::Peer;
use trilby_proto::scheduler::v1::{JobMetadata, job_target_metadata::Type};
use trilby_scheduler_core::Subscription;

/// What the actor types of workflows begin with, before `<namespace>.<app ID>.`.
const INTERNAL: &str = "dapr.internal.";

/// A caller, as its certificate says.
#[derive(Clone, Debug)]
pub(super) enum Caller {
    /// There are no certificates, and it is believed.
    Plain,
    /// Its certificate is of no app.
    Unknown,
    /// An app. Its trust domain is not compared.
    App(Workload),
}

// === impl Caller ===

impl Caller {
    /// The caller of a request with these extensions, to a server that asks for certificates or not.
    pub(super) fn of(extensions: &Extensions, has_tls: bool) -> Self {
        if !has_tls {
            return Self::Plain;
        }
        let id = extensions.get::<Peer>().and_then(Peer::spiffe_id);
        id.and_then(workload).map_or(Self::Unknown, Self::App)
    }

    /// Refuses who speaks for another app. Codes and texts are those of Dapr.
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

    /// The same for a job, and refuses reminders of another app's workflows. An activity may tell a
    /// workflow of another app its result, once.
    pub(super) fn authorize_job(
        &self,
        metadata: &JobMetadata,
        new: Option<&str>,
    ) -> Result<(), Status> {
        let JobMetadata {
            namespace, app_id, ..
        } = metadata;
        self.authorize(namespace, app_id)?;
        let target = metadata.target.as_ref().and_then(|it| it.r#type.as_ref());
        let Some(Type::Actor(actor)) = target else {
            return Ok(());
        };
        let is_result = new.is_some_and(|name| name.starts_with("activity-result-"))
            && actor.r#type.starts_with(&format!("{INTERNAL}{namespace}."))
            && actor.r#type.ends_with(".workflow")
            && !actor.r#type.contains('|');
        if is_result {
            Ok(())
        } else {
            self.authorize_actor_type(&actor.r#type)
        }
    }

    /// The same for a stream, which may neither take nor limit the reminders of another app's workflows.
    pub(super) fn authorize_stream(&self, stream: &Subscription) -> Result<(), Status> {
        self.authorize(&stream.namespace, &stream.app_id)?;
        let limited = stream.limits.iter().map(|it| &it.actor_type);
        let mut types = stream.actor_types.iter().chain(limited);
        types.try_for_each(|it| self.authorize_actor_type(it))
    }

    fn authorize_actor_type(&self, actor_type: &str) -> Result<(), Status> {
        let (Self::App(own), Some(owner)) = (self, actor_type.strip_prefix(INTERNAL)) else {
            return Ok(());
        };
        let (namespace, app_id) = (&own.namespace, &own.app_id);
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
    fn apps_speak_for_themselves(
        #[case] caller: Caller,
        #[case] namespace: &str,
        #[case] app_id: &str,
        #[case] refused: Option<Code>,
    ) {
        let answer = caller.authorize(namespace, app_id);
        assert_eq!(answer.err().map(|status| status.code()), refused);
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
    fn workflows_are_their_apps_own(
        #[case] actor_type: &str,
        #[case] new: Option<&str>,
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
        assert_eq!(app().authorize_job(&metadata, new).is_ok(), is_allowed);
    }
}
