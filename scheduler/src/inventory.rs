//! Answers questions about all of this replica's jobs, whether or not they are in memory.

use trilby_model::{
    NamespacedName,
    job_list::{JobList, JobSearch},
};
use trilby_scheduler_core::backlog::Share;

use crate::{dispatcher::DispatcherHandle, store::Store};

/// The source of job lists and backlogs. All clones share one limit on unhandled requests.
#[derive(Clone, Debug)]
pub(crate) struct Inventory {
    store: Store,
    dispatcher: DispatcherHandle,
}

impl Inventory {
    pub(crate) fn new(store: Store, dispatcher: &DispatcherHandle) -> Self {
        Self {
            store,
            dispatcher: dispatcher.source(),
        }
    }

    /// Returns the jobs that match `search`, or `None` if they cannot be read.
    pub(crate) async fn list(&self, search: JobSearch) -> Option<JobList> {
        self.store.search(search, &self.dispatcher).await
    }

    /// Returns this replica's share of an app's backlog, or `None` if the count could be too low.
    pub(crate) async fn backlog(&self, app: NamespacedName) -> Option<Share> {
        self.store.backlog(app, &self.dispatcher).await
    }
}
