//! Runs the commands of `docs/guides/disaster-recovery.md` while real sidecars receive jobs.

use std::{process::Command, time::Duration};

use anyhow::Result;
use jiff::Timestamp;
use serde_json::{Value, json};
use tempfile::TempDir;
use trilby_e2e::{Apps, Install, Kube, disks, recovery, steps};
use trilby_test_process::{output, until};

use crate::cluster::{
    rotation::restarts,
    scheduler_scaling::{events, wait_until_readable},
    stage::with_own_control_plane,
    tutorials::{follow_guide, use_local_cluster},
};

const STORED_JOB: &str = "/v1.0-alpha1/jobs/stored";
const NEWER_JOB: &str = "/v1.0-alpha1/jobs/newer";
const ENABLED: &str = "dapr_scheduler.backups.enabled=true";
/// The example in the guide's commands.
const TIME_OF_LOSS: &str = "2027-01-16T07:30:00Z";
const DEADLINE: Duration = Duration::from_mins(3);

/// Follows the guide for the control plane of one test.
struct Guide<'a> {
    install: &'a Install<'a>,
    control_plane: Kube,
    /// The working directory of the commands.
    folder: TempDir,
}

#[test]
#[ignore = "needs the local cluster"]
fn jobs_survive_the_loss_of_most_and_of_all_volumes() {
    with_own_control_plane(&[], |install, apps| {
        let guide = Guide::new(install);
        let restarts_before = restarts(apps);
        store(apps, STORED_JOB);
        start_recurring(apps);
        let backup = guide.back_up();

        // Only the surviving volume has this job.
        store(apps, NEWER_JOB);
        guide.recover();
        assert_jobs_work(apps, &[STORED_JOB, NEWER_JOB]);

        guide.withhold_volumes();
        let loss = Timestamp::now().to_string();
        let loss = (TIME_OF_LOSS, loss.as_str());
        guide.follow("Start an empty scheduler", &[]);
        guide.wait_for("has a quorum");
        install.ready().unwrap();
        guide.follow("Restore all jobs", &[loss]);
        assert_jobs_work(apps, &[STORED_JOB]);

        store(apps, NEWER_JOB);
        let chart = guide.chart();
        guide.follow("Replace outdated jobs", &[loss, ("charts/dapr", &chart)]);
        assert_jobs_work(apps, &[STORED_JOB]);

        guide.reinstall_without_jobs();
        assert!(guide.backups().unwrap().contains(&backup));
        store(apps, NEWER_JOB);
        let namespace = ("shop", apps.kube.namespace());
        guide.follow("Restore one namespace", &[namespace, loss]);
        assert_jobs_work(apps, &[STORED_JOB, NEWER_JOB]);
        assert_eq!(restarts(apps), restarts_before);
    });
}

pub(crate) fn store(apps: &Apps<'_>, path: &str) {
    steps::post(apps, "front", path, &json!({"dueTime": "1h", "data": "x"})).unwrap();
}

pub(crate) fn start_recurring(apps: &Apps<'_>) {
    let job = json!({"schedule": "@every 3s", "data": "x"});
    steps::post(apps, "front", "/v1.0-alpha1/jobs/tick", &job).unwrap();
    let path = "/v1.0/actors/counter/reminded/reminders/tick";
    steps::post(apps, "back", path, &json!({"period": "3s"})).unwrap();
}

/// Waits until these jobs are readable, and the recurring job and the reminder have fired again.
pub(crate) fn assert_jobs_work(apps: &Apps<'_>, stored: &[&str]) {
    let stored: Vec<_> = stored.iter().map(ToString::to_string).collect();
    wait_until_readable(apps, &stored);
    for (app, event) in [
        ("front", r#""job":"tick""#),
        ("back", r#""reminder":"tick""#),
    ] {
        let pod = steps::wait_for_event(apps, app, event).unwrap();
        let count = || {
            anyhow::Ok(
                apps.kube
                    .call(&pod, "received", None)?
                    .matches(event)
                    .count(),
            )
        };
        let before = count().unwrap();
        until(event, DEADLINE, || Ok((count()? > before).then_some(()))).unwrap();
    }
}

/// Enables scheduled backups, and waits until the first one can be downloaded.
pub(crate) fn assert_backups_work(install: &Install<'_>) {
    Guide::new(install).back_up();
}

// === impl Guide ===

impl<'a> Guide<'a> {
    fn new(install: &'a Install<'a>) -> Self {
        Self {
            install,
            control_plane: install.kube.control_plane(),
            folder: tempfile::tempdir().unwrap(),
        }
    }

    /// Enables scheduled backups, downloads the first one and returns its name.
    fn back_up(&self) -> String {
        let chart = self.chart();
        let chart = ("charts/dapr", chart.as_str());
        self.follow("Schedule backups", &[chart, (ENABLED, &self.values())]);
        let first = until("the first backup is taken", DEADLINE, || {
            Ok(self.backups()?.pop())
        });
        let first = first.unwrap();
        self.follow(
            "Download a backup",
            &[("jobs-20270115T080000Z.backup", &first)],
        );
        self.follow("Take a backup now", &[]);
        first
    }

    fn recover(&self) {
        self.withhold_volumes();
        self.follow("Replace the lost volumes", &[]);
        let refusal = self.wait_for(recovery::ACCEPT);
        self.follow(
            "Inspect the replicas",
            &[("--dry-run", "--dry-run || true")],
        );
        self.follow("Restore instead of rebuilding", &[]);
        let time = recovery::time_to_accept(&refusal).unwrap();
        self.follow("Rebuild the scheduler", &[("2027-01-15T08:40:05Z", time)]);
        self.install.ready().unwrap();
        assert_ne!(events(self.install, "EtcdClusterRebuilt"), "");
    }

    fn chart(&self) -> String {
        let chart = self.install.workspace.join("charts/dapr");
        chart.to_str().unwrap().to_owned()
    }

    fn reinstall_without_jobs(&self) {
        let kube = &self.control_plane;
        output(&mut kube.helm(&["uninstall", "dapr", "--wait"])).unwrap();
        let delete = ["delete", "pvc", "--selector=app=dapr-scheduler-server"];
        kube.run(&delete).unwrap();
        self.install.up_with(&[&self.values()]).unwrap();
    }

    /// Runs a section of the guide, after it has replaced the texts that differ in this test.
    fn follow(&self, heading: &str, replacements: &[(&str, &str)]) {
        let section = ("disaster-recovery", heading);
        follow_guide(self.install, self.folder.path(), section, replacements);
    }

    /// Deletes the unused volumes. Otherwise, a replacement could copy the jobs from a pod that is
    /// still terminating, and no volume would be lost at the same time as another.
    fn withhold_volumes(&self) {
        let kube = &self.control_plane;
        let unused = r#"--output=jsonpath={.items[?(@.status.phase=="Available")].metadata.name}"#;
        let unused = kube.run(&["get", "persistentvolumes", unused]).unwrap();
        let prefix = format!("{}-", kube.revision().unwrap());
        for name in unused
            .split_whitespace()
            .filter(|name| name.starts_with(&prefix))
        {
            kube.run(&["delete", "persistentvolume", name]).unwrap();
        }
    }

    /// Provides volumes to the new pods, until a dry run of `recover` prints `text`. Returns its
    /// output.
    fn wait_for(&self, text: &str) -> String {
        let mut printed = String::new();
        let result = until(text, DEADLINE, || {
            disks::provision(&self.control_plane, self.install.workspace)?;
            let plan = self.scheduler(&["recover", "--dry-run"]);
            printed = plan.unwrap_or_else(|error| format!("{error:#}"));
            Ok(printed.contains(text).then_some(()))
        });
        result.unwrap_or_else(|error| panic!("{error:#}: {printed}"));
        printed
    }

    /// Returns the names of the scheduled backups.
    fn backups(&self) -> Result<Vec<String>> {
        let listed = self.scheduler(&["list-backups", "--output=json"])?;
        let listed: Vec<Value> = serde_json::from_str(&listed)?;
        let names = listed.iter().filter_map(|backup| backup["name"].as_str());
        Ok(names.map(str::to_owned).collect())
    }

    /// Runs a subcommand of `trilby scheduler`.
    fn scheduler(&self, args: &[&str]) -> Result<String> {
        let mut trilby = Command::new("trilby");
        use_local_cluster(&mut trilby);
        trilby.args(["scheduler", "--namespace", self.control_plane.namespace()]);
        output(trilby.args(args))
    }

    /// Returns the values that enable backups on one of this control plane's volumes.
    fn values(&self) -> String {
        let class = self.control_plane.revision().unwrap();
        format!("{ENABLED},dapr_scheduler.backups.storageClassName={class}")
    }
}
