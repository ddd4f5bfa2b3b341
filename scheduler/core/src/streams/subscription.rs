//! The jobs that a stream accepts, as declared in its first message.

use std::{collections::BTreeSet, net::IpAddr};

use crate::name;

/// Maximum number of concurrency limits that one stream may declare. A new stream is also rejected
/// if its actor types already have more limits than this. The maximum exists because more limits
/// make it slower to select a waiting reminder.
pub(super) const MAX_LIMITS: usize = 1_000;

/// The kind of target that a job is delivered to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TargetType {
    /// A job for the app that scheduled it.
    Job,
    /// A reminder for any host of the actor type.
    ActorReminder,
}

/// The first message of a stream. The caller has already authorized it.
#[derive(Clone, Debug, Default)]
pub struct Subscription {
    /// Namespace of the subscribing app.
    pub namespace: String,
    /// ID of the subscribing app.
    pub app_id: String,
    /// The source address of the connection, if it is known. Several sidecars can share one.
    pub address: Option<IpAddr>,
    /// The target types that the stream accepts. An empty list accepts all types.
    pub accept: Vec<TargetType>,
    /// The actor types that the app hosts.
    pub actor_types: Vec<String>,
    /// Concurrency limits, which apply to all streams of the namespace.
    pub limits: Vec<Limit>,
}

/// A limit on the number of in-flight reminders of an actor type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limit {
    /// The actor type that the limit applies to.
    pub actor_type: String,
    /// If set, the limit applies only to reminders with this concurrency key.
    pub name: Option<String>,
    /// Maximum number of in-flight reminders across all replicas. Zero means unlimited.
    pub max_concurrent: u32,
}

/// The reason why a stream is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SubscriptionError {
    /// A target type is listed twice.
    #[error("accept_job_types lists a type twice")]
    Duplicate,
    /// The stream accepts only reminders but lists no actor types.
    #[error("actor reminders require at least one actor type")]
    NoActorTypes,
    /// There are too many concurrency limits. Either this stream declares too many, or other
    /// streams have already declared too many for the same actor types.
    #[error("these actor types have more than {MAX_LIMITS} concurrency limits")]
    Limits,
}

// === impl TargetType ===

impl TargetType {
    /// Returns the target type of the jobs whose names start with the prefix `consumer`.
    pub fn of(consumer: &str) -> Self {
        if name::is_app(consumer) {
            Self::Job
        } else {
            Self::ActorReminder
        }
    }
}

// === impl Subscription ===

impl Subscription {
    /// Returns the name prefixes of the jobs that the stream accepts, one per app or actor type.
    pub(super) fn consumers(&self) -> Result<BTreeSet<String>, SubscriptionError> {
        let listed = |target| self.accept.iter().filter(|kind| **kind == target).count();
        let jobs = listed(TargetType::Job);
        let reminders = listed(TargetType::ActorReminder);
        if jobs > 1 || reminders > 1 {
            return Err(SubscriptionError::Duplicate);
        }
        let all = self.accept.is_empty();
        let mut consumers = BTreeSet::new();
        if all || jobs > 0 {
            consumers.insert(name::app(&self.namespace, &self.app_id));
        }
        if all || reminders > 0 {
            let types = self.actor_types.iter();
            consumers.extend(types.map(|actor_type| name::actor_type(&self.namespace, actor_type)));
        }
        if consumers.is_empty() {
            return Err(SubscriptionError::NoActorTypes);
        }
        Ok(consumers)
    }

    /// Returns a pair for each nonzero concurrency limit: the name prefix of the actor type's
    /// reminders, and the limit.
    pub(super) fn into_limits(self) -> impl Iterator<Item = (String, Limit)> {
        let limits = self
            .limits
            .into_iter()
            .filter(|limit| limit.max_concurrent > 0);
        limits.map(move |limit| (name::actor_type(&self.namespace, &limit.actor_type), limit))
    }
}
