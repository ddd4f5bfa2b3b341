//! Collects the problems that the status of the `SharedInstance` shows.

use std::collections::BTreeSet;

use tokio::sync::watch;
use trilby_model::shared::Problem;

/// The problems that this replica has seen.
#[derive(Debug, Default)]
pub struct Problems(watch::Sender<BTreeSet<Problem>>);

impl Problems {
    /// Subscribes to the current problems.
    pub fn subscribe(&self) -> watch::Receiver<BTreeSet<Problem>> {
        self.0.subscribe()
    }

    pub(crate) fn add(&self, problem: Problem) {
        if self.0.send_if_modified(|problems| problems.insert(problem)) {
            tracing::warn!("{problem}");
        }
    }

    pub(crate) fn remove(&self, problem: Problem) {
        self.0
            .send_if_modified(|problems| problems.remove(&problem));
    }
}
