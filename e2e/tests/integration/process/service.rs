//! Runs a workspace binary as a child process.

use std::{
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::Result;
use trilby_test_http::{Http, Response, local_url};
use trilby_test_process::{CommandLine, Process, Signal, Wait};

/// Timeout for a service to start or exit. It is generous so that tests pass on a slow, busy host.
const DEADLINE: Duration = Duration::from_secs(30);

/// Returns a command that runs a workspace binary. The command's environment is cleared, as it is
/// in Dapr's integration test harness.
pub(crate) fn program(name: &str) -> Command {
    let mut command = Command::new(trilby_test_process::program(name));
    command.env_clear().stdin(Stdio::null());
    command
}

pub(crate) struct Service {
    process: Process,
    port: u16,
    healthz: u16,
    metrics: u16,
}

impl Service {
    /// Starts a service whose flags have one dash, as in Dapr's integration test harness.
    pub(crate) fn start(
        name: &str,
        flags: CommandLine,
        ports @ [_, healthz, metrics]: [u16; 3],
    ) -> Self {
        let flags = flags.monitoring_ports(healthz, metrics).into_iter();
        let mut command = program(name);
        command.args(flags.map(|flag| flag.replacen("--", "-", 1)));
        Self::spawn(command.stdout(Stdio::null()), ports)
    }

    /// Runs a command that was prepared with [`program`], and that listens on these ports.
    pub(crate) fn spawn(command: &mut Command, [port, healthz, metrics]: [u16; 3]) -> Self {
        Self {
            process: Process::spawn(command).unwrap(),
            port,
            healthz,
            metrics,
        }
    }

    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    pub(crate) fn healthy(&self) {
        self.wait_for_health_status(200);
    }

    /// Waits until `/healthz` returns this HTTP status.
    pub(crate) fn wait_for_health_status(&self, status: u16) {
        let mut last = None;
        let has_status = || {
            let response = last.insert(get(self.healthz, "/healthz"));
            Ok(matches!(response, Ok(response) if response.status == status).then_some(()))
        };
        let condition = format!("/healthz returns {status}");
        let wait = Wait::new(&condition, DEADLINE).every(Duration::from_millis(20));
        let waited = wait.until(has_status);
        waited.unwrap_or_else(|error| panic!("{error}; last response: {last:?}"));
    }

    pub(crate) fn metrics(&self) -> String {
        get(self.metrics, "/metrics").unwrap().body
    }

    pub(crate) fn signal(&self, signal: Signal) {
        self.process.signal(signal).unwrap();
    }

    /// Sends SIGINT and returns the exit code.
    pub(crate) fn interrupt(&mut self) -> Option<i32> {
        self.signal(Signal::INT);
        self.process.wait(DEADLINE).unwrap().code()
    }
}

fn get(port: u16, path: &str) -> Result<Response> {
    Http::with_timeout(DEADLINE).send_blocking("GET", &local_url(port, path), "")
}
