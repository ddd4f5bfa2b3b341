//! Lists the jobs that the dispatcher holds.

use trilby_model::job_list::{JobList, JobSearch, ListedJob};
use trilby_runtime::now;
use trilby_scheduler_core::{
    Scheduler, engine::JobStatus, name::namespace_and_target, streams::TargetType,
};

use crate::metrics::state_name;

/// Maximum number of jobs in a list.
pub(crate) const MAX_JOBS: usize = 500;

/// Returns the jobs of `scheduler` that match `search`.
pub(super) fn list(scheduler: &Scheduler, search: &JobSearch) -> JobList {
    let (jobs, omitted) = scheduler.earliest((&search.namespace, &search.text), MAX_JOBS, now());
    JobList {
        jobs: jobs.iter().map(listed).collect(),
        omitted,
    }
}

/// Converts a job to the form that the console reads.
pub(crate) fn listed(job: &JobStatus<'_>) -> ListedJob {
    ListedJob {
        name: job.name.to_owned(),
        target: namespace_and_target(job.consumer).1.to_owned(),
        is_reminder: TargetType::of(job.consumer) == TargetType::ActorReminder,
        state: state_name(job.state).to_owned(),
        due: job.due,
        attempts: job.attempts,
    }
}
