//! The names and keys under which jobs are stored.
//!
//! A *composed name* consists of the job's delivery target followed by the job's *plain name*. The
//! client chooses the plain name, which may itself contain the `||` separator. The plain name is
//! therefore recovered by using the job's metadata, never by splitting at `||`.

use trilby_model::{NamespacedName, quoted};

use crate::record::{JobMetadata, Target, TargetActorReminder};

/// Prefix of the actor types that daprd uses for workflows. Each type continues with
/// `<namespace>.<app ID>.`.
pub const WORKFLOW_TYPE_PREFIX: &str = "dapr.internal.";
/// Maximum length of a composed name, in bytes.
pub const MAX_LENGTH: usize = 512;

const FORBIDDEN: [char; 4] = ['/', '\\', '#', '?'];

/// The reason why a job name is invalid. The API returns all variants with gRPC code `Unknown`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NameError {
    /// The metadata specifies neither a job nor an actor reminder as the target.
    #[error("unknown job type: the metadata has no target")]
    Target,
    /// The name is empty.
    #[error("job name must not be empty")]
    Empty,
    /// The composed name is longer than [`MAX_LENGTH`] bytes.
    #[error("job name \"{0}\" is longer than {MAX_LENGTH} bytes, including namespace and target")]
    Length(String),
    /// The name contains a forbidden character, or is `.` or `..`.
    #[error(
        "job name {0:?} is invalid: it must not contain /, \\, #, ? or control characters, \
         and must not be . or .."
    )]
    Characters(String),
    /// The key of a stored job does not match its metadata.
    #[error("the key of job \"{0}\" does not match its metadata")]
    Mismatch(String),
}

/// An actor type that runs into the `||` separator of a composed name. The reminders of such a type
/// would have the names of another type's reminders. The API returns gRPC code `InvalidArgument`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("actor type {} is invalid: it must not contain || or end with |", quoted(.0))]
pub struct ActorTypeError(String);

/// Checks that an actor type can be part of a composed name.
///
/// # Errors
/// Fails if the type contains `||` or ends with `|`.
pub fn validate_actor_type(actor_type: &str) -> Result<(), ActorTypeError> {
    if actor_type.contains("||") || actor_type.ends_with('|') {
        return Err(ActorTypeError(actor_type.to_owned()));
    }
    Ok(())
}

/// Returns the composed name of a job: `app||<namespace>||<app id>||<name>`, or
/// `actorreminder||<namespace>||<actor type>||<actor id>||<name>`.
///
/// # Errors
/// Fails if the metadata has no target, or if the composed name is too long or contains a forbidden
/// character.
pub fn compose(metadata: &JobMetadata, name: &str) -> Result<String, NameError> {
    let composed = target_prefix(metadata)? + name;
    validate(&composed)?;
    Ok(composed)
}

/// Returns the plain name of a stored job, without namespace and target.
///
/// # Errors
/// Fails if the metadata has no target, or if the composed name belongs to a different target.
pub fn plain<'n>(metadata: &JobMetadata, composed: &'n str) -> Result<&'n str, NameError> {
    composed
        .strip_prefix(&target_prefix(metadata)?)
        .ok_or_else(|| NameError::Mismatch(composed.to_owned()))
}

/// Returns the name prefix that identifies the job's app or actor type (its *consumer*). All jobs
/// with this prefix go to the same streams.
///
/// The prefix is `app||<namespace>||<app id>||` or `actorreminder||<namespace>||<actor type>||`.
///
/// # Errors
/// Fails if the metadata has no target.
pub fn consumer(metadata: &JobMetadata) -> Result<String, NameError> {
    let namespace = &metadata.namespace;
    Ok(match target(metadata)? {
        Target::Job(_) => app(namespace, &metadata.app_id),
        Target::Actor(actor) => actor_type(namespace, &actor.r#type),
    })
}

/// Returns the actor type of a reminder, or `None` for any other job.
pub fn actor_type_of(metadata: &JobMetadata) -> Option<&str> {
    match target(metadata).ok()? {
        Target::Actor(actor) => Some(&actor.r#type),
        Target::Job(_) => None,
    }
}

/// Returns the app that has to execute a job.
///
/// That app is usually the one that scheduled the job, because daprd creates reminders only for the
/// actor types that it hosts. Workflows are the exception: the app that ran an activity can store
/// the result as a reminder for another app's workflow. The actor type then names the app.
pub(crate) fn executor(metadata: &JobMetadata) -> NamespacedName {
    let workflow_app = || {
        let Ok(Target::Actor(actor)) = target(metadata) else {
            return None;
        };
        let qualified = actor.r#type.strip_prefix(WORKFLOW_TYPE_PREFIX)?;
        let local = qualified.strip_prefix(&metadata.namespace)?;
        let (app_id, _kind) = local.strip_prefix('.')?.rsplit_once('.')?;
        Some(app_id)
    };
    let app_id = workflow_app().unwrap_or(&metadata.app_id);
    NamespacedName::new(&metadata.namespace, app_id)
}

/// Returns the name prefix that selects the jobs for a list or bulk delete request. An actor target
/// without an ID selects all actors of the type.
///
/// If `by_prefix` (`id_prefix_match`) is set, the actor ID is matched as a prefix. An app ID and an
/// actor type are always matched exactly. Otherwise, `shop` would select the jobs of `shop-admin`.
///
/// # Errors
/// Fails if the metadata has no target.
pub fn selection(metadata: &JobMetadata, by_prefix: bool) -> Result<String, NameError> {
    match target(metadata)? {
        Target::Actor(actor) if by_prefix || actor.id.is_empty() => {
            Ok(consumer(metadata)? + &actor.id)
        }
        _ => target_prefix(metadata),
    }
}

/// Returns the name prefixes of all jobs in a namespace. These jobs are deleted with the namespace.
pub fn of_namespace(namespace: &str) -> [String; 2] {
    [
        format!("app||{namespace}||"),
        format!("actorreminder||{namespace}||"),
    ]
}

/// Validates the prefix of a bulk delete. The prefix is valid if appending one letter produces a
/// valid job name.
///
/// # Errors
/// Fails if the prefix is too long or contains a forbidden character.
pub fn validate_prefix(prefix: &str) -> Result<(), NameError> {
    validate(&format!("{prefix}a"))
}

/// Splits a composed name or a [`consumer`] prefix. Returns a pair: the namespace, and either the
/// app ID or the actor type.
pub fn namespace_and_target(name: &str) -> (&str, &str) {
    let mut parts = name.split("||").skip(1);
    let mut next = || parts.next().unwrap_or_default();
    (next(), next())
}

/// Returns true if the name prefix `consumer` identifies an app, and false if it identifies an
/// actor type.
pub(crate) fn is_app(consumer: &str) -> bool {
    consumer.starts_with("app||")
}

/// Returns true if the name prefix `consumer` identifies one of daprd's actor types for workflows.
pub(crate) fn is_workflow(consumer: &str) -> bool {
    let (_, target) = namespace_and_target(consumer);
    !is_app(consumer) && target.starts_with(WORKFLOW_TYPE_PREFIX)
}

/// Returns the part of the actor type that the workflow steps and the activities of one app share.
/// Returns `None` for other jobs. `name` is a composed name or a [`consumer`] prefix.
pub(crate) fn workflow_app(name: &str) -> Option<&str> {
    let (_, actor_type) = namespace_and_target(name);
    let (app, kind) = actor_type.rsplit_once('.')?;
    (is_workflow(name) && matches!(kind, "workflow" | "activity")).then_some(app)
}

/// Returns the part of a composed name that all reminders of one workflow instance share. Returns
/// `None` for other jobs, including a workflow's activities.
pub(crate) fn workflow_instance(name: &str) -> Option<&str> {
    let (_, actor_type) = namespace_and_target(name);
    let (instance, _reminder) = name.rsplit_once("||")?;
    (is_workflow(name) && actor_type.ends_with(".workflow")).then_some(instance)
}

/// Returns the [`workflow_instance`] whose step has started this job, if the job is an activity or
/// the start of a child workflow. The result is valid only if both belong to the same app.
///
/// The actor ID of an activity is `<instance>::<task>::<generation>`. The Go, Python and JavaScript
/// SDKs name a child `<instance>:<hexadecimal number>` by default. No other ID shows the parent.
pub(crate) fn starting_workflow(name: &str) -> Option<String> {
    let app = workflow_app(name)?;
    let (namespace, actor_type) = namespace_and_target(name);
    let (actor_id, reminder) = name.splitn(4, "||").last()?.rsplit_once("||")?;
    let instance = if actor_type.ends_with(".activity") {
        actor_id.rsplitn(3, "::").nth(2)?
    } else {
        let (parent, number) = actor_id.rsplit_once(':')?;
        let is_child = reminder.starts_with("start") && u32::from_str_radix(number, 16).is_ok();
        is_child.then_some(parent)?
    };
    Some(format!(
        "actorreminder||{namespace}||{app}.workflow||{instance}"
    ))
}

/// Returns true if a reminder of a workflow instance is one of its timers. daprd recognizes them by
/// the same prefix (`pkg/actors/targets/workflow/orchestrator/run.go`).
pub(crate) fn is_workflow_timer(name: &str) -> bool {
    name.rsplit_once("||")
        .is_some_and(|(_, reminder)| reminder.starts_with("timer-"))
}

/// Returns true if a reminder of a workflow instance only reports that its inbox has a new event, such
/// as a result (`pkg/actors/targets/workflow/orchestrator/add.go`).
pub(crate) fn is_workflow_event(name: &str) -> bool {
    name.rsplit_once("||")
        .is_some_and(|(_, reminder)| reminder.starts_with("new-event"))
}

/// Returns the name prefix shared by all jobs of an app.
pub(crate) fn app(namespace: &str, app_id: &str) -> String {
    format!("app||{namespace}||{app_id}||")
}

/// Returns the name prefix shared by all reminders of an actor type.
pub(crate) fn actor_type(namespace: &str, actor_type: &str) -> String {
    format!("actorreminder||{namespace}||{actor_type}||")
}

fn target_prefix(metadata: &JobMetadata) -> Result<String, NameError> {
    let consumer = consumer(metadata)?;
    Ok(match target(metadata)? {
        Target::Job(_) => consumer,
        Target::Actor(TargetActorReminder { id, .. }) => consumer + id + "||",
    })
}

pub(crate) fn target(metadata: &JobMetadata) -> Result<&Target, NameError> {
    let target = metadata
        .target
        .as_ref()
        .and_then(|wrapper| wrapper.target.as_ref());
    target.ok_or(NameError::Target)
}

fn validate(name: &str) -> Result<(), NameError> {
    let forbidden = |c: char| c.is_control() || FORBIDDEN.contains(&c);
    if name.is_empty() {
        Err(NameError::Empty)
    } else if name.len() > MAX_LENGTH {
        Err(NameError::Length(name.to_owned()))
    } else if name.contains(forbidden) || matches!(name, "." | "..") {
        Err(NameError::Characters(name.to_owned()))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rstest::rstest;

    use super::*;
    use crate::record::{JobTargetMetadata, TargetJob};

    fn metadata(target: Target) -> JobMetadata {
        JobMetadata {
            app_id: "app".into(),
            namespace: "ns".into(),
            target: Some(JobTargetMetadata {
                target: Some(target),
            }),
            concurrency_key: None,
        }
    }

    fn job() -> JobMetadata {
        metadata(Target::Job(TargetJob {}))
    }

    fn reminder(id: &str) -> JobMetadata {
        metadata(Target::Actor(TargetActorReminder {
            id: id.into(),
            r#type: "type".into(),
        }))
    }

    #[rstest]
    #[case(job(), "n||1", "app||ns||app||n||1")]
    #[case(reminder("a||b"), "||", "actorreminder||ns||type||a||b||||")]
    #[case(
        reminder("id"),
        "My job: ä@",
        "actorreminder||ns||type||id||My job: ä@"
    )]
    fn composes_name_and_recovers_plain_name(
        #[case] metadata: JobMetadata,
        #[case] name: &str,
        #[case] composed: &str,
    ) {
        assert_eq!(compose(&metadata, name).as_deref(), Ok(composed));
        assert_eq!(plain(&metadata, composed), Ok(name));
        assert!(composed.starts_with(&consumer(&metadata).unwrap()));
    }

    #[test]
    fn length_limit_counts_bytes_and_includes_the_target() {
        let longest = MAX_LENGTH - "app||ns||app||".len();
        assert!(compose(&job(), &"n".repeat(longest)).is_ok());
        let longer = compose(&job(), &"n".repeat(longest + 1));
        assert!(matches!(longer, Err(NameError::Length(_))));
        assert!(compose(&job(), &"ä".repeat(longest / 2 + 1)).is_err());
    }

    #[rstest]
    fn rejects_forbidden_characters(
        #[values("/", "\\", "#", "?", "\0", "\n", "\u{7f}", "\u{9f}")] text: &str,
    ) {
        let rejected = Err(NameError::Characters(format!("app||ns||app||a{text}b")));
        assert_eq!(compose(&job(), &format!("a{text}b")), rejected);
        assert!(compose(&reminder(text), "name").is_err());
        assert!(validate_prefix(text).is_err());
    }

    #[rstest]
    #[case("cart", true)]
    #[case("|ca|rt", true)]
    #[case("cart||x", false)]
    #[case("cart|", false)]
    fn actor_type_must_not_run_into_the_separator(#[case] name: &str, #[case] is_valid: bool) {
        assert_eq!(validate_actor_type(name).is_ok(), is_valid);
    }

    #[test]
    fn needs_a_target_and_a_matching_key() {
        assert_eq!(
            compose(&JobMetadata::default(), "n"),
            Err(NameError::Target)
        );
        let name = "app||ns||other||n";
        assert_eq!(plain(&job(), name), Err(NameError::Mismatch(name.into())));
    }

    /// Checks which name prefix is used for a list or bulk delete request. Some requests match more
    /// jobs than those of the exact target. This behavior is part of the API contract.
    #[rstest]
    #[case::app(job(), false, "app||ns||app||")]
    #[case::app_id_is_matched_exactly(job(), true, "app||ns||app||")]
    #[case::actor(reminder("id"), false, "actorreminder||ns||type||id||")]
    #[case::actors_by_prefix(reminder("id"), true, "actorreminder||ns||type||id")]
    #[case::all_of_a_type(reminder(""), false, "actorreminder||ns||type||")]
    #[case::actor_type_is_matched_exactly(reminder(""), true, "actorreminder||ns||type||")]
    fn returns_selection_prefix(
        #[case] metadata: JobMetadata,
        #[case] by_prefix: bool,
        #[case] prefix: &str,
    ) {
        assert_eq!(selection(&metadata, by_prefix).as_deref(), Ok(prefix));
    }

    proptest! {
        #[test]
        fn every_composed_name_is_recovered(id in ".{0,20}", name in ".{0,20}") {
            if let Ok(composed) = compose(&reminder(&id), &name) {
                prop_assert_eq!(plain(&reminder(&id), &composed), Ok(&*name));
            }
        }
    }
}
