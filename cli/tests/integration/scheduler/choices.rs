//! Tests that each restore that can lose or repeat work needs a flag, and that the flag works.

use jiff::SignedDuration;
use rstest::rstest;
use serde_json::json;
use trilby_runtime::now;
use trilby_scheduler_backup::format::Header;

use super::fixture::{HOUR, IN_PROCESS, PAUSED, Scheduler, hourly, identities, jobs, next_tick};

const HALF_HOUR: SignedDuration = SignedDuration::from_mins(30);

#[test]
fn restores_selected_namespaces_and_merges_only_on_request() {
    let scheduler = Scheduler::start(&[IN_PROCESS]);
    let all = [jobs("bank", 2, 1), jobs("shop", 3, 1)].concat();
    scheduler.write("all", &all);
    let planned = scheduler.run("restore all --dry-run").unwrap();
    assert_eq!(planned["namespaces"], json!({"bank": 2, "shop": 3}));
    scheduler.refuses("restore all --only-namespace=shpo", "include: bank, shop");
    assert_eq!(scheduler.stored(), []);

    scheduler.run("restore all --only-namespace=shop").unwrap();
    scheduler.refuses("restore all", "namespace shop already has jobs");
    assert_eq!(scheduler.stored(), identities(&all[2..]));
    for line in ["restore all --merge --dry-run", "restore all --merge"] {
        let merged = scheduler.run(line).unwrap();
        assert_eq!([&merged["restored"], &merged["kept"]], [2, 3]);
    }
    assert_eq!(scheduler.stored(), identities(&all));
    scheduler.refuses("restore all --merge", "already restored");
    scheduler.run("restore all --merge --again").unwrap();
    scheduler.fails("backup all", "all already exists");
}

#[rstest]
#[case("--missed-ticks=all", 24)]
#[case("--missed-ticks=once", 1)]
#[case("--missed-ticks=skip", 0)]
#[case("--delivered-until=LOSS", 2)]
fn the_user_chooses_the_ticks_since_a_day_old_backup(#[case] flag: &str, #[case] due: i32) {
    let scheduler = Scheduler::start(&[IN_PROCESS]);
    let upcoming = now() + HALF_HOUR;
    scheduler.write("old", &[hourly("shop", "a", upcoming - HOUR * 24, 1, 0)]);
    let refusal = scheduler.refuses("restore old", "24 overdue ticks");
    assert!(refusal.contains(" ago)\n"), "{refusal}");
    for mistyped in [upcoming, upcoming - HOUR * 48] {
        let line = format!("restore old --delivered-until={mistyped}");
        scheduler.refuses(&line, "is not between the backup");
    }
    assert_eq!(scheduler.stored(), []);

    let flag = flag.replace("LOSS", &(now() - HOUR * 2).to_string());
    let restored = scheduler.run(&format!("restore old {flag}")).unwrap();
    assert_eq!(restored["dueDeliveries"], due);
    assert_eq!(next_tick(&scheduler.back_up().1[0]), upcoming - HOUR * due);
}

#[test]
fn only_the_backup_of_another_installation_needs_a_flag_after_the_store_is_lost() {
    let mut scheduler = Scheduler::start(&[IN_PROCESS]);
    let header = Header {
        installation: "staging".into(),
        ..Header::default()
    };
    scheduler.write_with("staging", &header, &jobs("shop", 1, 0));
    scheduler.refuses("restore staging --merge", "is from staging");
    scheduler
        .run("restore staging --other-installation")
        .unwrap();

    scheduler.run("backup own").unwrap();
    scheduler.lose_jobs(&[IN_PROCESS]);
    assert_eq!(scheduler.run("restore own").unwrap()["restored"], 1);
}

#[test]
#[ignore = "needs etcd"]
fn a_move_needs_no_choice_but_a_backup_of_the_current_pause() {
    let mut scheduler = Scheduler::start(&[IN_PROCESS]);
    let overdue = [hourly("shop", "a", now() + HALF_HOUR - HOUR * 3, 1, 0)];
    scheduler.write("seed", &overdue);
    scheduler.run("restore seed --missed-ticks=all").unwrap();
    scheduler.run("backup running").unwrap();
    scheduler.restart(&PAUSED);
    scheduler.run("backup canceled-move").unwrap();
    scheduler.restart(&[IN_PROCESS]);
    scheduler.restart(&PAUSED);
    scheduler.run("backup current").unwrap();

    // The new store is etcd.
    scheduler.lose_jobs(&["--paused"]);
    scheduler.run("backup too-late").unwrap();
    scheduler.refuses("restore too-late", "has no jobs");
    for stale in ["running", "canceled-move"] {
        let line = format!("restore {stale} --missed-ticks=all");
        scheduler.refuses(&line, "from before this pause");
        let accepted = scheduler.run(&format!("{line} --from-before-pause --dry-run"));
        accepted.unwrap();
    }
    assert_eq!(
        scheduler.run("restore current").unwrap()["dueDeliveries"],
        3
    );
    assert_eq!(scheduler.stored(), identities(&overdue));
}

/// The store is from a replica that missed the creation, overwriting and deletion of ten jobs each.
#[test]
fn replace_makes_a_stale_store_equal_to_a_newer_backup() {
    let mut scheduler = Scheduler::start(&[IN_PROCESS]);
    let ten = |prefix: &str, version| {
        let name = |number| format!("{prefix}-{number}");
        let job = |number| hourly("shop", &name(number), now() + HOUR, version, 0);
        (0..10).map(job).collect::<Vec<_>>()
    };
    let other = jobs("bank", 1, 0);
    let stale = [ten("deleted", 1), ten("overwritten", 1), ten("same", 1)].concat();
    let newer = [ten("created", 1), ten("overwritten", 2), ten("same", 1)].concat();
    scheduler.write("stale", &[other.clone(), stale].concat());
    scheduler.write("newer", &newer);
    scheduler.run("restore stale").unwrap();

    let line = "restore newer --only-namespace=shop";
    scheduler.refuses(line, "overwrites 10 jobs and deletes 10 jobs");
    let replace = format!("{line} --replace --max-deleted=10");
    scheduler.refuses(&replace, "needs a paused scheduler");
    scheduler.restart(&PAUSED);
    scheduler.refuses("restore newer --replace --max-deleted=10", "=11");
    let replaced = scheduler.run(&replace).unwrap();
    let counts = ["restored", "replaced", "kept", "deleted"].map(|name| &replaced[name]);
    assert_eq!(counts, [10; 4]);
    assert_eq!(scheduler.stored(), identities(&[other, newer].concat()));
}

#[test]
fn an_unsorted_file_deletes_nothing() {
    let scheduler = Scheduler::start(&PAUSED);
    let mut all = jobs("shop", 3, 0);
    scheduler.write("sorted", &all);
    scheduler.run("restore sorted").unwrap();
    all.reverse();
    scheduler.write("reversed", &all);
    scheduler.refuses("restore reversed --replace --max-deleted=9", "not sorted");
    assert_eq!(scheduler.stored().len(), 3);
}

#[test]
fn each_reused_workflow_id_leaves_out_its_timer_or_is_reported() {
    let scheduler = Scheduler::start(&[IN_PROCESS]);
    let mut timer = hourly("shop", "a", now() + HALF_HOUR, 1, 0);
    timer.name = "actorreminder||shop||dapr.internal.shop.app.workflow||order||timer-1".into();
    scheduler.write("all", &[vec![timer], jobs("bank", 1, 1)].concat());
    let line = "restore all --reused-workflow-ids=ids";
    let dry_run = format!("{line} --dry-run");
    let save = |text: &str| std::fs::write(scheduler.path("ids"), text).unwrap();
    for (text, restored) in [
        ("", 2),
        ("\u{feff}shop/app/order\r\n", 1),
        (" shop/app/order \tRUNNING\n\n", 1),
    ] {
        save(text);
        assert_eq!(
            scheduler.run(&dry_run).unwrap()["restored"],
            restored,
            "{text}"
        );
    }
    scheduler.refuses(&format!("{line} --list-workflows=ids"), "would overwrite");
    for entry in [
        "shop/app/order,RUNNING",
        "shop/app/order RUNNING",
        "bank/app/order",
    ] {
        save(&format!("\n{entry}\n"));
        scheduler.refuses(line, &format!("line 2: {entry:?}"));
    }
    scheduler
        .run(&format!("{dry_run} --only-namespace=shop"))
        .unwrap();
    save("shop/app/other\tshop/app/order\n");
    scheduler.refuses(line, "one workflow per line");
}
