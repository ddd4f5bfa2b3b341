//! Runs a workspace binary as a child process.

use std::{
    io::{Read, Write},
    net::TcpStream,
    path::Path,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

/// Timeout for a service to start or exit. It is generous so that tests pass on a slow, busy host.
const DEADLINE: Duration = Duration::from_secs(30);

/// Returns a command that runs a workspace binary built with the same Cargo profile as this test.
/// The command's environment is cleared, as it is in Dapr's integration test harness.
pub(crate) fn program(name: &str) -> Command {
    let test = std::env::current_exe().unwrap();
    // Cargo puts test executables in `deps`, a subfolder of the one with the binaries.
    let folder = test.parent().and_then(Path::parent).unwrap();
    let mut command = Command::new(folder.join(name));
    command.env_clear().stdin(Stdio::null());
    command
}

pub(crate) struct Service {
    child: Child,
    port: u16,
    healthz: u16,
    metrics: u16,
}

impl Service {
    pub(crate) fn start(
        name: &str,
        flags: &[String],
        port: u16,
        healthz: u16,
        metrics: u16,
    ) -> Self {
        let mut command = program(name);
        Self::spawn(
            command.args(flags).stdout(Stdio::null()),
            [port, healthz, metrics],
        )
    }

    /// Runs a command that was prepared with [`program`], and that listens on these ports.
    pub(crate) fn spawn(command: &mut Command, [port, healthz, metrics]: [u16; 3]) -> Self {
        let child = command.spawn();
        let child = child.unwrap_or_else(|error| panic!("failed to start {command:?}: {error}"));
        Self {
            child,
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
        let expected = format!("HTTP/1.1 {status} ");
        let started = Instant::now();
        let mut last = String::new();
        while started.elapsed() < DEADLINE {
            last = get(self.healthz, "/healthz").unwrap_or_else(|error| error.to_string());
            if last.starts_with(&expected) {
                return;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        panic!("timed out waiting for status {status} from /healthz; last response: {last}");
    }

    pub(crate) fn metrics(&self) -> String {
        get(self.metrics, "/metrics").unwrap()
    }

    pub(crate) fn signal(&self, name: &str) {
        let pid = self.child.id().to_string();
        let sent = Command::new("kill").args(["-s", name, &pid]).status();
        assert!(sent.unwrap().success());
    }

    /// Sends SIGINT and returns the exit code.
    pub(crate) fn interrupt(&mut self) -> Option<i32> {
        self.signal("INT");
        let started = Instant::now();
        while started.elapsed() < DEADLINE {
            if let Some(status) = self.child.try_wait().unwrap() {
                return status.code();
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        panic!("timed out waiting for the process to exit");
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        // Errors are ignored because the test may have stopped the process already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn get(port: u16, path: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    write!(
        stream,
        "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
    )?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response)
}
