//! Converts the flags of `trilby scheduler restore` to the choices of its plan.

use std::{collections::BTreeSet, fs, path::Path};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use trilby_scheduler_backup::format::Header;
use trilby_scheduler_core::{
    engine::OVERDUE_AFTER,
    restore::plan::{self, Choices, Reused},
};

use crate::flags::{MissedTicks, RestoreFlags, WorkflowSteps};

/// Returns the choices. A missing flag selects all jobs, so that the plan shows whether it is needed.
pub(super) fn read(flags: &RestoreFlags, header: &Header, now: Timestamp) -> Result<Choices> {
    if let Some(until) = flags.delivered_until {
        // Jobs had already stopped firing when the backup of a paused scheduler began.
        let is_too_early = until < header.time && header.pause.is_empty();
        ensure!(
            !is_too_early && until <= now,
            "--delivered-until={until} is not between the backup ({}) and now; pass the time at \
             which jobs stopped firing",
            header.time
        );
    }
    Ok(Choices {
        replaces: flags.replace,
        delivered_until: flags.delivered_until,
        stalled_before: stalled_before(flags, header),
        missed_ticks: match flags.missed_ticks {
            Some(MissedTicks::Skip) => plan::MissedTicks::Skip,
            Some(MissedTicks::Once) => plan::MissedTicks::Once,
            Some(MissedTicks::All) | None => plan::MissedTicks::All,
        },
        skips_steps: flags.workflow_steps == Some(WorkflowSteps::Skip),
        reused: match flags.reused_workflow_ids.as_deref() {
            Some("none") | None => Reused::None,
            Some("all") => Reused::All,
            Some(path) => Reused::Listed(instances(Path::new(path))?),
        },
    })
}

/// Returns the due time before which a job of the backup had waited too long to assume that it was
/// delivered afterward. In the backup of a paused scheduler, all jobs have been waiting.
fn stalled_before(flags: &RestoreFlags, header: &Header) -> Option<Timestamp> {
    if !header.pause.is_empty() {
        return None;
    }
    let until = flags.delivered_until?;
    let waited = until.duration_since(header.time).min(OVERDUE_AFTER);
    header.time.checked_sub(waited).ok()
}

/// Reads the first column of a file. An entry in another form would silently match no workflow.
fn instances(path: &Path) -> Result<BTreeSet<String>> {
    let path_text = path.display();
    let text = fs::read_to_string(path).with_context(|| {
        format!("failed to read --reused-workflow-ids={path_text}; pass none, all or a file")
    })?;
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    let instances = lines.map(|line| {
        let instance = line.split('\t').next().unwrap_or_default();
        ensure!(
            instance.split('/').count() == 3,
            "{path_text} has the entry {instance:?}; write each workflow as \
             NAMESPACE/APP_ID/INSTANCE_ID, as --list-workflows does"
        );
        Ok(instance.to_owned())
    });
    instances.collect()
}
