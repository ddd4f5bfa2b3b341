//! Tests of damaged files, full stores, interrupted restores and aborts.

use std::{fs, time::Duration};

use rstest::rstest;
use tonic::{Code, Status};
use trilby_proto::{
    backup::v1::{BeginRequest, ImportRequest, Job, restores_client::RestoresClient},
    scheduler::v1::{self as api, scheduler_client::SchedulerClient},
};
use trilby_runtime::now;
use trilby_test_process::{Process, Wait};

use super::fixture::{DEADLINE, HOUR, IN_PROCESS, PAUSED, Scheduler, hourly, identities, jobs};

/// Begins the restore that a command would begin, and stores only these jobs, one at a time.
#[tokio::main]
async fn interrupt(scheduler: &Scheduler, line: &str, jobs: &[Job]) -> Result<(), Status> {
    let planned = scheduler.run(&format!("{line} --dry-run")).unwrap();
    let endpoint = trilby_net::http2::endpoint(format!("unix://{}", scheduler.socket().display()));
    let mut client = RestoresClient::new(endpoint.unwrap().connect().await.unwrap());
    let begun = client.begin(BeginRequest {
        source: planned["source"].as_str().unwrap().to_owned(),
        is_replacing: line.contains("--replace"),
        ..BeginRequest::default()
    });
    let restore = begun.await?.into_inner().restore;
    for job in jobs {
        let request = ImportRequest {
            restore: restore.clone(),
            jobs: vec![job.clone()],
            obsolete: Vec::new(),
        };
        client.import(request).await?;
    }
    Ok(())
}

/// Schedules a job as the sidecar of `shop/app` does.
#[tokio::main]
async fn schedule(scheduler: &Scheduler, name: &str, overwrite: bool) -> Result<(), Code> {
    let address = format!("http://127.0.0.1:{}", scheduler.ports[0]);
    let mut client = SchedulerClient::connect(address).await.unwrap();
    let target = api::job_target_metadata::Type::Job(api::TargetJob {});
    let response = client.schedule_job(api::ScheduleJobRequest {
        name: name.to_owned(),
        job: Some(api::Job {
            due_time: Some("1h".into()),
            ..api::Job::default()
        }),
        metadata: Some(api::JobMetadata {
            app_id: "app".into(),
            namespace: "shop".into(),
            target: Some(api::JobTargetMetadata {
                r#type: Some(target),
            }),
            ..api::JobMetadata::default()
        }),
        overwrite,
    });
    response.await.map(drop).map_err(|status| status.code())
}

fn names(scheduler: &Scheduler) -> Vec<String> {
    scheduler
        .stored()
        .into_iter()
        .map(|(name, _)| name)
        .collect()
}

#[test]
fn a_damaged_file_changes_nothing() {
    let scheduler = Scheduler::start(&[IN_PROCESS]);
    let intact = scheduler.write("file", &jobs("shop", 3, 1));
    let with_byte = |position: usize| {
        let mut bytes = intact.clone();
        bytes[position] += 1;
        bytes
    };
    for (bytes, expected) in [
        (intact[..intact.len() - 1].to_vec(), "truncated"),
        (with_byte(intact.len() - 100), "corrupt"),
        (with_byte(15), "format version 2"),
        (with_byte(0), "not a backup"),
    ] {
        fs::write(scheduler.path("file"), bytes).unwrap();
        scheduler.fails("restore file", expected);
    }
    assert_eq!(scheduler.stored(), []);
    scheduler.fails("abort-restore", "no restore to abort");
}

#[rstest]
#[ignore = "needs etcd"]
#[case::etcd(&["--etcd-space-quota=32Mi"])]
#[case::in_process(&["--etcd-space-quota=32Mi", IN_PROCESS])]
fn a_restore_that_does_not_fit_leaves_room_for_apps(#[case] flags: &[&str]) {
    let scheduler = Scheduler::start(flags);
    let large = jobs("shop", 400, 100);
    scheduler.write("large", &large);
    scheduler.write("small", &large[..1]);
    scheduler.refuses("restore large --merge", "no room for 40 MiB");
    assert_eq!(scheduler.stored(), []);

    // The store can also fill up after the plan was checked.
    let stopped = interrupt(&scheduler, "restore small", &large).unwrap_err();
    assert!(
        stopped.message().contains("a restore stops at"),
        "{stopped}"
    );
    schedule(&scheduler, "new", false).unwrap();
    scheduler.run("abort-restore").unwrap();
    assert_eq!(names(&scheduler), ["app||shop||app||new"]);
}

#[test]
fn a_merge_needs_room_only_for_the_missing_jobs() {
    let scheduler = Scheduler::start(&[IN_PROCESS, "--etcd-space-quota=32Mi"]);
    let all = jobs("shop", 121, 100);
    scheduler.write("most", &all[1..]);
    scheduler.write("all", &all);
    scheduler.run("restore most").unwrap();
    assert_eq!(scheduler.run("restore all --merge").unwrap()["restored"], 1);
}

#[test]
fn an_interrupted_restore_can_be_aborted_or_resumed_after_a_crash() {
    let mut scheduler = Scheduler::start(&[IN_PROCESS]);
    let earlier = jobs("bank", 1, 1);
    let all = jobs("shop", 5, 1);
    scheduler.write("earlier", &earlier);
    scheduler.write("all", &all);
    scheduler.run("restore earlier").unwrap();

    interrupt(&scheduler, "restore all", &all[..3]).unwrap();
    scheduler.refuses("restore earlier --merge", "is unfinished");
    scheduler.fails("backup partial", "a backup would be incomplete");
    for line in ["abort-restore --dry-run", "abort-restore"] {
        assert_eq!(scheduler.run(line).unwrap()["deleted"], 3);
    }
    assert_eq!(scheduler.stored(), identities(&earlier));

    interrupt(&scheduler, "restore all", &all[..3]).unwrap();
    scheduler.restart(&[IN_PROCESS]);
    scheduler.refuses("restore all", "comes back and fires");
    let resumed = scheduler.run("restore all --resume").unwrap();
    assert_eq!(resumed["resumed"], true);
    assert_eq!(resumed["restored"], 5);
    assert_eq!(scheduler.stored(), identities(&[earlier, all].concat()));
}

#[test]
fn an_abort_keeps_the_job_that_an_app_has_created_during_the_restore() {
    let scheduler = Scheduler::start(&[IN_PROCESS]);
    let all = jobs("shop", 2, 0);
    scheduler.write("all", &all);
    interrupt(&scheduler, "restore all", &all).unwrap();
    schedule(&scheduler, "0000", false).unwrap();
    scheduler.run("abort-restore").unwrap();
    assert_eq!(names(&scheduler), ["app||shop||app||0000"]);
}

#[test]
fn a_finished_restore_is_undone_only_on_request_and_names_the_affected_apps() {
    let mut scheduler = Scheduler::start(&[IN_PROCESS]);
    scheduler.write("all", &jobs("shop", 3, 0));
    scheduler.run("restore all").unwrap();
    schedule(&scheduler, "0000", true).unwrap();
    assert_eq!(
        schedule(&scheduler, "0001", false),
        Err(Code::AlreadyExists)
    );
    scheduler.restart(&[IN_PROCESS]);

    let refusal = scheduler.refuses("abort-restore --max-deleted=1", "--max-deleted=2");
    assert!(refusal.contains("are affected:\n  shop/app\n"), "{refusal}");
    assert_eq!(names(&scheduler).len(), 3);
    scheduler.run("abort-restore --max-deleted=2").unwrap();
    assert_eq!(names(&scheduler), ["app||shop||app||0000"]);
    scheduler.fails("abort-restore", "no restore to abort");
}

/// Kills the command as soon as it has stored jobs, and then the scheduler.
#[rstest]
#[case::into_an_empty_store(0, "restore all")]
#[case::replacing(3_000, "restore all --replace --max-deleted=1500")]
fn a_killed_restore_resumes_and_skips_nothing(#[case] existing: u32, #[case] line: &str) {
    let mut scheduler = Scheduler::start(&PAUSED);
    let job = |number, version| hourly("shop", &format!("{number:05}"), now() + HOUR, version, 1);
    let stale: Vec<_> = (0..existing).map(|number| job(number * 3, 1)).collect();
    let all: Vec<_> = (0..6_000).map(|number| job(number * 2, 2)).collect();
    scheduler.write("stale", &stale);
    scheduler.write("all", &all);
    if existing > 0 {
        scheduler.run("restore stale").unwrap();
    }

    let mut restore = Process::spawn(&mut scheduler.command(line)).unwrap();
    let unfinished = |scheduler: &Scheduler| {
        let found = scheduler.run("abort-restore --dry-run --max-deleted=9999");
        found.ok().filter(|found| found["finished"] == false)
    };
    let has_stored_jobs = || unfinished(&scheduler).is_some_and(|found| found["deleted"] != 0);
    let wait = Wait::new("the restore has stored jobs", DEADLINE).every(Duration::ZERO);
    let has_begun = || Ok((restore.exit_status()?.is_some() || has_stored_jobs()).then_some(()));
    wait.until(has_begun).unwrap();
    drop(restore);
    scheduler.restart(&PAUSED);

    // On a stalled host, the restore can finish before the kill.
    if unfinished(&scheduler).is_some() {
        if existing > 0 {
            scheduler.refuses("abort-restore", "do not come back");
        }
        assert_eq!(scheduler.run(line).unwrap()["resumed"], true);
    }
    assert_eq!(scheduler.stored(), identities(&all));
}
