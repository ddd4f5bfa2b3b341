//! Writes the file of `--list-workflows`.

use std::{
    fs::{self, File},
    io::{BufWriter, Write},
};

use anyhow::{Context, Result, ensure};
use trilby_scheduler_core::restore::plan::{Decision, Effect};

use super::situation::Situation;

const FAILURE: &str = "failed to write the file of --list-workflows";

/// A file with one line for each reminder of a workflow that a restore adds, leaves out or deletes.
/// The tab-separated columns are the instance, the kind of reminder and the effect.
pub(super) struct WorkflowList(Option<BufWriter<File>>);

// === impl WorkflowList ===

impl WorkflowList {
    /// Creates or overwrites the file, if the user has asked for it.
    pub(super) fn create(situation: &Situation<'_>) -> Result<Self> {
        let flags = situation.flags;
        let Some(path) = &flags.list_workflows else {
            return Ok(Self(None));
        };
        ensure!(
            path.canonicalize().ok() != Some(flags.file.canonicalize()?),
            "--list-workflows would overwrite the backup; choose another file"
        );
        if let Some(reused) = &situation.reused {
            let is_same = |list| fs::canonicalize(&reused.path).is_ok_and(|reused| reused == list);
            ensure!(
                !path.canonicalize().is_ok_and(is_same),
                "--list-workflows would overwrite --reused-workflow-ids; choose another file"
            );
        }
        let file = File::create(path).context(FAILURE)?;
        Ok(Self(Some(BufWriter::new(file))))
    }

    pub(super) fn add(&mut self, decision: &Decision) -> Result<()> {
        let (Some(file), Some(reminder)) = (&mut self.0, &decision.reminder) else {
            return Ok(());
        };
        let effect = match decision.effect {
            Effect::Restored | Effect::Replaced => "restored",
            Effect::LeftOut => "left-out",
            Effect::Deleted => "deleted",
            Effect::Kept => return Ok(()),
        };
        let kind = reminder.kind.as_str();
        writeln!(file, "{}\t{kind}\t{effect}", reminder.instance).context(FAILURE)
    }

    pub(super) fn finish(self) -> Result<()> {
        let flushed = self.0.map_or(Ok(()), |mut file| file.flush());
        flushed.context(FAILURE)
    }
}
