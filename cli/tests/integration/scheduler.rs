//! Tests of `trilby scheduler` with a real scheduler, mainly for bad input and interrupted commands.

use std::{
    fs,
    os::unix::process::CommandExt,
    path::PathBuf,
    process::{Child, Command, Stdio},
    thread::sleep,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use tempfile::TempDir;
use trilby_proto::backup::v1::Job;
use trilby_runtime::now;
use trilby_scheduler_backup::{
    admin,
    format::{Decoder, Encoder},
};

const TRILBY: &str = env!("CARGO_BIN_EXE_trilby");
const DEADLINE: Duration = Duration::from_mins(1);

/// A scheduler with an in-process store, and the directory in which the commands run.
struct Scheduler {
    folder: TempDir,
    process: Option<Child>,
}

impl Scheduler {
    fn start(quota: &str) -> Self {
        let mut scheduler = Self {
            folder: tempfile::tempdir().unwrap(),
            process: None,
        };
        scheduler.restart(quota);
        scheduler
    }

    fn restart(&mut self, quota: &str) {
        self.kill();
        let process = Command::new(TRILBY)
            .arg0("scheduler")
            .args(["--port=0", "--healthz-port=0", "--metrics-port=0"])
            .args(["--listen-address=127.0.0.1", "--etcd-in-process"])
            .args(["--etcd-client-port=0", "--etcd-space-quota", quota])
            .arg("--admin-socket")
            .arg(admin::socket(self.folder.path()))
            .current_dir(&self.folder)
            .stdout(Stdio::null())
            .spawn();
        self.process = Some(process.unwrap());
        let deadline = Instant::now() + DEADLINE;
        while let Err(error) = self.run("abort-restore --dry-run")
            && error.contains("failed to connect")
        {
            assert!(Instant::now() < deadline, "{error}");
            sleep(Duration::from_millis(20));
        }
    }

    fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(TRILBY);
        command.args(["scheduler", "--data-dir=.", "--output=json"]);
        command.args(line.split(' ')).current_dir(&self.folder);
        command
    }

    /// Runs a subcommand, and returns its JSON output or its error message.
    fn run(&self, line: &str) -> Result<Value, String> {
        let output = self.command(line).output().unwrap();
        if !output.status.success() {
            return Err(String::from_utf8(output.stderr).unwrap());
        }
        Ok(serde_json::from_slice(&output.stdout).unwrap())
    }

    #[track_caller]
    fn fails(&self, line: &str, expected: &str) {
        let error = self.run(line).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }

    /// Writes a backup file, and returns its bytes.
    fn write(&self, name: &str, jobs: &[Job]) -> Vec<u8> {
        let (mut encoder, header) = Encoder::new(now());
        let bytes = [header, encoder.encode(jobs).unwrap(), encoder.finish()].concat();
        fs::write(self.path(name), &bytes).unwrap();
        bytes
    }

    /// Takes a backup, and returns the name and the progress of each job.
    fn stored(&self) -> Vec<(String, Vec<u8>)> {
        self.run("backup stored").unwrap();
        let bytes = fs::read(self.path("stored")).unwrap();
        fs::remove_file(self.path("stored")).unwrap();
        identities(&Decoder::new(&*bytes).unwrap().collect::<Vec<_>>())
    }
}

impl Drop for Scheduler {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Returns jobs whose record has only an unknown field of `kib` KiB, so that they never fire.
fn jobs(namespace: &str, count: u8, kib: u8) -> Vec<Job> {
    let header = [0x7a, 0x80, kib * 8];
    let job = |number| Job {
        name: format!("app||{namespace}||app||{number:03}"),
        record: [&header[..], &vec![0; usize::from(kib) * 1024]].concat(),
        progress: vec![0x10, number % 100 + 1],
    };
    (0..count).map(job).collect()
}

fn identities(jobs: &[Job]) -> Vec<(String, Vec<u8>)> {
    let identity = |job: &Job| (job.name.clone(), job.progress.clone());
    jobs.iter().map(identity).collect()
}

#[test]
fn restores_selected_namespaces_and_merges_only_on_request() {
    let scheduler = Scheduler::start("1Gi");
    let all = [jobs("bank", 2, 1), jobs("shop", 3, 1)].concat();
    scheduler.write("all", &all);
    let planned = scheduler.run("restore all --dry-run").unwrap();
    assert_eq!(planned["namespaces"], json!({"bank": 2, "shop": 3}));
    scheduler.fails("restore all --only-namespace=shpo", "include: bank, shop");
    assert_eq!(scheduler.stored(), []);

    scheduler.run("restore all --only-namespace=shop").unwrap();
    scheduler.fails("restore all", "namespace shop already has jobs");
    assert_eq!(scheduler.stored(), identities(&all[2..]));
    let merged = scheduler.run("restore all --merge").unwrap();
    assert_eq!([&merged["restored"], &merged["skipped"]], [2, 3]);
    assert_eq!(scheduler.stored(), identities(&all));
    scheduler.fails("backup all", "all already exists");
}

#[test]
fn the_user_chooses_whether_running_activities_are_restored() {
    let scheduler = Scheduler::start("1Gi");
    let mut all = jobs("shop", 2, 1);
    all[0].name =
        "actorreminder||shop||dapr.internal.shop.app.activity||1::0::0||run-activity".into();
    scheduler.write("all", &all);
    scheduler.fails("restore all", "has 1 job for workflow steps");

    scheduler.run("restore all --workflow-steps=skip").unwrap();
    assert_eq!(scheduler.stored(), identities(&all[1..]));
    scheduler
        .run("restore all --merge --workflow-steps=restore")
        .unwrap();
    assert_eq!(scheduler.stored(), identities(&all));
}

#[test]
fn a_damaged_file_changes_nothing() {
    let scheduler = Scheduler::start("1Gi");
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
    scheduler.fails("abort-restore", "no unfinished restore");
}

#[test]
fn a_restore_that_fills_the_store_can_be_aborted_or_resumed_after_a_crash() {
    let mut scheduler = Scheduler::start("2Mi");
    let earlier = jobs("bank", 1, 1);
    let large = jobs("shop", 250, 15);
    scheduler.write("earlier", &earlier);
    scheduler.write("large", &large);
    scheduler.run("restore earlier").unwrap();

    scheduler.fails("restore large", "database space exceeded");
    scheduler.fails("restore earlier --merge", "is unfinished");
    let found = scheduler.run("abort-restore --dry-run").unwrap();
    assert_ne!(found["deleted"], 0);
    scheduler.fails("backup partial", "a backup would be incomplete");
    let aborted = scheduler.run("abort-restore").unwrap();
    assert!(aborted["deleted"].as_u64() >= found["deleted"].as_u64());
    assert_eq!(scheduler.stored(), identities(&earlier));

    scheduler.restart("3Mi");
    scheduler.fails("restore large", "run the same command again");
    scheduler.restart("1Gi");
    let resumed = scheduler.run("restore large").unwrap();
    assert_eq!(
        (&resumed["resumed"], &resumed["restored"]),
        (&json!(true), &json!(250))
    );
    assert_eq!(scheduler.stored(), identities(&[earlier, large].concat()));
}

#[test]
fn a_killed_restore_resumes_and_skips_nothing() {
    let scheduler = Scheduler::start("1Gi");
    let namespaces = (10..50).map(|number| jobs(&format!("shop-{number}"), 250, 1));
    let all: Vec<_> = namespaces.flatten().collect();
    scheduler.write("all", &all);
    let mut restore = scheduler.command("restore all").spawn().unwrap();
    let has_stored_jobs = || {
        let found = scheduler.run("abort-restore --dry-run");
        found.is_ok_and(|found| found["deleted"] != 0)
    };
    while restore.try_wait().unwrap().is_none() && !has_stored_jobs() {}
    restore.kill().unwrap();
    restore.wait().unwrap();

    // On a stalled host, the restore can finish before the kill.
    if scheduler.run("abort-restore --dry-run").is_ok() {
        assert_eq!(scheduler.run("restore all").unwrap()["restored"], all.len());
    }
    assert_eq!(scheduler.stored(), identities(&all));
}
