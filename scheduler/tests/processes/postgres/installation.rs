//! A PostgreSQL server, and the schedulers that use it.

use std::{
    collections::BTreeSet,
    fs,
    io::{BufRead, BufReader, Write},
    ops::Deref,
    path::{Path, PathBuf},
    process::Stdio,
};

use tempfile::{NamedTempFile, TempDir};
use tonic::{Code, Status};
use trilby_proto::scheduler::v1::{ListJobsRequest, ScheduleJobRequest};
use trilby_test_postgres::{DATABASE, Options, PASSWORD, Postgres, ROLE};
use trilby_test_process::{CommandLine, Process, free_ports, until};

use crate::{
    deployment::eventually,
    replica::{DEADLINE, Replica},
    sidecar::metadata,
};

/// A database, and the files that tell the schedulers how to connect to it.
pub(super) struct Installation {
    pub(super) postgres: Postgres,
    folder: TempDir,
}

/// A replica that logs at the debug level. Dropping it checks that it has not logged the password.
pub(super) struct Scheduler {
    pub(super) replica: Replica,
    pub(super) admin_port: u16,
    pub(super) job_list_port: u16,
    log: NamedTempFile,
}

pub(super) fn start_server(settings: &[&str]) -> Postgres {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let options = Options {
        settings: settings.iter().map(ToString::to_string).collect(),
        ..Options::default()
    };
    Postgres::start_with(&workspace, options).unwrap()
}

// === impl Installation ===

impl Installation {
    pub(super) fn new() -> Self {
        Self::on(start_server(&[]))
    }

    pub(super) fn on(postgres: Postgres) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let installation = Self { postgres, folder };
        installation.reset_files();
        installation
    }

    /// Writes the correct URL and CA.
    pub(super) fn reset_files(&self) {
        self.set_url(&self.postgres.url());
        self.set_ca(&fs::read_to_string(self.postgres.ca_file()).unwrap());
    }

    pub(super) fn set_url(&self, url: &str) {
        self.replace(&self.url_file(), url);
    }

    pub(super) fn set_ca(&self, pem: &str) {
        self.replace(&self.ca_file(), pem);
    }

    pub(super) fn url_file(&self) -> PathBuf {
        self.folder.path().join("url")
    }

    pub(super) fn flags(&self) -> CommandLine {
        CommandLine::default().postgres(&self.url_file(), &self.ca_file())
    }

    pub(super) fn sql(&self, statements: &str) -> String {
        self.postgres.sql(statements).unwrap()
    }

    /// Executes statements in a transaction that stays open. Dropping the process rolls it back.
    pub(super) fn begin(&self, statements: &str) -> Process {
        let mut psql = self.postgres.client("psql");
        psql.args(["--quiet", "--set=ON_ERROR_STOP=1", DATABASE, ROLE]);
        let mut psql = Process::spawn(psql.stdin(Stdio::piped()).stdout(Stdio::piped())).unwrap();
        let script = format!("\\o /dev/null\nBEGIN; {statements};\n\\echo done");
        writeln!(psql.stdin().unwrap(), "{script}").unwrap();
        let mut lines = BufReader::new(psql.take_stdout().unwrap()).lines();
        assert_eq!(lines.next().unwrap().unwrap(), "done");
        psql
    }

    /// Returns the number of terms so far.
    pub(super) fn epoch(&self) -> u64 {
        self.sql("SELECT epoch FROM trilby.lease").parse().unwrap()
    }

    /// Closes the schedulers' connections, and waits until they are closed.
    pub(super) fn disconnect(&self) {
        let backends = self.sql(&format!(
            "SELECT array_agg(pid) FROM pg_stat_activity WHERE usename = '{ROLE}'"
        ));
        // In PostgreSQL 13, `pg_terminate_backend` cannot wait for the exit.
        let terminate = format!(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity
            WHERE pid = ANY (nullif('{backends}', '')::int[])"
        );
        let have_exited = || Ok(self.sql(&terminate).is_empty().then_some(()));
        until("the connections are closed", DEADLINE, have_exited).unwrap();
    }

    /// Starts a replica without waiting for it.
    pub(super) fn launch(&self) -> Scheduler {
        self.launch_with(&[])
    }

    /// Like [`Self::launch`], with additional flags.
    pub(super) fn launch_with(&self, extra_flags: &[&str]) -> Scheduler {
        let log = NamedTempFile::new().unwrap();
        let [admin_port, job_list_port] = free_ports().unwrap();
        let flags = self
            .flags()
            .flag("log-level", "debug")
            .flag("log-file", log.path().display())
            .flag("admin-port", admin_port)
            .flag("job-list-port", job_list_port)
            .with(extra_flags);
        Scheduler {
            replica: Replica::with(flags, &[]),
            admin_port,
            job_list_port,
            log,
        }
    }

    /// Starts a replica and waits until it is ready. The first replica becomes the leader.
    pub(super) async fn start(&self) -> Scheduler {
        let scheduler = self.launch();
        scheduler.wait_for_health(200).await;
        scheduler
    }

    fn ca_file(&self) -> PathBuf {
        self.folder.path().join("ca.crt")
    }

    /// Replaces a file atomically, as the kubelet does.
    fn replace(&self, file: &Path, text: &str) {
        let temporary = self.folder.path().join("next");
        fs::write(&temporary, text).unwrap();
        fs::rename(temporary, file).unwrap();
    }
}

// === impl Scheduler ===

impl Scheduler {
    pub(super) async fn schedule(&self, request: ScheduleJobRequest) -> Result<(), Status> {
        self.client().await.schedule_job(request).await.map(drop)
    }

    /// Repeats a request until this replica has a connection and the lease.
    pub(super) async fn schedule_eventually(&self, mut request: ScheduleJobRequest) {
        request.overwrite = true;
        eventually("the job is accepted", async || {
            let result = self.schedule(request.clone()).await;
            let is_retryable =
                |status: &Status| [Code::Unavailable, Code::Cancelled].contains(&status.code());
            result
                .inspect_err(|status| assert!(is_retryable(status), "{status}"))
                .ok()
        })
        .await;
    }

    /// Returns the names of the jobs of the app `app`.
    pub(super) async fn names(&self) -> BTreeSet<String> {
        let request = ListJobsRequest {
            metadata: Some(metadata("app")),
        };
        let mut client = self.client().await.max_decoding_message_size(usize::MAX);
        let listed = client.list_jobs(request).await.unwrap().into_inner();
        listed.jobs.into_iter().map(|job| job.name).collect()
    }

    /// Waits until this replica sends sidecars to `leader` and to no other replica.
    pub(super) async fn wait_for_leader(&self, leader: &Replica) {
        let address = leader.address();
        self.wait_for_host_list(|hosts| matches!(hosts, [host] if host.address == address))
            .await;
    }

    /// Waits for a line that contains `text` and that operators see by default. Returns that line.
    /// The debug line of a failed call can have the same text, and can come first.
    pub(super) async fn wait_for_log(&self, text: &str) -> String {
        let find = async || {
            let log = self.log();
            log.lines()
                .find(|line| line.contains(text) && !line.contains("level=debug"))
                .map(str::to_owned)
        };
        eventually(&format!("the log contains: {text}"), find).await
    }

    pub(super) fn log(&self) -> String {
        fs::read_to_string(self.log.path()).unwrap()
    }
}

impl Deref for Scheduler {
    type Target = Replica;

    fn deref(&self) -> &Replica {
        &self.replica
    }
}

impl Drop for Scheduler {
    fn drop(&mut self) {
        let log = self.log();
        if std::thread::panicking() {
            eprintln!("log of {}:\n{log}", self.address());
        } else {
            assert!(!log.contains(PASSWORD), "the password was logged:\n{log}");
        }
    }
}
