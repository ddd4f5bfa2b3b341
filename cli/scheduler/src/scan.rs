//! Reads a summary of each stored job, in the order of the names.

use std::collections::VecDeque;

use anyhow::{Context, Result};
use tonic::{Streaming, transport::Channel};
use trilby_proto::backup::v1::{
    JobSummary, ScanRequest, ScanResponse, restores_client::RestoresClient,
};
use trilby_scheduler_backup::rpc::response;

const FAILURE: &str = "failed to read the jobs from the scheduler";

/// A position in the stored jobs. It holds only one batch in memory.
pub(crate) struct Scan {
    /// `None` after the last batch.
    responses: Option<Streaming<ScanResponse>>,
    batch: VecDeque<JobSummary>,
}

// === impl Scan ===

impl Scan {
    /// Begins to read these namespaces, or all namespaces if the list is empty.
    pub(crate) async fn start(
        client: &mut RestoresClient<Channel>,
        namespaces: Vec<String>,
    ) -> Result<Self> {
        let responses = response(client.scan(ScanRequest { namespaces })).await;
        Ok(Self {
            responses: Some(responses.context(FAILURE)?.into_inner()),
            batch: VecDeque::new(),
        })
    }

    /// Returns the next job if there is one and it satisfies `condition`.
    pub(crate) async fn next_if(
        &mut self,
        condition: impl FnOnce(&JobSummary) -> bool,
    ) -> Result<Option<JobSummary>> {
        while self.batch.is_empty()
            && let Some(responses) = &mut self.responses
        {
            match response(responses.message()).await.context(FAILURE)? {
                Some(next) => self.batch = next.jobs.into(),
                None => self.responses = None,
            }
        }
        let is_wanted = self.batch.front().is_some_and(condition);
        Ok(is_wanted.then(|| self.batch.pop_front()).flatten())
    }
}
