//! Collects the facts on which the plan of a restore depends.

use anyhow::{Context, Result};
use jiff::Timestamp;
use tonic::transport::Channel;
use trilby_proto::backup::v1::{InspectRequest, Restore, restores_client::RestoresClient};
use trilby_runtime::now;
use trilby_scheduler_backup::rpc::response;
use trilby_scheduler_core::restore::plan::Choices;

use super::{choices, reused_list::ReusedList};
use crate::{contents::Contents, flags::RestoreFlags, target::Target};

/// The backup, the user's choices and the state of the scheduler.
pub(super) struct Situation<'f> {
    pub(super) flags: &'f RestoreFlags,
    pub(super) contents: Contents,
    pub(super) choices: Choices,
    pub(super) reused: Option<ReusedList>,
    /// The time up to which ticks count as missed. It is fixed, so that both comparisons agree.
    pub(super) now: Timestamp,
    /// Text that identifies the control plane that receives the jobs.
    pub(super) installation: String,
    /// The ID of the scheduler's current pause.
    pub(super) pause: Option<String>,
    /// The scheduler's last restore.
    last: Option<Restore>,
}

// === impl Situation ===

impl<'f> Situation<'f> {
    /// Verifies the file, and connects to the scheduler.
    pub(super) async fn read(
        target: &Target,
        flags: &'f RestoreFlags,
    ) -> Result<(Self, RestoresClient<Channel>)> {
        let namespaces = flags.namespaces.iter().cloned().collect();
        let contents = Contents::verify(&flags.file, namespaces)?;
        let now = now();
        let reused = ReusedList::read(flags)?;
        let choices = choices::read(flags, &contents.header, reused.as_ref(), now)?;
        let mut client = RestoresClient::new(target.scheduler().await?);
        let inspected = response(client.inspect(InspectRequest {})).await;
        let inspected = inspected
            .context("failed to begin the restore")?
            .into_inner();
        let situation = Self {
            flags,
            contents,
            choices,
            reused,
            now,
            installation: inspected.installation,
            pause: target.pause().await?,
            last: inspected.restore,
        };
        Ok((situation, client))
    }

    /// Returns the text that a restore must have in common with the restore that it resumes. The other
    /// choices may differ, because the comparison corrects the jobs that are already stored.
    pub(super) fn source(&self) -> String {
        let contents = &self.contents;
        let mut details = vec![format!("checksum {}", contents.fingerprint())];
        let namespaces = contents.namespaces.iter();
        details.extend(namespaces.map(|name| format!("--only-namespace={name}")));
        details.extend(self.flags.replace.then(|| "--replace".to_owned()));
        let time = contents.header.time;
        format!("the backup of {time} ({})", details.join(", "))
    }

    /// Returns true if the scheduler has been paused since before the backup. No job can then have
    /// fired or changed, so the restore needs no choices.
    pub(super) fn is_move(&self) -> bool {
        self.pause.as_ref() == Some(&self.contents.header.pause)
    }

    /// Returns the ID of the unfinished restore that this command continues.
    pub(super) fn resumed(&self) -> Option<u64> {
        let earlier = self.earlier_attempt()?;
        earlier.finished_at.is_none().then_some(earlier.id)
    }

    /// Returns the time at which the same restore has finished, if it was the last restore.
    pub(super) fn finished_at(&self) -> Option<i64> {
        self.earlier_attempt()?.finished_at
    }

    fn earlier_attempt(&self) -> Option<&Restore> {
        let source = self.source();
        self.last.as_ref().filter(|last| last.source == source)
    }
}
