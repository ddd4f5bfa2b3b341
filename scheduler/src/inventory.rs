//! Answers questions about all of this replica's jobs, whether or not they are in memory.

use trilby_model::{
    NamespacedName,
    job_list::{JobList, JobSearch},
};
use trilby_scheduler_core::backlog::Share;

use crate::{dispatcher::DispatcherHandle, store::postgres::Reports};

/// The source of job lists and backlogs.
#[derive(Clone, Debug)]
pub(crate) struct Inventory {
    dispatcher: DispatcherHandle,
    /// Set if the dispatcher holds only the jobs that are due soon.
    reports: Option<Reports>,
}

impl Inventory {
    pub(crate) fn new(dispatcher: &DispatcherHandle, reports: Option<Reports>) -> Self {
        Self {
            dispatcher: dispatcher.source(),
            reports,
        }
    }

    /// Returns the jobs that match `search`, or `None` if they cannot be read.
    pub(crate) async fn list(&self, search: JobSearch) -> Option<JobList> {
        match &self.reports {
            Some(reports) => reports.search(&search, &self.dispatcher).await.ok(),
            None => self.dispatcher.list(search).await,
        }
    }

    /// Returns this replica's share of an app's backlog, or `None` if the count could be too low.
    pub(crate) async fn backlog(&self, app: NamespacedName) -> Option<Share> {
        let mut share = self.dispatcher.backlog(app.clone()).await?;
        if let Some(reports) = &self.reports {
            // Only the dispatcher knows about deleted jobs that are still running.
            share.jobs = share.jobs.max(reports.backlog(&app).await.ok()?);
        }
        Some(share)
    }
}
