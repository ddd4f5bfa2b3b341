//! Tests of a URL that leads to another database than before.

use std::{collections::BTreeSet, fs};

use rstest::rstest;
use serde_json::json;
use tempfile::NamedTempFile;
use tonic::Code;
use trilby_fake_kube::ApiServer;
use trilby_proto::{
    replicas::v1::{ProbeRequest, election_client::ElectionClient},
    scheduler::v1::{DeleteByNamePrefixRequest, scheduler_client::SchedulerClient},
};
use trilby_test_postgres::{self as postgres, DATABASE, Options, ROLE};
use trilby_test_process::output;

use super::installation::{Installation, Scheduler};
use crate::{
    deployment::{Deployment, eventually},
    sidecar::{later, metadata},
};

const REFUSED: &str = "the database lacks acknowledged jobs";

/// Creates an empty database, and returns its URL.
fn create(database: &Installation, name: &str) -> String {
    database.sql(&format!("CREATE DATABASE {name} OWNER {ROLE}"));
    let url = database.postgres.url();
    format!("{}{name}", url.strip_suffix(DATABASE).unwrap())
}

/// Copies the database with `pg_dump`, and returns the URL of the copy.
fn copy(database: &Installation) -> String {
    let url = create(database, "copy");
    let file = database.postgres.directory().join("dump.sql");
    let mut dump = database.postgres.client("pg_dump");
    output(dump.arg("--file").arg(&file).arg(DATABASE)).unwrap();
    let mut restore = database.postgres.client("psql");
    restore.args(["--set=ON_ERROR_STOP=1", "--dbname=copy"]);
    output(restore.arg("--file").arg(file)).unwrap();
    url
}

/// Stores 20 jobs, and waits for the renewal that records them.
async fn store(database: &Installation, scheduler: &Scheduler, prefix: &str) -> BTreeSet<String> {
    let names: BTreeSet<_> = (0..20).map(|number| format!("{prefix}{number}")).collect();
    for name in &names {
        scheduler.schedule_eventually(later(name)).await;
    }
    wait_for_renewal(database).await;
    names
}

async fn wait_for_renewal(database: &Installation) {
    let renewals = || database.sql("SELECT renewals FROM trilby.lease");
    let before = renewals();
    eventually("the lease is renewed", async || {
        (renewals() != before).then_some(())
    })
    .await;
}

async fn stop(scheduler: &mut Scheduler) {
    scheduler.terminate();
    eventually("the replica exits", async || {
        scheduler.replica.has_exited().then_some(())
    })
    .await;
}

/// Waits until a replica refuses its database, and returns the line of the log.
async fn assert_refuses(scheduler: &Scheduler, cause: &str) -> String {
    let line = scheduler.wait_for_log(cause).await;
    scheduler.wait_for_health(503).await;
    let status = scheduler.schedule(later("refused")).await.unwrap_err();
    assert_eq!(status.code(), Code::Unavailable, "{status}");
    line
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_copy_that_lacks_jobs_is_refused_until_the_url_is_corrected() {
    let database = Installation::new();
    let leader = database.start().await;
    let standby = database.start().await;
    let copy = copy(&database);
    let names = store(&database, &leader, "").await;

    database.set_url(&copy);
    for scheduler in [&leader, &standby] {
        let line = assert_refuses(scheduler, REFUSED).await;
        assert!(line.contains("point the URL to the previous"), "{line}");
    }
    database.reset_files();
    leader.wait_for_health(200).await;
    assert_eq!(leader.names().await, names);
}

/// Otherwise, a copy of any age would count as complete until the next regular renewal.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_first_write_after_an_idle_time_is_recorded_before_the_next_write() {
    let database = Installation::new();
    let scheduler = database.start().await;
    wait_for_renewal(&database).await;
    let last_write = || database.sql("SELECT last_write FROM trilby.lease");
    let while_idle = last_write();

    scheduler.schedule(later("first")).await.unwrap();
    scheduler.schedule(later("second")).await.unwrap();
    assert_ne!(last_write(), while_idle);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_leader_moves_to_a_complete_copy_without_a_restart() {
    let database = Installation::new();
    let scheduler = database.start().await;
    store(&database, &scheduler, "old").await;
    database.set_url(&copy(&database));
    scheduler.wait_for_log("available again").await;
    scheduler.schedule_eventually(later("new")).await;

    let count = |name| {
        database
            .postgres
            .sql_in(name, "SELECT count(*) FROM trilby.jobs")
            .unwrap()
    };
    assert_eq!([DATABASE, "copy"].map(count), ["20", "21"]);
    database.reset_files();
    assert_refuses(&scheduler, REFUSED).await;
}

/// The kubelets update the Secret at different times.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_replica_does_not_lead_in_a_copy_while_another_leads_in_the_original() {
    let database = Installation::new();
    let leader = database.start().await;
    let url_file = NamedTempFile::new().unwrap();
    fs::write(&url_file, copy(&database)).unwrap();
    let flag = format!("--postgres-url-file={}", url_file.path().display());
    let standby = database.launch_with(&[&flag]);

    assert_refuses(&standby, "the leader uses another database").await;
    standby.wait_for_leader(&leader).await;
    let epoch = database
        .postgres
        .sql_in("copy", "SELECT epoch FROM trilby.lease");
    assert_eq!(epoch.unwrap(), "1");
    leader.schedule(later("new")).await.unwrap();
}

#[rstest]
#[case::empty(|database: &Installation| create(database, "copy"), "it is empty")]
#[case::outdated(copy, "it lacks")]
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn after_a_restart_a_loss_is_refused_until_the_flag_names_it(
    #[case] other: fn(&Installation) -> String,
    #[case] problem: &str,
) {
    let database = Installation::new();
    let watermark = NamedTempFile::new().unwrap();
    let flag = format!("--postgres-watermark-file={}", watermark.path().display());
    let mut scheduler = database.launch_with(&[&flag]);
    scheduler.wait_for_health(200).await;
    let other = other(&database);
    let tables = "SELECT count(*) FROM pg_tables WHERE schemaname = 'trilby'";
    let count_tables = || database.postgres.sql_in("copy", tables).unwrap();
    let tables_before = count_tables();
    scheduler.schedule(later("lost")).await.unwrap();
    stop(&mut scheduler).await;

    database.set_url(&other);
    scheduler.replica.restart();
    let line = assert_refuses(&scheduler, problem).await;
    assert_eq!(count_tables(), tables_before);

    let (_, number) = line.split_once("acceptDataLoss) to ").expect(&line);
    let (number, _) = number.split_once('.').unwrap();
    scheduler
        .replica
        .restart_with(&format!("--postgres-accept-data-loss={number}"));
    scheduler.schedule_eventually(later("new")).await;
    assert_eq!(scheduler.names().await, ["new".to_owned()].into());

    // The flag is still set.
    database.reset_files();
    scheduler.wait_for_health(503).await;
    let status = scheduler.schedule(later("refused")).await.unwrap_err();
    assert!(status.message().contains(REFUSED), "{status}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn in_kubernetes_a_config_map_remembers_the_database() {
    const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";
    let database = Installation::new();
    let api = ApiServer::new();
    api.put(CONFIG_MAPS, json!({"metadata": {"name": "watermark"}}));
    let flags = database
        .flags()
        .flag("postgres-watermark-config-map", "watermark");
    let hosts = Deployment::new().await.in_kubernetes(&api).await;
    let mut hosts = hosts.with_flags(flags);
    hosts.start(0, 1);
    hosts.store_through(0).await;
    let probed = ElectionClient::new(hosts.connect(0).await)
        .probe(ProbeRequest::default())
        .await;
    assert_eq!(probed.unwrap_err().code(), Code::PermissionDenied);
    let is_saved = async || {
        let stored = api.get(&format!("{CONFIG_MAPS}/watermark"))?;
        let stored = stored["data"]["watermark.json"].as_str()?;
        (!stored.contains(r#""lastWrite":0"#)).then_some(())
    };
    eventually("the watermark is saved", is_saved).await;

    hosts.replica(0).kill();
    database.set_url(&create(&database, "empty"));
    hosts.start(0, 1);
    let mut client = SchedulerClient::new(hosts.connect(0).await);
    let status = client.schedule_job(later("refused")).await.unwrap_err();
    assert!(status.message().contains(REFUSED), "{status}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_promotion_of_an_asynchronous_standby_is_reported_but_needs_no_operator() {
    let mut database = Installation::new();
    let mut standby = database.postgres.start_standby(Options::default()).unwrap();
    let hosts = [standby.host(), database.postgres.host()];
    database.set_url(&postgres::url(&hosts.join(",")));
    let scheduler = database.start().await;
    let replicated = store(&database, &scheduler, "replicated").await;
    database
        .postgres
        .set("synchronous_standby_names", "")
        .unwrap();
    standby.stop().unwrap();
    store(&database, &scheduler, "lost").await;

    database.postgres.kill();
    standby.restart().unwrap();
    standby.promote().unwrap();
    scheduler
        .wait_for_log("PostgreSQL has lost acknowledged jobs")
        .await;
    scheduler.wait_for_health(200).await;
    assert_eq!(scheduler.names().await, replicated);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn deletes_by_prefix_work_in_a_logical_replica() {
    let database = Installation::new();
    let mut scheduler = database.start().await;
    store(&database, &scheduler, "").await;
    scheduler.replica.kill();
    // Logical replication copies the tables, but not the sequence.
    database.sql("ALTER SEQUENCE trilby.revisions RESTART");
    scheduler.replica.restart();
    scheduler.wait_for_health(200).await;

    let request = DeleteByNamePrefixRequest {
        name_prefix: String::new(),
        metadata: Some(metadata("app")),
    };
    scheduler
        .client()
        .await
        .delete_by_name_prefix(request)
        .await
        .unwrap();
    assert_eq!(scheduler.names().await, BTreeSet::new());
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_late_renewal_from_logical_replication_does_not_undo_a_term() {
    let database = Installation::new();
    let _scheduler = database.start().await;
    database.sql("SET session_replication_role = replica; UPDATE trilby.lease SET epoch = 0");
    assert_eq!(database.epoch(), 1);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_database_that_logical_replication_is_still_copying_is_refused() {
    let database = Installation::new();
    let scheduler = database.start().await;
    database.sql("INSERT INTO pg_subscription_rel VALUES (1, 'trilby.jobs'::regclass, 'd')");
    database.disconnect();
    assert_refuses(&scheduler, "still copying the database").await;
    database.sql("UPDATE pg_subscription_rel SET srsubstate = 'r'");
    scheduler.wait_for_health(200).await;
}

/// The copy is in the same place, and lacks as little as a promoted standby might.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_server_that_was_restored_while_the_scheduler_was_down_is_refused() {
    let database = Installation::new();
    let watermark = NamedTempFile::new().unwrap();
    let flag = format!("--postgres-watermark-file={}", watermark.path().display());
    let mut scheduler = database.launch_with(&[&flag]);
    scheduler.schedule_eventually(later("lost")).await;
    stop(&mut scheduler).await;
    database.sql("UPDATE trilby.lease SET renewals = 1, last_write = 0");
    scheduler.replica.restart();
    assert_refuses(&scheduler, REFUSED).await;
}
