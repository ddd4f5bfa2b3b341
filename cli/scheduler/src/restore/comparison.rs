//! Pairs the jobs of a backup with the stored jobs. Both are in the order of their names, so the
//! memory does not depend on their number.

use std::{fs::File, io::BufReader};

use anyhow::{Result, ensure};
use indicatif::ProgressBar;
use tonic::transport::Channel;
use trilby_proto::backup::v1::{Job, JobSummary, restores_client::RestoresClient};
use trilby_scheduler_backup::format::Decoder;
use trilby_scheduler_core::restore::plan::{Decision, Existing, Plan, Saved};

use super::situation::Situation;
use crate::{progress, scan::Scan};

/// One pass over the backup and the store.
pub(super) struct Comparison<'s> {
    situation: &'s Situation<'s>,
    /// The ID of the restore whose jobs are held.
    resumed: Option<u64>,
    /// `None` after the end of the file.
    decoder: Option<Decoder<BufReader<File>>>,
    /// The next job of the backup, if it has been read.
    saved: Option<Job>,
    stored: Scan,
    /// The name of the last stored job that was compared.
    passed: Option<String>,
    plan: Plan,
    bar: ProgressBar,
}

/// The jobs that have the same name, and the decision about them.
pub(super) struct Compared {
    pub(super) saved: Option<Job>,
    pub(super) stored: Option<JobSummary>,
    pub(super) decision: Decision,
}

// === impl Comparison ===

impl<'s> Comparison<'s> {
    /// Begins a pass, whose progress bar has the label `step`.
    pub(super) async fn start(
        client: &mut RestoresClient<Channel>,
        situation: &'s Situation<'s>,
        step: &str,
    ) -> Result<Self> {
        let contents = &situation.contents;
        let namespaces = contents.namespaces.iter().cloned().collect();
        Ok(Self {
            situation,
            resumed: situation.resumed(),
            decoder: Some(contents.reopen()?),
            saved: None,
            stored: Scan::start(client, namespaces).await?,
            passed: None,
            plan: Plan::default(),
            bar: progress::bar(step, contents.jobs),
        })
    }

    /// Decides about the next name.
    pub(super) async fn next(&mut self) -> Result<Option<Compared>> {
        if self.saved.is_none() {
            self.saved = self.read_saved()?;
        }
        let next_name = self.saved.as_ref().map(|job| &job.name);
        let is_next = |stored: &JobSummary| next_name.is_none_or(|name| stored.name <= *name);
        let stored = self.stored.next_if(is_next).await?;
        let stored_name = stored.as_ref().map(|job| &job.name);
        let saved = self
            .saved
            .take_if(|job| stored_name.is_none_or(|name| job.name == *name));
        let Some(name) = stored_name.or(saved.as_ref().map(|job| &job.name)) else {
            return Ok(None);
        };
        if stored.is_some() {
            self.passed = Some(name.clone());
        }
        let decision = self.decide(name, saved.as_ref(), stored.as_ref());
        Ok(Some(Compared {
            saved,
            stored,
            decision,
        }))
    }

    /// Returns the sum of the decisions.
    pub(super) fn into_plan(self) -> Plan {
        self.plan
    }

    fn decide(&mut self, name: &str, saved: Option<&Job>, stored: Option<&JobSummary>) -> Decision {
        let saved = saved.map(|job| Saved {
            record: &job.record,
            progress: &job.progress,
        });
        let stored = stored.map(|job| Existing {
            partition_id: job.partition_id,
            ticks: job.ticks,
            bytes: job.bytes,
            is_held: self.resumed.is_some() && job.restore_id == self.resumed,
        });
        let Situation { choices, now, .. } = self.situation;
        self.plan.decide(name, saved, stored, choices, *now)
    }

    fn read_saved(&mut self) -> Result<Option<Job>> {
        let contents = &self.situation.contents;
        let decoder = self.decoder.as_mut();
        let Some(job) = decoder.and_then(|jobs| jobs.find(|job| contents.includes(job))) else {
            // If the file ended early, `--replace` would delete all remaining jobs.
            if let Some(decoder) = self.decoder.take() {
                contents.check_unchanged(decoder)?;
            }
            return Ok(None);
        };
        ensure!(
            self.passed.as_ref().is_none_or(|passed| *passed < job.name),
            "the backup's jobs are not sorted by name, so they cannot be compared with the stored \
             jobs; use a file that `trilby scheduler backup` has written"
        );
        self.bar.inc(1);
        Ok(Some(job))
    }
}
