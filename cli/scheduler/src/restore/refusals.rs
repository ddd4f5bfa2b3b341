//! Refuses a restore that can lose or repeat work, unless a flag names the choice.

use anyhow::{Result, ensure};
use trilby_scheduler_core::restore::plan::{Effect, Plan};

use super::{reused_list::ReusedList, situation::Situation};
use crate::report::{as_of, examples, jobs, quantity, time};

/// Fails with all reasons at once, so that the user needs only one more attempt.
pub(super) fn check(
    situation: &Situation<'_>,
    plan: &Plan,
    unmatched: Option<&ReusedList>,
) -> Result<()> {
    let mut reasons = vec![
        no_jobs(situation),
        other_installation(situation),
        already_restored(situation),
        pause(situation),
        interruption(situation),
        existing_jobs(situation, plan),
        deletions(situation, plan),
        unmatched_entries(situation, unmatched),
    ];
    if !situation.is_move() {
        let choices = [
            missed_ticks,
            stalled_jobs,
            workflow_steps,
            reused_workflow_ids,
        ];
        reasons.extend(choices.map(|choice| choice(situation, plan)));
    }
    let reasons: Vec<_> = reasons.into_iter().flatten().collect();
    ensure!(
        reasons.is_empty(),
        "refusing to restore, and nothing was changed; see docs/guides/disaster-recovery.md\n\n{}",
        reasons.join("\n\n")
    );
    Ok(())
}

/// A user who takes a restore for a success goes on to delete the old store.
fn no_jobs(situation: &Situation<'_>) -> Option<String> {
    let reason = "The backup has no jobs. It may have been taken after the store was lost or \
                  switched. If the old store is really empty, no restore is needed.";
    (situation.contents.jobs == 0).then(|| reason.to_owned())
}

fn other_installation(situation: &Situation<'_>) -> Option<String> {
    let origin = &situation.contents.header.installation;
    let own = &situation.installation;
    (origin != own && !situation.flags.other_installation).then(|| {
        format!(
            "The backup is from {origin}, but this is {own}. Its jobs would fire for the apps \
             here.\n  --other-installation  if you move these jobs here, and they no longer fire \
             there"
        )
    })
}

fn already_restored(situation: &Situation<'_>) -> Option<String> {
    if situation.flags.again {
        return None;
    }
    let finished = situation.finished_at()?;
    Some(format!(
        "This backup is already restored, {}. Its jobs that have finished since then would fire \
         again.\n  --again  if the jobs were lost once more",
        as_of(time(finished))
    ))
}

fn pause(situation: &Situation<'_>) -> Option<String> {
    let flags = situation.flags;
    let is_paused = situation.pause.is_some();
    if flags.replace {
        let reason = "--replace needs a paused scheduler, so that no outdated job fires and no app \
                      creates a job that is then deleted. Set the Helm value \
                      dapr_scheduler.paused=true, or scheduler-paused for `trilby server`.";
        return (!is_paused).then(|| reason.to_owned());
    }
    let reason = "The scheduler is paused, but the backup is from before this pause. A move would \
                  lose all changes since the backup. Switch back to the old store, and take a new \
                  backup.\n  \
                  --from-before-pause  if the old store is lost";
    (is_paused && !situation.is_move() && !flags.from_before_pause).then(|| reason.to_owned())
}

/// A deleted job leaves no trace, so it looks like one that the first attempt has not stored yet.
fn interruption(situation: &Situation<'_>) -> Option<String> {
    let flags = situation.flags;
    let is_paused = situation.is_move() || flags.replace;
    let reason = "This restore was interrupted, and apps were running meanwhile. If an app has deleted \
                  a job of the backup, or has created and finished one with the same name, that job \
                  comes back and fires.\n  \
                  --resume  if apps tolerate that, or have not used the scheduler since";
    (situation.resumed().is_some() && !is_paused && !flags.resume).then(|| reason.to_owned())
}

fn existing_jobs(situation: &Situation<'_>, plan: &Plan) -> Option<String> {
    let flags = situation.flags;
    let is_chosen = flags.merge || flags.replace || situation.resumed().is_some();
    let mut namespaces = plan.namespaces.iter();
    let (namespace, _) = namespaces.find(|(_, jobs)| jobs.saved > 0 && jobs.existing > 0)?;
    (!is_chosen).then(|| {
        format!(
            "The namespace {namespace} already has jobs.\n  \
             --merge    keeps all existing jobs. Use it if they are newer than the backup.\n  \
             --replace  overwrites {} and deletes {}. Use it if they are older than the backup.",
            jobs(plan.differing),
            jobs(plan.surplus)
        )
    })
}

fn deletions(situation: &Situation<'_>, plan: &Plan) -> Option<String> {
    let deleted = plan.with(Effect::Deleted).jobs;
    (deleted > situation.flags.max_deleted).then(|| {
        format!(
            "--replace would delete {}. Check that the backup is complete, and newer than the \
             existing jobs.\n  --max-deleted={deleted}  allows this",
            jobs(deleted)
        )
    })
}

fn missed_ticks(situation: &Situation<'_>, plan: &Plan) -> Option<String> {
    let flags = situation.flags;
    let is_chosen = flags.missed_ticks.is_some() || flags.delivered_until.is_some();
    (plan.due_ticks > 0 && !is_chosen).then(|| {
        format!(
            "Jobs would deliver {} at once. Apps have already received those that were due before \
             the jobs were lost.\n  \
             --delivered-until=TIME  skips the ticks up to the time of the loss, and delivers the \
             later ones\n  \
             --missed-ticks=once     delivers one tick of each overdue job, which can be a repeat\n  \
             --missed-ticks=skip     delivers none, and leaves out the overdue one-shot jobs\n  \
             --missed-ticks=all      delivers all. Use it if no job has fired since the backup.",
            quantity(plan.due_ticks, "overdue tick", "overdue ticks")
        )
    })
}

fn stalled_jobs(situation: &Situation<'_>, plan: &Plan) -> Option<String> {
    (plan.stalled.jobs > 0 && situation.flags.missed_ticks.is_none()).then(|| {
        format!(
            "The backup has {} in {} that had been overdue for some time, for example because an \
             app was down. --delivered-until does not apply to such jobs.\n  \
             --missed-ticks=all   delivers all of their ticks, which repeats those that apps have \
             received since\n  \
             --missed-ticks=once  delivers one tick of each overdue job\n  \
             --missed-ticks=skip  delivers no tick of any overdue job",
            jobs(plan.stalled.jobs),
            examples(&plan.stalled).join(", ")
        )
    })
}

fn workflow_steps(situation: &Situation<'_>, plan: &Plan) -> Option<String> {
    let reason = "Workflows had activities in progress at the time of the backup.\n  \
                  --workflow-steps=skip     if apps kept running after that time\n  \
                  --workflow-steps=restore  if the workflows have not advanced since";
    (plan.steps.jobs > 0 && situation.flags.workflow_steps.is_none()).then(|| reason.to_owned())
}

fn unmatched_entries(situation: &Situation<'_>, unmatched: Option<&ReusedList>) -> Option<String> {
    // An interrupted `--replace` may have deleted the only reminders that an entry matched.
    if situation.flags.replace && situation.resumed().is_some() {
        return None;
    }
    unmatched?.refusal(&situation.contents.skipped)
}

fn reused_workflow_ids(situation: &Situation<'_>, plan: &Plan) -> Option<String> {
    let reason = "If an app has reused a workflow's instance ID since the backup, a restored \
                  reminder acts on the new run. --list-workflows=FILE writes all IDs to check.\n  \
                  --reused-workflow-ids=FILE  leaves out the reminders of the instances in FILE\n  \
                  --reused-workflow-ids=none  if apps have started no second run with these IDs\n  \
                  --reused-workflow-ids=all   leaves out all reminders, so no workflow continues";
    let is_chosen = situation.flags.reused_workflow_ids.is_some();
    (plan.reminders.jobs > 0 && !is_chosen).then(|| reason.to_owned())
}
