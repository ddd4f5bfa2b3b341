//! What a stream takes, as its first message says.

use std::collections::BTreeSet;

use crate::name;

/// Of one stream, and of its actor types before it opens: a reminder that waits is compared with each.
pub(super) const MAX_LIMITS: usize = 1_000;

/// What a job can be delivered as.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TargetType {
    /// To the app that scheduled it.
    Job,
    /// To any host of the actor type.
    ActorReminder,
}

/// The first message of a stream, which was authorised.
#[derive(Clone, Debug, Default)]
pub struct Subscription {
    /// The namespace.
    pub namespace: String,
    /// The app.
    pub app_id: String,
    /// The types it takes; if empty, all.
    pub accept: Vec<TargetType>,
    /// The actor types it hosts.
    pub actor_types: Vec<String>,
    /// Limits of concurrency, for all streams of the namespace.
    pub limits: Vec<Limit>,
}

/// How many reminders of an actor type may be in flight at once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limit {
    /// The actor type.
    pub actor_type: String,
    /// If set, only reminders with this concurrency key are meant.
    pub name: Option<String>,
    /// With all replicas together. Zero is no limit.
    pub max_concurrent: u32,
}

/// Why a stream is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SubscriptionError {
    /// A target is listed twice.
    #[error("accept_job_types lists a type twice")]
    Duplicate,
    /// It takes reminders alone, and hosts no actors.
    #[error("a stream that accepts only actor reminders needs actor types")]
    Nothing,
    /// It names too many limits, or other streams do for the same actor types.
    #[error("these actor types have more than {MAX_LIMITS} concurrency limits")]
    Limits,
}

// === impl TargetType ===

impl TargetType {
    /// As what a job is delivered whose name starts with this.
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
    /// What the names of jobs start with that the stream takes.
    pub(super) fn consumers(&self) -> Result<BTreeSet<String>, SubscriptionError> {
        let listed = |target| self.accept.iter().filter(|it| **it == target).count();
        let (jobs, reminders) = (listed(TargetType::Job), listed(TargetType::ActorReminder));
        if jobs > 1 || reminders > 1 {
            return Err(SubscriptionError::Duplicate);
        }
        let all = self.accept.is_empty();
        let app = (all || jobs > 0).then(|| name::app(&self.namespace, &self.app_id));
        let types = self.actor_types.iter().filter(|_| all || reminders > 0);
        let types = types.map(|it| name::actor_type(&self.namespace, it));
        let consumers: BTreeSet<_> = app.into_iter().chain(types).collect();
        if consumers.is_empty() {
            return Err(SubscriptionError::Nothing);
        }
        Ok(consumers)
    }

    /// The limits, each with what the names of the jobs start with that it is for.
    pub(super) fn into_limits(self) -> impl Iterator<Item = (String, Limit)> {
        let limits = self
            .limits
            .into_iter()
            .filter(|limit| limit.max_concurrent > 0);
        limits.map(move |limit| (name::actor_type(&self.namespace, &limit.actor_type), limit))
    }
}
