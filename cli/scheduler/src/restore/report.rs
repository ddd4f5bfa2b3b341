//! Describes the plan and the result of a restore.

use indicatif::HumanCount;
use serde_json::{Map, Value, json};
use trilby_scheduler_core::restore::plan::{Effect, Group, Plan};

use super::situation::Situation;
use crate::report::{Report, as_of, examples, jobs, names, quantity};

/// Returns the lines that the user sees before anything changes.
pub(super) fn describe(situation: &Situation<'_>, plan: &Plan) -> Vec<String> {
    let header = &situation.contents.header;
    let mut rows = vec![
        ("Backup:", as_of(header.time)),
        ("From:", header.installation.clone()),
    ];
    let effects = [
        ("To restore:", Effect::Restored),
        ("To replace:", Effect::Replaced),
        ("To keep:", Effect::Kept),
        ("To delete:", Effect::Deleted),
        ("To leave out:", Effect::LeftOut),
    ];
    rows.extend(effects.map(|(label, effect)| (label, with_namespaces(plan.with(effect)))));
    rows.push((
        "Due at once:",
        quantity(due(plan), "delivery", "deliveries"),
    ));
    rows.push(("Skipped:", quantity(plan.skipped_ticks, "tick", "ticks")));
    let rows = rows
        .iter()
        .map(|(label, text)| format!("{label:<14}{text}"));
    let mut lines: Vec<_> = rows.collect();
    if situation.resumed().is_some() {
        lines.push("This continues an earlier, unfinished restore.".to_owned());
    }
    if situation.is_move() {
        lines.push("The scheduler is paused, and no job has fired since the backup.".to_owned());
    }
    lines.extend(workflows(situation, plan));
    lines
}

/// Returns the final report. `taken` of the planned jobs were not stored, because an app was faster.
pub(super) fn result(situation: &Situation<'_>, plan: &Plan, taken: u64) -> Report {
    let dry_run = situation.flags.dry_run;
    let time = situation.contents.header.time;
    let count = |effect| plan.with(effect).jobs;
    let restored = count(Effect::Restored).saturating_sub(taken);
    let stored = jobs(restored + count(Effect::Replaced));
    let verb = if dry_run { "Would restore" } else { "Restored" };
    let namespaces = plan.namespaces.iter().filter(|(_, jobs)| jobs.saved > 0);
    let namespaces = namespaces.map(|(name, jobs)| (name.clone(), jobs.saved.into()));
    Report {
        text: format!("{verb} {stored} from the backup of {time}.\n"),
        json: json!({
            "source": situation.source(),
            "backupTime": time.to_string(),
            "installation": situation.contents.header.installation,
            "namespaces": namespaces.collect::<Map<_, _>>(),
            "restored": restored,
            "replaced": count(Effect::Replaced),
            "kept": count(Effect::Kept) + taken,
            "deleted": count(Effect::Deleted),
            "leftOut": count(Effect::LeftOut),
            "dueDeliveries": due(plan),
            "skippedTicks": plan.skipped_ticks,
            "workflowReminders": {
                "restored": to_json(&plan.reminders),
                "restoredSteps": to_json(&plan.steps),
                "lost": to_json(&plan.lost_reminders),
            },
            "resumed": situation.resumed().is_some(),
            "dryRun": dry_run,
        }),
    }
}

fn due(plan: &Plan) -> u64 {
    plan.due_ticks.saturating_add(plan.due_reminders)
}

fn with_namespaces(group: &Group) -> String {
    match group.jobs {
        0 => jobs(0),
        count => format!("{} in {}", jobs(count), examples(group).join(", ")),
    }
}

/// Names the workflows that each choice puts at risk.
fn workflows(situation: &Situation<'_>, plan: &Plan) -> Vec<String> {
    let lost = "These workflows may never continue, or are never purged. Reminders left out or \
                deleted";
    let mut risks = vec![(&plan.lost_reminders, lost)];
    if !situation.is_move() {
        let repeated = "These workflows can repeat an activity. Steps restored";
        let reused = "If an ID of these workflows was reused, the new run is disturbed. Reminders \
                      restored";
        risks.extend([(&plan.steps, repeated), (&plan.reminders, reused)]);
    }
    risks.retain(|(group, _)| group.jobs > 0);
    let describe = |(group, risk): &(&Group, &str)| {
        format!("{risk}: {}{}", HumanCount(group.jobs), names(group))
    };
    let mut lines: Vec<_> = risks.iter().map(describe).collect();
    if risks.iter().any(|(group, _)| group.has_more) {
        lines.push("--list-workflows=FILE writes all of these workflows to a file.".to_owned());
    }
    lines
}

fn to_json(group: &Group) -> Value {
    json!({"count": group.jobs, "instances": group.examples, "hasMoreInstances": group.has_more})
}
