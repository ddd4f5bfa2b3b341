//! Decides how far a failed restart reaches: to its workload, its namespace or the whole rollout.
//!
//! A tenant can make its own workloads fail at will. A halt therefore counts namespaces instead of
//! workloads, and a namespace with many failures is excluded on its own.

use trilby_crds::sidecar_rollout::{RecentFailure, WorkloadNote, WorkloadRef};
use trilby_diagnostics::Reason;

use crate::{
    attempt::Attempt,
    census::Census,
    outcome::{NAMESPACE, Outcome, has_reason, is_of_namespace, note},
    round::Round,
    share::small_share,
};

/// Number of successful restarts after which a failure no longer counts toward a halt. Otherwise, a
/// long series of successes would hide a class of workloads that the image breaks.
const MEMORY: u16 = 200;
/// Number of failures that are tolerated in addition to the [`small_share`].
const BASE_TOLERANCE: usize = 2;
/// Number of exclusions at which the rollout halts. It bounds the size of the status.
const MAX_EXCLUDED: usize = 500;
/// Number of exclusions at which their namespace is excluded, so that it cannot halt the rollout.
const MAX_EXCLUDED_IN_NAMESPACE: usize = 100;

/// Returns how many restarts may fail besides this many successful ones.
const fn tolerated(successes: usize) -> usize {
    BASE_TOLERANCE + small_share(successes)
}

impl Attempt {
    /// Returns the exclusions of a workload and of its namespace.
    pub(crate) fn exclusions_of<'a>(
        &'a self,
        workload: &'a WorkloadRef,
    ) -> impl Iterator<Item = &'a WorkloadNote> {
        self.exclusions_in(&workload.namespace)
            .filter(move |exclusion| exclusion.workload == *workload || is_of_namespace(exclusion))
    }

    fn exclusions_in<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = &'a WorkloadNote> {
        let is_earlier =
            |exclusion: &WorkloadNote| exclusion.workload.namespace.as_str() < namespace;
        let exclusions = self.excluded[self.excluded.partition_point(is_earlier)..].iter();
        exclusions.take_while(move |exclusion| exclusion.workload.namespace == namespace)
    }

    /// Returns true if a namespace must wait until a workload of another one has verified the image.
    pub(crate) fn has_failed_as_canary(&self, round: Round<'_>, namespace: &str) -> bool {
        let mut failures = self.recent_failures.iter();
        failures.any(|failure| failure.note.workload.namespace == namespace)
            && self.needs_canary(round)
    }

    /// Halts the attempt if the canary has failed, and no other namespace can supply a second one.
    pub(crate) fn halted_without_canary(self, round: Round<'_>, census: &Census<'_>) -> Self {
        let failure = match self.recent_failures.first() {
            Some(failure) if self.needs_canary(round) => failure.note.clone(),
            _ => return self,
        };
        let has_candidate = census
            .awaited()
            .any(|owner| !self.has_failed_as_canary(round, &owner.namespace));
        if has_candidate {
            self
        } else {
            self.halted_by(failure)
        }
    }

    /// Excludes a workload that has failed a health gate or has stalled. Also excludes its namespace
    /// or halts the attempt, if either has too many failures.
    pub(crate) fn after_failure(
        self,
        round: Round<'_>,
        workload: &WorkloadRef,
        outcome: &Outcome,
    ) -> Self {
        let cause = match outcome {
            Outcome::Failed(failure) => note(workload, failure.reason, &failure.message),
            _ => note(workload, outcome.reason(), &outcome.message()),
        };
        // A retry of the apps that failed before would otherwise halt each resumed rollout.
        let is_expected = matches!(outcome, Outcome::Failed(_))
            && round.keeps_image(workload)
            && !self.needs_canary(round);
        let attempt = self.excluding(workload, outcome);
        let attempt = attempt.limiting_namespace(round, &cause, outcome.reason());
        if is_expected {
            attempt
        } else {
            attempt.limiting_cluster(round, cause)
        }
    }

    /// Excludes the namespace of `cause` if too many of its workloads are excluded for `reason`.
    fn limiting_namespace(self, round: Round<'_>, cause: &WorkloadNote, reason: Reason) -> Self {
        let namespace = &cause.workload.namespace;
        let failed = self
            .exclusions_in(namespace)
            .filter(|exclusion| has_reason(exclusion, reason) && !is_of_namespace(exclusion))
            .count();
        let size = round.cluster.workloads(namespace).count();
        if failed <= tolerated(size.min(self.confidence(round))) {
            return self;
        }
        let has_neighbors = round.cluster.pods().any(|(other, _)| other != namespace);
        if has_neighbors {
            self.with_exclusion(namespace_exclusion(namespace, reason, failed))
        } else {
            self.halted_by(cause.clone())
        }
    }

    /// Records a failure, and halts the attempt if too many namespaces had one recently.
    fn limiting_cluster(mut self, round: Round<'_>, cause: WorkloadNote) -> Self {
        let succeeded = self.succeeded;
        self.recent_failures.retain(|failure| {
            succeeded.saturating_sub(failure.succeeded) < i32::from(MEMORY)
                && failure.note.workload.namespace != cause.workload.namespace
        });
        self.recent_failures.push(RecentFailure {
            note: cause.clone(),
            succeeded,
        });
        let limit = match self.confidence(round) {
            0 => 1,
            successes => tolerated(successes.min(MEMORY.into())),
        };
        if self.recent_failures.len() > limit {
            self.halted_by(cause)
        } else {
            self
        }
    }

    /// Excludes a workload because of an outcome, or its namespace if that has too many exclusions.
    pub(crate) fn excluding(self, workload: &WorkloadRef, outcome: &Outcome) -> Self {
        let namespace = &workload.namespace;
        let excluded = self.exclusions_in(namespace).count();
        // The exclusion of a failed workload must be recorded, so that its app keeps its image.
        if excluded < MAX_EXCLUDED_IN_NAMESPACE || matches!(outcome, Outcome::Failed(_)) {
            return self.with_exclusion(note(workload, outcome.reason(), &outcome.message()));
        }
        let exclusion = namespace_exclusion(namespace, Reason::TooManyExcluded, excluded);
        self.with_exclusion(exclusion)
    }

    /// Adds an exclusion, unless it exists. Halts the attempt if there are too many.
    fn with_exclusion(mut self, exclusion: WorkloadNote) -> Self {
        let is_same = |other: &WorkloadNote| {
            other.workload == exclusion.workload && other.reason == exclusion.reason
        };
        if self.excluded.iter().any(is_same) {
            return self;
        }
        if self.excluded.len() >= MAX_EXCLUDED {
            let message =
                format!("the restarts of more than {MAX_EXCLUDED} workloads did not work");
            return self.halted_by(note(&exclusion.workload, Reason::TooManyExcluded, &message));
        }
        let is_earlier = |other: &WorkloadNote| other.workload <= exclusion.workload;
        let position = self.excluded.partition_point(is_earlier);
        self.excluded.insert(position, exclusion);
        self
    }
}

fn namespace_exclusion(namespace: &str, reason: Reason, count: usize) -> WorkloadNote {
    let all = WorkloadRef {
        namespace: namespace.to_owned(),
        name: namespace.to_owned(),
        kind: NAMESPACE.to_owned(),
    };
    let message = format!(
        "the restarts of {count} workloads in the namespace did not work; fix the cause, and run \
         `trilby rollout resume`"
    );
    note(&all, reason, &message)
}
