//! Runs the commands of `docs/guides/scheduler-postgresql.md` while real sidecars receive jobs.

use std::{collections::BTreeSet, fs, net::Ipv4Addr, process::Command, time::Duration};

use serde_json::{Value, json};
use tempfile::TempDir;
use trilby_e2e::{Apps, Install, disks, load, steps};
use trilby_test_postgres::{Options, PASSWORD, Postgres, ROLE};
use trilby_test_process::until;

use crate::cluster::{
    disaster_recovery::{assert_backups_work, assert_jobs_work, start_recurring, store},
    rotation::restarts,
    scheduler_scaling::events,
    stage::with_own_control_plane,
    tutorials::{follow_guide, use_local_cluster},
};

/// The address at which pods reach the host.
const HOST: Ipv4Addr = Ipv4Addr::new(10, 244, 0, 1);
const NEW_PASSWORD: &str = "r0tated-Xw4pL9";
const FROM_ETCD: &str = "/v1.0-alpha1/jobs/from-etcd";
const FROM_POSTGRES: &str = "/v1.0-alpha1/jobs/from-postgres";
/// Durations of workflow timers in seconds. They expire before, during and after a move.
const TIMERS: [u32; 5] = [5, 15, 30, 60, 90];
const DEADLINE: Duration = Duration::from_mins(3);

/// Follows the guide for the control plane of one test.
struct Guide<'a> {
    install: &'a Install<'a>,
    apps: &'a Apps<'a>,
    postgres: Postgres,
    /// The working directory of the commands.
    folder: TempDir,
}

#[test]
#[ignore = "needs the local cluster"]
fn jobs_and_workflows_survive_a_move_to_postgresql_and_back() {
    with_own_control_plane(&[], |install, apps| {
        let guide = Guide::new(install, apps);
        apps.travel().unwrap();
        let restarts_before = restarts(apps);
        let findings_with_etcd = guide.findings();
        store(apps, FROM_ETCD);
        start_recurring(apps);

        start_workflows(apps, "there");
        guide.move_to_postgres();
        assert_jobs_work(apps, &[FROM_ETCD]);
        wait_for_workflows(apps, "there");
        let new_findings = &guide.findings() - &findings_with_etcd;
        assert_eq!(new_findings, BTreeSet::new());

        assert_backups_work(install);
        guide.fail_and_rotate_password();
        store(apps, FROM_POSTGRES);
        assert_jobs_work(apps, &[FROM_ETCD, FROM_POSTGRES]);

        start_workflows(apps, "back");
        guide.move_to_etcd();
        assert_jobs_work(apps, &[FROM_ETCD, FROM_POSTGRES]);
        wait_for_workflows(apps, "back");
        assert_eq!(restarts(apps), restarts_before);
    });
}

fn start_workflows(apps: &Apps<'_>, name: &str) {
    for seconds in TIMERS {
        let start = format!("/v1.0/workflows/dapr/trip/start?instanceID={name}-{seconds}");
        steps::post(apps, "travel", &start, &json!(seconds)).unwrap();
    }
}

fn wait_for_workflows(apps: &Apps<'_>, name: &str) {
    for seconds in TIMERS {
        let end = format!(r#""activity":"end","workflow":"{name}-{seconds}""#);
        let has_ended = || Ok(steps::wait_for_event(apps, "travel", &end).ok());
        until(&end, DEADLINE, has_ended).unwrap();
    }
}

// === impl Guide ===

impl<'a> Guide<'a> {
    fn new(install: &'a Install<'a>, apps: &'a Apps<'a>) -> Self {
        let options = Options {
            address: HOST,
            ..Options::default()
        };
        Self {
            install,
            apps,
            postgres: Postgres::start_with(install.workspace, options).unwrap(),
            folder: tempfile::tempdir().unwrap(),
        }
    }

    fn move_to_postgres(&self) {
        fs::copy(self.postgres.ca_file(), self.folder.path().join("ca.crt")).unwrap();
        self.write_secret(PASSWORD);
        self.upgrade("Pause and back up etcd");
        self.assert_paused();
        self.upgrade("Switch to PostgreSQL");
        self.assert_paused();
        self.upgrade("Restore into PostgreSQL and resume");
        let count = "SELECT count(*) >= 3 FROM trilby.jobs";
        assert_eq!(self.postgres.sql(count).unwrap(), "t");
    }

    fn move_to_etcd(&self) {
        disks::provision(&self.install.kube.control_plane(), self.install.workspace).unwrap();
        self.upgrade("Pause and back up PostgreSQL");
        self.upgrade("Switch to etcd");
        self.assert_paused();
        self.upgrade("Restore into etcd and resume");
        self.postgres.sql("DROP SCHEMA trilby CASCADE").unwrap();
    }

    /// Changes the password in the database, and only then in the Secret.
    fn fail_and_rotate_password(&self) {
        let pods = self.scheduler_processes();
        let change = format!("ALTER ROLE {ROLE} PASSWORD '{NEW_PASSWORD}'");
        self.postgres.sql(&change).unwrap();
        let disconnect = format!(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{ROLE}'"
        );
        self.postgres.sql(&disconnect).unwrap();
        let is_reported = || {
            let has_event = events(self.install, "DatabaseUnavailable").contains("password");
            Ok((has_event && self.findings().contains("DatabaseUnavailable")).then_some(()))
        };
        until("the wrong password is reported", DEADLINE, is_reported).unwrap();

        self.write_secret(NEW_PASSWORD);
        let is_recovered = || Ok(self.install.ready().ok());
        until("the scheduler is ready", DEADLINE, is_recovered).unwrap();
        assert!(!self.findings().contains("DatabaseUnavailable"));
        assert_eq!(self.scheduler_processes(), pods);
        let logs = ["logs", "--selector=app=dapr-scheduler-server", "--tail=-1"];
        let logs = self.install.kube.control_plane().run(&logs).unwrap();
        let reported = logs + &events(self.install, "DatabaseUnavailable");
        assert!(!reported.contains(PASSWORD) && !reported.contains(NEW_PASSWORD));
    }

    fn write_secret(&self, password: &str) {
        let url = self.postgres.url().replace(PASSWORD, password) + "\n";
        fs::write(self.folder.path().join("postgres-url"), url).unwrap();
        self.follow("Create the Secret", &[]);
    }

    fn assert_paused(&self) {
        let body = json!({"dueTime": "1h", "data": "x"}).to_string();
        let urls = ["/v1.0-alpha1/jobs/refused"];
        let request = json!({"urls": urls, "body": body, "rate": 1, "seconds": 1});
        let outcome = load::run(self.apps, "front", &request).unwrap();
        assert_eq!(outcome["failed"], 1, "{outcome}");
        assert!(self.findings().contains("SchedulerPaused"));
    }

    /// Runs a section of the guide that upgrades the release.
    fn upgrade(&self, heading: &str) {
        let chart = self.install.workspace.join("charts/dapr");
        self.follow(heading, &[("charts/dapr", chart.to_str().unwrap())]);
    }

    fn follow(&self, heading: &str, replacements: &[(&str, &str)]) {
        let section = ("scheduler-postgresql", heading);
        follow_guide(self.install, self.folder.path(), section, replacements);
    }

    /// Returns the IDs of the scheduler's containers, which change with every restart.
    fn scheduler_processes(&self) -> Vec<Value> {
        let kube = self.install.kube.control_plane();
        let pods = kube.pods("app=dapr-scheduler-server").unwrap();
        let id = |pod: &Value| pod["status"]["containerStatuses"][0]["containerID"].clone();
        pods.iter().map(id).collect()
    }

    /// Returns the reasons that `trilby check` reports for the control plane's namespace.
    fn findings(&self) -> BTreeSet<String> {
        let mut check = Command::new("trilby");
        use_local_cluster(check.args(["check", "--output=json"]));
        let report: Value = serde_json::from_slice(&check.output().unwrap().stdout).unwrap();
        assert_eq!(report["reports"][0]["notRead"], json!([]));
        let kube = self.install.kube.control_plane();
        let findings = report["reports"][0]["findings"].as_array().unwrap().iter();
        findings
            .filter(|finding| finding["object"]["namespace"] == kube.namespace())
            .map(|finding| finding["reason"].as_str().unwrap().to_owned())
            .collect()
    }
}
