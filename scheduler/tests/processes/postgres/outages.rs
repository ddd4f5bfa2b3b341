//! Tests of a database that the scheduler cannot use.

use std::{collections::BTreeSet, fs};

use rstest::rstest;
use tokio::join;
use tonic::{Code, Status};
use trilby_fake_kube::{ApiServer, Authority};
use trilby_proto::scheduler::v1::DeleteJobRequest;
use trilby_test_postgres::{DATABASE, PASSWORD, ROLE, SmallVolume};

use super::installation::{Installation, Scheduler};
use crate::{
    deployment::{Deployment, eventually},
    sidecar::{Jobs, job, later, metadata},
};

const RECOVERED: &str = "PostgreSQL is available again";

#[derive(Clone, Copy, Debug)]
enum Outage {
    MissingUrl,
    MalformedUrl,
    WrongPassword,
    WrongCa,
    WrongHostName,
    ServerWithoutTls,
    MissingPrivilege,
    NewerSchema,
    ReadOnly,
    Down,
    Frozen,
}

impl Outage {
    /// Returns the cause that is reported, and a part of the remedy.
    fn report(self) -> (&'static str, &'static str) {
        match self {
            Self::MissingUrl | Self::MalformedUrl => ("URL is invalid", "percent-encode"),
            Self::WrongPassword => ("rejects the login", "correct the user, password"),
            Self::WrongCa => ("cannot be verified", "provide the CA"),
            Self::WrongHostName => ("cannot be verified", "a host name that the certificate"),
            Self::ServerWithoutTls => ("cannot be verified", "sslmode=disable"),
            Self::MissingPrivilege => ("lacks a privilege", "the owner of the schema"),
            Self::NewerSchema => ("a newer release", "upgrade the scheduler"),
            Self::ReadOnly => ("is read-only", "default_transaction_read_only"),
            Self::Down => ("is unreachable", "check that it runs"),
            Self::Frozen => ("does not respond", "check its load"),
        }
    }

    fn begin(self, database: &mut Installation) {
        let url = database.postgres.url();
        match self {
            Self::MissingUrl => fs::remove_file(database.url_file()).unwrap(),
            Self::MalformedUrl => database.set_url(&url.replace('@', "/")),
            Self::WrongPassword => database.set_url(&url.replace('@', "-wrong@")),
            Self::WrongCa => database.set_ca(&Authority::new().pem()),
            Self::WrongHostName => database.set_url(&url.replace("127.0.0.1", "localhost")),
            Self::ServerWithoutTls => database.postgres.set("ssl", "off").unwrap(),
            Self::MissingPrivilege => {
                database.sql(&format!("REVOKE INSERT ON trilby.jobs FROM {ROLE}"));
            }
            Self::NewerSchema => {
                database.sql("UPDATE trilby.schema_version SET version = 9, min_version = 9");
            }
            Self::ReadOnly => set_read_only(database, "on"),
            Self::Down => return database.postgres.stop().unwrap(),
            Self::Frozen => return database.postgres.freeze().unwrap(),
        }
        database.disconnect();
    }

    fn end(self, database: &mut Installation) {
        match self {
            Self::MissingUrl
            | Self::MalformedUrl
            | Self::WrongPassword
            | Self::WrongCa
            | Self::WrongHostName => database.reset_files(),
            Self::ServerWithoutTls => database.postgres.set("ssl", "on").unwrap(),
            Self::MissingPrivilege => {
                database.sql(&format!("GRANT INSERT ON trilby.jobs TO {ROLE}"));
            }
            // A newer schema is usable if it declares that it is compatible.
            Self::NewerSchema => {
                database.sql("UPDATE trilby.schema_version SET min_version = 1");
            }
            Self::ReadOnly => set_read_only(database, "off"),
            Self::Down => database.postgres.restart().unwrap(),
            Self::Frozen => database.postgres.thaw().unwrap(),
        }
    }
}

fn set_read_only(database: &Installation, value: &str) {
    let setting = "default_transaction_read_only";
    database.postgres.set(setting, value).unwrap();
}

async fn assert_unavailable(scheduler: &Scheduler) -> Status {
    let status = scheduler.schedule(later("refused")).await.unwrap_err();
    assert_eq!(status.code(), Code::Unavailable, "{status}");
    status
}

/// Checks what clients, probes and operators see while a replica cannot use its database.
async fn assert_reports(scheduler: &Scheduler, (cause, remedy): (&str, &str)) {
    let line = scheduler.wait_for_log(cause).await;
    assert!(line.contains(remedy), "{line}");
    let status = assert_unavailable(scheduler).await;
    assert!(status.message().contains(cause), "{status}");
    let log = scheduler.log();
    let is_report = |line: &&str| line.contains("level=error") && line.contains(cause);
    assert_eq!(log.lines().filter(is_report).count(), 1);
    scheduler.wait_for_health(503).await;
    let metrics = scheduler.metrics().await;
    assert!(metrics.contains("\ntrilby_scheduler_database_available 0\n"));
}

#[rstest]
#[case::missing_url(Outage::MissingUrl)]
#[case::malformed_url(Outage::MalformedUrl)]
#[case::wrong_password(Outage::WrongPassword)]
#[case::wrong_ca(Outage::WrongCa)]
#[case::wrong_host_name(Outage::WrongHostName)]
#[case::server_without_tls(Outage::ServerWithoutTls)]
#[case::missing_privilege(Outage::MissingPrivilege)]
#[case::newer_schema(Outage::NewerSchema)]
#[case::read_only(Outage::ReadOnly)]
#[case::down(Outage::Down)]
#[case::frozen(Outage::Frozen)]
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn reports_the_outage_and_recovers_without_a_restart(#[case] outage: Outage) {
    let mut database = Installation::new();
    let running = database.start().await;
    running.schedule(job("acknowledged")).await.unwrap();

    outage.begin(&mut database);
    let starting = database.launch();
    join!(
        // This request can arrive before the replica has noticed the outage.
        assert_unavailable(&running),
        assert_reports(&running, outage.report()),
        assert_reports(&starting, outage.report()),
    );

    outage.end(&mut database);
    for scheduler in [&running, &starting] {
        scheduler.wait_for_health(200).await;
        scheduler.wait_for_log(RECOVERED).await;
    }
    // The leader keeps its lease, so the replica that started during the outage follows it.
    starting.wait_for_leader(&running).await;
    let mut jobs = Jobs::open(&running).await;
    assert_eq!(jobs.succeed().await, "acknowledged");
    running.schedule(job("new")).await.unwrap();
    assert_eq!(jobs.succeed().await, "new");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_role_that_cannot_create_a_schema_needs_to_own_one() {
    let database = Installation::new();
    database.sql(&format!("ALTER DATABASE {DATABASE} OWNER TO postgres"));
    let scheduler = database.launch();
    assert_reports(&scheduler, ("lacks a privilege", "CREATE on the database")).await;

    database.sql(&format!("CREATE SCHEMA trilby AUTHORIZATION {ROLE}"));
    scheduler.wait_for_health(200).await;
    scheduler.schedule(job("first")).await.unwrap();
    assert_eq!(Jobs::open(&scheduler).await.succeed().await, "first");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_full_disk_refuses_new_jobs_but_not_deletes() {
    let database = Installation::new();
    let volume = SmallVolume::attach(&database.postgres).unwrap();
    let scheduler = database.start().await;
    let schedule_large = async |name: &str| {
        let mut request = later(name);
        // PostgreSQL would compress a regular payload.
        let payload = rand::random_iter().take(200_000).collect();
        request.job.as_mut().unwrap().data.as_mut().unwrap().value = payload;
        scheduler.schedule(request).await
    };
    let mut acknowledged = BTreeSet::new();
    let status = loop {
        let name = acknowledged.len().to_string();
        assert!(acknowledged.len() < 100, "the disk should fill up");
        match schedule_large(&name).await {
            Ok(()) => acknowledged.insert(name),
            Err(status) => break status,
        };
    };
    assert_eq!(status.code(), Code::Unavailable, "{status}");
    assert!(status.message().contains("database is full"), "{status}");
    let line = scheduler.wait_for_log("the database is full").await;
    assert!(line.contains("enlarge its disk"), "{line}");

    let delete = DeleteJobRequest {
        name: acknowledged.pop_first().unwrap(),
        metadata: Some(metadata("app")),
    };
    scheduler.client().await.delete_job(delete).await.unwrap();
    assert_eq!(scheduler.names().await, acknowledged);

    volume.enlarge().unwrap();
    schedule_large("after").await.unwrap();
    scheduler.wait_for_log("has space again").await;
    acknowledged.insert("after".to_owned());
    assert_eq!(scheduler.names().await, acknowledged);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn events_name_the_cause_the_remedy_and_the_recovery() {
    let mut database = Installation::new();
    database.postgres.set("fsync", "off").unwrap();
    Outage::WrongPassword.begin(&mut database);
    let api = ApiServer::new();
    let hosts = Deployment::new().await.in_kubernetes(&api).await;
    let mut hosts = hosts.with_flags(database.flags());
    hosts.start(0, 1);

    let mut events = Vec::new();
    let mut note = async |reason: &str| {
        eventually(reason, async || {
            events.extend(api.take_requests().into_iter().map(|request| request.body));
            let event = events.iter().find(|event| event["reason"] == reason)?;
            event["note"].as_str().map(str::to_owned)
        })
        .await
    };
    let unavailable = note("DatabaseUnavailable").await;
    let (cause, remedy) = Outage::WrongPassword.report();
    assert!(unavailable.contains(cause), "{unavailable}");
    assert!(unavailable.contains(remedy), "{unavailable}");
    assert!(!unavailable.contains(PASSWORD), "{unavailable}");

    Outage::WrongPassword.end(&mut database);
    note("DatabaseRecovered").await;
    note("SchedulerLeaderElected").await;
    let not_durable = note("DatabaseNotDurable").await;
    assert!(not_durable.contains("set fsync to on"), "{not_durable}");
}
