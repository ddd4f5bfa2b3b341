//! Restores each kind of reminder that a real daprd creates for workflows, and starts a workflow
//! while the scheduler is full.

mod apps;
mod worker;

use std::{collections::BTreeSet, fs, process::Command};

use dapr_durabletask_proto::OrchestrationStatus::{
    self, Completed, Failed, Pending, Running, Terminated,
};
use prost::Message;
use trilby_runtime::now;
use trilby_scheduler_core::{
    record::{Begin, Job},
    restore::workflow::Reminder,
};
use trilby_test_process::{output, until};
use trilby_test_tools::{Progress, debian};

use self::apps::Apps;
use super::fixture::{DEADLINE, IN_PROCESS};

const GUIDE: &str = include_str!("../../../../docs/guides/disaster-recovery.md");
/// daprd creates a job when a client reads the status of a workflow whose start is overdue, so the
/// restore must merge.
const RESTORE_ALL: &str =
    "restore later --merge --workflow-steps=restore --reused-workflow-ids=none";

/// An instance that has a reminder in the backup.
struct Case {
    id: &'static str,
    kind: &'static str,
    /// The status after the reminder has fired in its own run. `None` means purged.
    end: Option<OrchestrationStatus>,
    /// The name of a workflow on which the reminder can act, and its status before and after that.
    new_run: (
        &'static str,
        OrchestrationStatus,
        Option<OrchestrationStatus>,
    ),
}

const fn case(id: &'static str, kind: &'static str, end: Option<OrchestrationStatus>) -> Case {
    let new_run = match kind.as_bytes() {
        b"start" | b"event" => ("scheduled", Pending, Some(Failed)),
        b"timer" => ("timer", Running, Some(Completed)),
        b"termination" => ("parent", Running, Some(Terminated)),
        // daprd accepts a result only from the app that was asked for it.
        b"activity-result" => ("remote", Running, Some(Completed)),
        b"retention" => ("failure", Failed, None),
        _ => ("activity", Running, Some(Completed)),
    };
    Case {
        id,
        kind,
        end,
        new_run,
    }
}

const CASES: [Case; 10] = [
    case("scheduled", "start", Some(Failed)),
    case("timer", "timer", Some(Completed)),
    case("timeout", "timer", Some(Completed)),
    case("approved", "event", Some(Completed)),
    case("starting:0000", "start", Some(Running)),
    case("child-done", "event", Some(Completed)),
    case("terminated:0000", "termination", Some(Terminated)),
    case("failed", "retention", None),
    case("activity", "activity", Some(Completed)),
    case("remote", "activity-result", Some(Completed)),
];

/// Returns the instance ID and the kind of each stored reminder.
fn stored(apps: &Apps) -> BTreeSet<(String, &'static str)> {
    let (_, jobs) = apps.scheduler.back_up();
    let reminders = jobs.iter().map(|job| Reminder::parse(&job.name).unwrap());
    let id = |instance: &str| instance.rsplit('/').next().unwrap().to_owned();
    let pairs = reminders.map(|reminder| (id(&reminder.instance), reminder.kind.as_str()));
    pairs.collect()
}

/// Brings the instances of [`CASES`] into the states in which their reminders are stored.
fn create_reminders(apps: &mut Apps) {
    for key in ["starting:0000", "activity/activity", "remote/activity"] {
        apps.stall(key);
    }
    apps.create("scheduled", "scheduled");
    apps.create("failed", "failure");
    for (id, name) in [
        ("timer", "timer"),
        ("timeout", "approval"),
        ("approved", "approval"),
        ("starting", "parent"),
        ("child-done", "parent"),
        ("terminated", "parent"),
        ("activity", "activity"),
        ("remote", "remote"),
    ] {
        apps.create(id, name);
        apps.wait_for(id, Some(Running));
    }
    for child in ["child-done:0000", "terminated:0000"] {
        apps.wait_for(child, Some(Running));
    }
    for id in ["approved", "child-done", "terminated:0000"] {
        apps.stall(id);
    }
    apps.approve("approved");
    apps.approve("child-done:0000");
    apps.terminate("terminated", true);
    apps.wait_for("terminated", Some(Terminated));
    apps.wait_for("child-done:0000", Some(Completed));
    apps.wait_for("failed", Some(Failed));
    // daprd saves the status of a workflow before it acknowledges the reminder. If it stopped in
    // between, the backup would have a reminder of an instance that is not one of the cases.
    until("only the cases have reminders", DEADLINE, || {
        let is_case = |id: &str| CASES.iter().any(|case| case.id == id);
        Ok(stored(apps).iter().all(|(id, _)| is_case(id)).then_some(()))
    })
    .unwrap();
    // The other app stores its result as a reminder only if the workflow is unreachable.
    apps.shop = None;
    apps.release("remote/activity");
}

/// Writes the backup `saved`, and a copy `later` in which the reminders of [`CASES`] are due.
fn back_up(apps: &mut Apps) {
    create_reminders(apps);
    let wanted = CASES.map(|case| (case.id.to_owned(), case.kind)).into();
    let mut found = BTreeSet::new();
    let is_complete = until("each kind of reminder is stored", DEADLINE, || {
        found = stored(apps);
        let is_running = found.contains(&("remote".to_owned(), "activity"));
        Ok((found.is_superset(&wanted) && !is_running).then_some(()))
    });
    is_complete.unwrap_or_else(|error| panic!("{error}: {found:?}"));

    let (header, mut jobs) = apps.scheduler.back_up();
    apps.scheduler.write_with("saved", &header, &jobs);
    for job in &mut jobs {
        let Reminder { instance, kind } = Reminder::parse(&job.name).unwrap();
        let id = instance.rsplit('/').next().unwrap();
        if wanted.contains(&(id.to_owned(), kind.as_str())) {
            let mut record = Job::decode(&*job.record).unwrap();
            record.begin = Some(Begin::DueTime(prost_types::Timestamp::default()));
            job.record = record.encode_to_vec();
        }
    }
    apps.scheduler.write_with("later", &header, &jobs);
    // The guide's check compares whole seconds.
    let has_passed = || Ok((now().as_second() > header.time.as_second()).then_some(()));
    until("the second of the backup has passed", DEADLINE, has_passed).unwrap();
}

/// Runs the guide's script, which writes `reused.tsv`, and returns the instances in that file.
fn find_reused(apps: &Apps, backup_time: &str) -> BTreeSet<String> {
    let (_, script) = GUIDE.split_once("\napp=shop/orders\n").unwrap();
    let (script, _) = script.split_once("```").unwrap();
    let port = apps.shop.as_ref().unwrap().http_port;
    let script = script
        .replace("localhost:3500", &format!("127.0.0.1:{port}"))
        .replace("2027-01-15T08:00:00Z", backup_time);
    debian::ensure(&[("/usr/bin/jq", "jq")], Progress).unwrap();
    let mut bash = Command::new("bash");
    bash.args(["-c", &script]).env("app", "default/shop");
    output(bash.current_dir(apps.scheduler.path(""))).unwrap();
    let reused = fs::read_to_string(apps.scheduler.path("reused.tsv")).unwrap();
    assert!(!reused.contains("UNKNOWN"), "{reused}");
    let instances = reused.lines().filter_map(|line| line.split('\t').next());
    let ids = instances.map(|instance| instance.replace("default/shop/", ""));
    ids.collect()
}

/// Lists the workflows of the backup, runs the guide's script, and returns what it has found.
fn follow_guide(apps: &Apps) -> BTreeSet<String> {
    let line = "restore saved --workflow-steps=skip --list-workflows=workflows.tsv";
    let refusal = apps.scheduler.refuses(line, "--reused-workflow-ids=FILE");
    assert!(refusal.contains("\n  default/shop/timer\n"), "{refusal}");
    let planned = apps.scheduler.run(&format!("{RESTORE_ALL} --dry-run"));
    find_reused(apps, planned.unwrap()["backupTime"].as_str().unwrap())
}

#[test]
#[ignore = "needs daprd and Redis"]
fn workflows_that_have_not_advanced_continue_after_a_restore() {
    let mut apps = Apps::start();
    back_up(&mut apps);
    apps.lose_jobs();
    for case in &CASES {
        assert_ne!(apps.status(case.id), case.end, "{}", case.id);
    }
    // daprd does not report when a pending instance was created, so the user must review these.
    let pending = ["scheduled", "starting:0000"].map(str::to_owned);
    assert_eq!(follow_guide(&apps), pending.into());

    let unchosen = "restore later --merge --reused-workflow-ids=none";
    apps.scheduler.refuses(unchosen, "--workflow-steps=skip");
    let skipping = format!("{unchosen} --workflow-steps=skip --dry-run");
    let skipping = apps.scheduler.run(&skipping).unwrap();
    let stranded = &skipping["workflowReminders"]["lost"]["instances"];
    let expected = serde_json::json!(["default/shop/activity", "default/shop/remote"]);
    assert_eq!(*stranded, expected);

    apps.scheduler.run(RESTORE_ALL).unwrap();
    for case in &CASES {
        apps.wait_for(case.id, case.end);
    }
    apps.approve("starting:0000");
    apps.wait_for("starting", Some(Completed));
}

#[test]
#[ignore = "needs daprd and Redis"]
fn no_reminder_reaches_a_run_with_a_purged_and_reused_id_unless_the_user_rules_that_out() {
    let mut apps = Apps::start();
    back_up(&mut apps);
    apps.lose_jobs();
    for case in &CASES {
        if apps.status(case.id) != Some(Failed) {
            apps.terminate(case.id, false);
        }
        apps.purge(case.id);
    }
    // The end of a child wakes its terminated parent, which then terminates the child's ID again
    // (Dapr: `terminateChildren`). That reminder must not reach the new run.
    apps.lose_jobs();
    for case in &CASES {
        apps.stall(&format!("{}/activity", case.id));
        let (name, status, _) = case.new_run;
        // daprd applies a termination only to a child workflow.
        if let ("termination", Some(parent)) = (case.kind, case.id.strip_suffix(":0000")) {
            apps.purge(parent);
            apps.create(parent, name);
        } else {
            apps.create(case.id, name);
        }
        apps.wait_for(case.id, Some(status));
    }
    apps.lose_jobs();

    assert_eq!(follow_guide(&apps), CASES.map(|case| case.id.into()).into());
    let line = "restore later --merge --workflow-steps=restore --reused-workflow-ids=reused.tsv";
    assert_eq!(apps.scheduler.run(line).unwrap()["restored"], 0);
    for case in &CASES {
        assert_eq!(apps.status(case.id), Some(case.new_run.1), "{}", case.id);
    }
    fs::write(apps.scheduler.path("reused.tsv"), "timer\n").unwrap();
    apps.scheduler.refuses(line, "NAMESPACE/APP_ID/INSTANCE_ID");

    // Each kind does harm if it is restored.
    apps.scheduler
        .run(&format!("{RESTORE_ALL} --again"))
        .unwrap();
    for case in &CASES {
        apps.wait_for(case.id, case.new_run.2);
    }
}

/// Checks the advice of docs/reference/scheduler-limits.md: daprd has stored a workflow whose start
/// the scheduler rejects, so only a retry with the same instance ID is safe.
#[test]
#[ignore = "needs daprd and Redis"]
fn rejected_start_runs_later_and_its_instance_id_prevents_a_second_run() {
    let mut apps = Apps::start();
    apps.create("earlier", "scheduled");
    let full = [IN_PROCESS, "--tenant-limits", "--namespace-space-quota=1"];
    apps.scheduler.restart(&full);
    // A rejection for another reason, such as the restart, must not pass for the quota's.
    let mut attempts = 0..;
    let id = until("the quota rejects a start", DEADLINE, || {
        let id = format!("order-{}", attempts.next().unwrap());
        let error = apps.creation_error(&id, "approval");
        Ok(error.message().contains("quota").then_some(id))
    })
    .unwrap();
    apps.scheduler.restart(&[IN_PROCESS]);
    apps.wait_for(&id, Some(Running));
    let error = apps.creation_error(&id, "approval");
    assert!(error.message().contains("already exists"), "{error}");
}
