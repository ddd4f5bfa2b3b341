//! Converts the flags of `trilby scheduler restore` to the choices of its plan.

use anyhow::{Result, ensure};
use jiff::Timestamp;
use trilby_scheduler_backup::format::Header;
use trilby_scheduler_core::{
    engine::OVERDUE_AFTER,
    restore::plan::{self, Choices, Reused},
};

use super::reused_list::ReusedList;
use crate::flags::{MissedTicks, RestoreFlags, WorkflowSteps};

/// Returns the choices. A missing flag selects all jobs, so that the plan shows whether it is needed.
pub(super) fn read(
    flags: &RestoreFlags,
    header: &Header,
    list: Option<&ReusedList>,
    now: Timestamp,
) -> Result<Choices> {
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
        reused: match list {
            Some(list) => Reused::Listed(list.instances()),
            None if flags.reused_workflow_ids.as_deref() == Some("all") => Reused::All,
            None => Reused::None,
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
