//! A scheduler process, and backups for it.

use std::{
    fs,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use jiff::{SignedDuration, Timestamp};
use prost::Message;
use prost_types::Any;
use serde_json::Value;
use tempfile::TempDir;
use trilby_proto::backup::v1::Job;
use trilby_runtime::now;
use trilby_scheduler_backup::{
    admin,
    format::{Decoder, Encoder, Header},
};
use trilby_scheduler_core::{
    JobMetadata, Spec,
    job::Ticks,
    record::{self, Counter, JobTargetMetadata, Target, TargetJob},
    restore::plan::progress,
};
use trilby_test_process::{CommandLine, Process, free_ports, output, program, until};
use trilby_test_tools::{Group, Progress, Tools};

pub(super) const DEADLINE: Duration = Duration::from_mins(2);
pub(super) const HOUR: SignedDuration = SignedDuration::from_hours(1);
pub(super) const IN_PROCESS: &str = "--etcd-in-process";
pub(super) const PAUSED: [&str; 2] = [IN_PROCESS, "--paused"];

/// A scheduler, and the directory in which the commands run.
pub(super) struct Scheduler {
    process: Option<Process>,
    folder: TempDir,
    /// The gRPC port, and the ports of etcd.
    pub(super) ports: [u16; 3],
}

impl Scheduler {
    pub(super) fn start(flags: &[&str]) -> Self {
        let mut scheduler = Self {
            process: None,
            folder: tempfile::tempdir().unwrap(),
            ports: free_ports().unwrap(),
        };
        scheduler.restart(flags);
        scheduler
    }

    pub(super) fn restart(&mut self, flags: &[&str]) {
        self.process = None;
        let [port, client, peer] = self.ports;
        let uses_etcd = !flags.contains(&IN_PROCESS);
        let mut command = Command::new(if uses_etcd {
            self.install_with_etcd()
        } else {
            program("trilby")
        });
        let mut line = CommandLine::default()
            .listen("127.0.0.1", port)
            .monitoring_ports(0, 0)
            .advertise_local(port)
            .etcd_data(Path::new("data"))
            .etcd_client_port(client)
            .admin_socket(&self.socket())
            .with(flags);
        if uses_etcd {
            line = line.etcd_peers([(
                "dapr-scheduler-server-0",
                format!("http://127.0.0.1:{peer}"),
            )]);
        }
        command.arg0("scheduler").args(line);
        command.current_dir(&self.folder).stdout(Stdio::null());
        self.process = Some(Process::spawn(&mut command).unwrap());
        until("the scheduler listens", DEADLINE, || {
            let error = self.run("abort-restore --dry-run").err();
            let is_down = error.is_some_and(|error| error.contains("failed to connect"));
            Ok((!is_down).then_some(()))
        })
        .unwrap();
    }

    /// Returns a copy of the binary that finds etcd in its own directory.
    fn install_with_etcd(&self) -> PathBuf {
        let etcd = tool(Group::Etcd, "scheduler/etcd");
        let mut copy = Command::new("cp");
        output(
            copy.arg(program("trilby"))
                .arg(etcd)
                .arg(self.folder.path()),
        )
        .unwrap();
        self.path("trilby")
    }

    /// Restarts the scheduler with an empty store.
    pub(super) fn lose_jobs(&mut self, flags: &[&str]) {
        self.process = None;
        fs::remove_dir_all(self.path("data")).unwrap();
        self.restart(flags);
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(super) fn socket(&self) -> PathBuf {
        admin::socket(self.folder.path())
    }

    pub(super) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(program("trilby"));
        command.args(["scheduler", "--data-dir=.", "--output=json"]);
        command.args(line.split(' ')).current_dir(&self.folder);
        command
    }

    /// Runs a subcommand, and returns its JSON output, or its plan and its error message.
    pub(super) fn run(&self, line: &str) -> Result<Value, String> {
        let output = self.command(line).output().unwrap();
        if !output.status.success() {
            return Err(String::from_utf8(output.stderr).unwrap());
        }
        Ok(serde_json::from_slice(&output.stdout).unwrap())
    }

    /// Checks that a subcommand fails, and returns its plan and its error message.
    #[track_caller]
    pub(super) fn fails(&self, line: &str, expected: &str) -> String {
        let error = self.run(line).unwrap_err();
        assert!(error.contains(expected), "{error}");
        error
    }

    /// Works like [`Self::fails`], and checks that a dry run fails too.
    #[track_caller]
    pub(super) fn refuses(&self, line: &str, expected: &str) -> String {
        self.fails(&format!("{line} --dry-run"), expected);
        self.fails(line, expected)
    }

    /// Writes a backup that this scheduler could have taken 24 hours ago, and returns its bytes.
    pub(super) fn write(&self, name: &str, jobs: &[Job]) -> Vec<u8> {
        let header = Header {
            time: now() - HOUR * 24,
            ..self.back_up().0
        };
        self.write_with(name, &header, jobs)
    }

    pub(super) fn write_with(&self, name: &str, header: &Header, jobs: &[Job]) -> Vec<u8> {
        let (mut encoder, header) = Encoder::new(header);
        let bytes = [header, encoder.encode(jobs).unwrap(), encoder.finish()].concat();
        fs::write(self.path(name), &bytes).unwrap();
        bytes
    }

    /// Takes a backup, and returns its content.
    pub(super) fn back_up(&self) -> (Header, Vec<Job>) {
        self.run("backup stored").unwrap();
        let bytes = fs::read(self.path("stored")).unwrap();
        fs::remove_file(self.path("stored")).unwrap();
        let decoder = Decoder::new(&*bytes).unwrap();
        (decoder.header().clone(), decoder.collect())
    }

    /// Returns the [`identities`] of the stored jobs.
    pub(super) fn stored(&self) -> Vec<(String, Counter)> {
        identities(&self.back_up().1)
    }
}

pub(super) fn tool(group: Group, name: &str) -> PathBuf {
    let workspace = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..");
    let tools = Tools::ensure(&workspace.canonicalize().unwrap(), &[group], Progress);
    tools.unwrap().path(name)
}

/// Returns an hourly job of the app `app`. `version` distinguishes jobs with the same name.
pub(super) fn hourly(
    namespace: &str,
    name: &str,
    first: Timestamp,
    version: u64,
    kib: usize,
) -> Job {
    let metadata = JobMetadata {
        app_id: "app".into(),
        namespace: namespace.into(),
        target: Some(JobTargetMetadata {
            target: Some(Target::Job(TargetJob {})),
        }),
        concurrency_key: None,
    };
    let spec = Spec {
        schedule: Some("@every 1h".into()),
        due_time: Some("0s".into()),
        metadata: Any::from_msg(&metadata).ok(),
        payload: Some(Any {
            type_url: String::new(),
            value: vec![1; kib * 1024],
        }),
        ..Spec::default()
    };
    let record = record::Job::new(spec, first, version).unwrap();
    Job {
        name: format!("app||{namespace}||app||{name}"),
        record: record.encode_to_vec(),
        progress: Vec::new(),
    }
}

/// Returns jobs that have progress and are not due.
pub(super) fn jobs(namespace: &str, count: u32, kib: usize) -> Vec<Job> {
    let job = |number: u32| {
        let counter = Counter {
            job_partition_id: 1,
            count: number + 1,
            ..Counter::default()
        };
        Job {
            progress: counter.encode_to_vec(),
            ..hourly(namespace, &format!("{number:04}"), now() + HOUR, 1, kib)
        }
    };
    (0..count).map(job).collect()
}

/// Returns the name, the version and the progress of each job.
pub(super) fn identities(jobs: &[Job]) -> Vec<(String, Counter)> {
    let identity = |job: &Job| (job.name.clone(), progress(&job.record, &job.progress));
    jobs.iter().map(identity).collect()
}

/// Returns the time of a job's next delivery.
pub(super) fn next_tick(job: &Job) -> Timestamp {
    let ticks = Ticks::new(&record::Job::decode(&*job.record).unwrap()).unwrap();
    ticks.next(&progress(&job.record, &job.progress)).unwrap()
}
