//! What jobs are called in storage.
//!
//! A composed name says whom a job is delivered to, then its plain name, which may contain the
//! separator as well. So the plain name is found by the metadata, never by splitting.

use crate::record::{JobMetadata, Target, TargetActorReminder};

/// Before the composed name of a job: the key of its [`crate::record::Job`].
pub const JOBS: &str = "dapr/jobs/";
/// Before the composed name of a job: the key of its [`crate::record::Counter`].
pub const COUNTERS: &str = "dapr/counters/";
/// Before the id of a replica: the key of its [`crate::record::Leadership`].
pub const LEADERSHIP: &str = "dapr/leadership/";
/// The longest composed name, in bytes.
pub const MAX_LENGTH: usize = 512;

const FORBIDDEN: [char; 4] = ['/', '\\', '#', '?'];

/// Why a job has no name. The service answers all of them with the code `Unknown`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NameError {
    /// The metadata say neither job nor actor reminder.
    #[error("unknown job type: the metadata have no target")]
    Target,
    /// Nothing at all.
    #[error("job name must not be empty")]
    Empty,
    /// More than [`MAX_LENGTH`] bytes.
    #[error(
        "job name \"{0}\" is longer than {MAX_LENGTH} bytes, counted with namespace and target"
    )]
    Length(String),
    /// A character that no key may have, or nothing but dots.
    #[error(
        "job name {0:?} is invalid: it must not contain /, \\, #, ? or control characters, \
         nor be . or .."
    )]
    Characters(String),
    /// The key of a stored job is not the one of its metadata.
    #[error("the key of job \"{0}\" does not match its metadata")]
    Mismatch(String),
}

/// The composed name of a job: `app||<namespace>||<app id>||<name>`, or
/// `actorreminder||<namespace>||<actor type>||<actor id>||<name>`.
///
/// # Errors
/// If the metadata have no target, or the composed name is not valid.
pub fn compose(metadata: &JobMetadata, name: &str) -> Result<String, NameError> {
    let composed = own_prefix(metadata)? + name;
    validate(&composed)?;
    Ok(composed)
}

/// The plain name of a stored job.
///
/// # Errors
/// If the composed name is not one of this target.
pub fn plain<'n>(metadata: &JobMetadata, composed: &'n str) -> Result<&'n str, NameError> {
    composed
        .strip_prefix(&own_prefix(metadata)?)
        .ok_or_else(|| NameError::Mismatch(composed.to_owned()))
}

/// What the composed names of all jobs start with that streams of the same kind consume:
/// `app||<namespace>||<app id>||` or `actorreminder||<namespace>||<actor type>||`.
///
/// # Errors
/// If the metadata have no target.
pub fn consumer(metadata: &JobMetadata) -> Result<String, NameError> {
    let namespace = &metadata.namespace;
    Ok(match target(metadata)? {
        Target::Job(_) => app(namespace, &metadata.app_id),
        Target::Actor(actor) => actor_type(namespace, &actor.r#type),
    })
}

/// What the composed names start with that a list or a bulk delete means. An actor target
/// without id means all actors of the type.
///
/// With `by_prefix` (`id_prefix_match`), the app id or actor id is only the beginning of one.
/// An actor type is always whole, as it is since Dapr 1.19.
///
/// # Errors
/// If the metadata have no target.
pub fn selection(metadata: &JobMetadata, by_prefix: bool) -> Result<String, NameError> {
    let mut prefix = match target(metadata)? {
        Target::Actor(actor) if actor.id.is_empty() => return consumer(metadata),
        _ => own_prefix(metadata)?,
    };
    if by_prefix {
        prefix.truncate(prefix.len() - "||".len());
    }
    Ok(prefix)
}

/// What the composed names of a namespace start with; all are deleted with it.
pub fn of_namespace(namespace: &str) -> [String; 2] {
    [
        format!("app||{namespace}||"),
        format!("actorreminder||{namespace}||"),
    ]
}

/// Checks what a bulk delete starts with: with one more letter it must be a valid name.
///
/// # Errors
/// If it is too long or has a forbidden character.
pub fn validate_prefix(prefix: &str) -> Result<(), NameError> {
    validate(&format!("{prefix}a"))
}

/// The namespace of a composed name or a [`consumer`], and its app ID or actor type.
pub fn namespace_and_target(name: &str) -> (&str, &str) {
    let mut parts = name.split("||").skip(1);
    let mut next = || parts.next().unwrap_or_default();
    (next(), next())
}

/// Whether a consumer is an app, rather than an actor type.
pub(crate) fn is_app(consumer: &str) -> bool {
    consumer.starts_with("app||")
}

/// The consumer prefix of an app's jobs.
pub(crate) fn app(namespace: &str, app_id: &str) -> String {
    format!("app||{namespace}||{app_id}||")
}

/// The consumer prefix of an actor type's reminders.
pub(crate) fn actor_type(namespace: &str, actor_type: &str) -> String {
    format!("actorreminder||{namespace}||{actor_type}||")
}

fn own_prefix(metadata: &JobMetadata) -> Result<String, NameError> {
    let consumer = consumer(metadata)?;
    Ok(match target(metadata)? {
        Target::Job(_) => consumer,
        Target::Actor(TargetActorReminder { id, .. }) => consumer + id + "||",
    })
}

fn target(metadata: &JobMetadata) -> Result<&Target, NameError> {
    let target = metadata.target.as_ref().and_then(|it| it.target.as_ref());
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
    fn composes_and_recovers(
        #[case] metadata: JobMetadata,
        #[case] name: &str,
        #[case] composed: &str,
    ) {
        assert_eq!(compose(&metadata, name).as_deref(), Ok(composed));
        assert_eq!(plain(&metadata, composed), Ok(name));
        assert!(composed.starts_with(&consumer(&metadata).unwrap()));
    }

    #[test]
    fn counts_bytes_with_the_target() {
        let longest = MAX_LENGTH - "app||ns||app||".len();
        assert!(compose(&job(), &"n".repeat(longest)).is_ok());
        let longer = compose(&job(), &"n".repeat(longest + 1));
        assert!(matches!(longer, Err(NameError::Length(_))));
        assert!(compose(&job(), &"ä".repeat(longest / 2 + 1)).is_err());
    }

    #[rstest]
    fn refuses(#[values("/", "\\", "#", "?", "\0", "\n", "\u{7f}", "\u{9f}")] text: &str) {
        let refused = Err(NameError::Characters(format!("app||ns||app||a{text}b")));
        assert_eq!(compose(&job(), &format!("a{text}b")), refused);
        assert!(compose(&reminder(text), "name").is_err());
        assert!(validate_prefix(text).is_err());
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

    /// What lists and bulk deletes hit beyond the target itself is part of the contract.
    #[rstest]
    #[case::app(job(), false, "app||ns||app||")]
    #[case::apps_by_prefix(job(), true, "app||ns||app")]
    #[case::actor(reminder("id"), false, "actorreminder||ns||type||id||")]
    #[case::actors_by_prefix(reminder("id"), true, "actorreminder||ns||type||id")]
    #[case::all_of_a_type(reminder(""), false, "actorreminder||ns||type||")]
    #[case::never_by_the_prefix_of_a_type(reminder(""), true, "actorreminder||ns||type||")]
    fn selects(#[case] metadata: JobMetadata, #[case] by_prefix: bool, #[case] prefix: &str) {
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
