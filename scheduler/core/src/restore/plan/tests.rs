//! Tests of the decisions for one job, with a backup from hour 0 that is restored at hour 24.

use jiff::SignedDuration;
use rstest::rstest;

use super::*;
use crate::Spec;

const VERSION: u64 = 7;
const JOB: &str = "app||ns||app||job";
const TIMER: &str = "actorreminder||ns||dapr.internal.ns.app.workflow||order||timer-1";
const ACTIVITY: &str =
    "actorreminder||ns||dapr.internal.ns.app.activity||order::0::1||run-activity";

fn hour(hours: i64) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_hours(hours)
}

/// Returns a job with a schedule, or a one-shot job if `when` is a duration.
fn record(when: &str) -> Vec<u8> {
    let is_schedule = when.starts_with('@');
    let spec = Spec {
        schedule: is_schedule.then(|| when.to_owned()),
        due_time: (!is_schedule).then(|| when.to_owned()),
        ..Spec::default()
    };
    Job::new(spec, hour(0), VERSION).unwrap().encode_to_vec()
}

fn decide(
    name: &str,
    when: Option<&str>,
    stored: Option<Existing>,
    choices: &Choices,
) -> (Decision, Plan) {
    let record = when.map(record);
    let saved = record.as_deref().map(|record| Saved {
        record,
        progress: &[],
    });
    let mut plan = Plan::default();
    (plan.decide(name, saved, stored, choices, hour(24)), plan)
}

fn existing(partition_id: u64, ticks: u32) -> Existing {
    Existing {
        partition_id,
        ticks,
        bytes: 1,
        is_held: false,
    }
}

#[rstest]
#[case(MissedTicks::All, None, 24)]
#[case(MissedTicks::Once, None, 1)]
#[case(MissedTicks::Skip, None, 0)]
#[case(MissedTicks::All, Some(21), 3)]
#[case(MissedTicks::Once, Some(24), 0)]
fn an_hourly_job_continues_with_the_chosen_ticks(
    #[values("@hourly", "@every 1h")] schedule: &str,
    #[case] missed_ticks: MissedTicks,
    #[case] delivered_until: Option<i64>,
    #[case] due: u8,
) {
    let choices = Choices {
        missed_ticks,
        delivered_until: delivered_until.map(hour),
        ..Choices::default()
    };
    let (decision, plan) = decide(JOB, Some(schedule), None, &choices);
    assert_eq!(plan.due_ticks, u64::from(due));
    assert_eq!(plan.skipped_ticks, u64::from(24 - due));
    let record = record(schedule);
    let counter = progress(&record, &decision.stores.unwrap());
    let ticks = Ticks::new(&Job::decode(&*record).unwrap()).unwrap();
    assert_eq!(ticks.next(&counter), Some(hour(25 - i64::from(due))));
}

#[rstest]
#[case::delivered(JOB, "20h", Effect::LeftOut)]
#[case::due_after_the_loss(JOB, "22h", Effect::Restored)]
#[case::workflows_have_their_own_choices(TIMER, "20h", Effect::Restored)]
fn a_delivered_one_shot_job_is_left_out(
    #[case] name: &str,
    #[case] due_time: &str,
    #[case] effect: Effect,
) {
    let choices = Choices {
        delivered_until: Some(hour(21)),
        ..Choices::default()
    };
    let (decision, _) = decide(name, Some(due_time), None, &choices);
    assert_eq!(decision.effect, effect);
    assert_eq!(decision.stores.is_some(), effect == Effect::Restored);
}

#[rstest]
#[case::same(Some("@hourly"), existing(VERSION, 24), Effect::Kept)]
#[case::ahead(Some("@hourly"), existing(VERSION, 25), Effect::Kept)]
#[case::behind(Some("@hourly"), existing(VERSION, 23), Effect::Replaced)]
#[case::other_version(Some("@hourly"), existing(1, 24), Effect::Replaced)]
#[case::ended(Some("1h"), existing(VERSION, 0), Effect::Deleted)]
#[case::not_in_the_backup(None, existing(1, 0), Effect::Deleted)]
fn an_existing_job_changes_only_if_it_differs_and_the_user_replaces(
    #[case] when: Option<&str>,
    #[case] stored: Existing,
    #[case] if_replacing: Effect,
    #[values(false, true)] replaces: bool,
) {
    let choices = Choices {
        replaces,
        missed_ticks: MissedTicks::Skip,
        ..Choices::default()
    };
    let (decision, plan) = decide(JOB, when, Some(stored), &choices);
    let effect = if replaces { if_replacing } else { Effect::Kept };
    assert_eq!(decision.effect, effect);
    assert_eq!(decision.deletes, effect != Effect::Kept);
    assert_eq!(decision.stores.is_some(), effect == Effect::Replaced);
    assert_eq!(plan.differing, u64::from(if_replacing == Effect::Replaced));
    assert_eq!(plan.surplus, u64::from(if_replacing == Effect::Deleted));
}

/// The ticks that became due since the first attempt must be skipped too.
#[rstest]
#[case(23, true)]
#[case(24, false)]
#[case(25, true)]
fn a_resumed_restore_corrects_the_progress_of_its_jobs(#[case] ticks: u32, #[case] changes: bool) {
    let held = Existing {
        is_held: true,
        ..existing(VERSION, ticks)
    };
    let choices = Choices {
        missed_ticks: MissedTicks::Skip,
        ..Choices::default()
    };
    let (decision, _) = decide(JOB, Some("@hourly"), Some(held), &choices);
    assert_eq!(decision.effect, Effect::Restored);
    assert_eq!([decision.deletes, decision.stores.is_some()], [changes; 2]);
}

#[rstest]
#[case(TIMER, true, Reused::None, true)]
#[case(ACTIVITY, true, Reused::None, false)]
#[case(ACTIVITY, false, Reused::Listed(["ns/other/order".to_owned()].into()), true)]
#[case(ACTIVITY, false, Reused::Listed(["ns/app/order".to_owned()].into()), false)]
#[case(TIMER, false, Reused::All, false)]
fn each_workflow_is_listed_as_restored_or_lost_even_if_it_is_not_due(
    #[case] name: &str,
    #[case] skips_steps: bool,
    #[case] reused: Reused,
    #[case] is_restored: bool,
) {
    let choices = Choices {
        skips_steps,
        reused,
        ..Choices::default()
    };
    let (decision, plan) = decide(name, Some("48h"), None, &choices);
    assert_eq!(decision.stores.is_some(), is_restored);
    let groups = [plan.reminders, plan.lost_reminders];
    let listed = groups.map(|group| group.examples.contains("ns/app/order"));
    assert_eq!(listed, [is_restored, !is_restored]);
}

#[test]
fn a_group_keeps_few_names() {
    let mut group = Group::default();
    for number in 0..2 * MAX_EXAMPLES {
        group.add(&(number / 2).to_string());
    }
    assert!(!group.has_more);
    group.add("another");
    assert!(group.has_more && group.examples.len() == MAX_EXAMPLES);
}

#[rstest]
#[case::as_in_the_backup(0, 24)]
#[case::ahead_of_the_backup(20, 4)]
fn the_ticks_of_a_job_that_a_replacement_keeps_are_due_too(#[case] ticks: u32, #[case] due: u64) {
    let choices = Choices {
        replaces: true,
        ..Choices::default()
    };
    let (decision, plan) = decide(
        JOB,
        Some("@hourly"),
        Some(existing(VERSION, ticks)),
        &choices,
    );
    assert_eq!(decision.effect, Effect::Kept);
    assert_eq!(plan.due_ticks, due);
}

#[rstest]
#[case::overdue_in_the_backup("1h", Effect::Restored, 1)]
#[case::due_after_the_backup("3h", Effect::LeftOut, 0)]
fn a_job_that_was_not_being_delivered_does_not_count_as_delivered(
    #[case] due_time: &str,
    #[case] effect: Effect,
    #[case] stalled: u64,
) {
    let choices = Choices {
        delivered_until: Some(hour(21)),
        stalled_before: Some(hour(2)),
        ..Choices::default()
    };
    let (decision, plan) = decide(JOB, Some(due_time), None, &choices);
    assert_eq!(decision.effect, effect);
    assert_eq!(plan.stalled.jobs, stalled);
}
