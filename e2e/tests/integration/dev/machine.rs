//! An isolated host for one test, with its own PID namespace, network namespace and empty home
//! folder.

use std::{
    env,
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::{Context, Result};
use serde_json::Value;
use tempfile::TempDir;
use trilby_e2e::Tutorial;
use trilby_e2e::console::Console;
use trilby_packaging::{base::Base, bundle};
use trilby_test_http::Http;
use trilby_test_process::{Process, Signal, output, program, until};
use trilby_test_tools::Group;

use crate::tools::{tool, tools};

/// Timeout for any operation. It is generous so that tests pass on a slow, busy host.
pub(crate) const DEADLINE: Duration = Duration::from_mins(2);
/// Timeout for one request. Without the timeout, a request could hang while the
/// server is down.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Folder of the `podman` stub, which implements only what `dapr init` needs.
const ENGINE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/integration/dev");
/// Environment variable that is set when the test runs inside its isolated host.
const INSIDE: &str = "TRILBY_INSIDE";

pub(crate) struct Host {
    home: TempDir,
    dapr: PathBuf,
}

/// A background process and its log file.
pub(crate) struct Running(Process);

/// Reruns the calling test in new PID and network namespaces, so that all child processes exit when
/// the test ends.
///
/// In the rerun, this function runs `dapr init` with `flags` and returns the isolated host. In the
/// original process, this function waits until the rerun has passed, and returns `None`.
pub(crate) fn run_isolated(flags: &[&str]) -> Option<Host> {
    let host = run_isolated_without_init()?;
    host.dapr(&[&["init", "--from-dir", "bundle"], flags].concat());
    Some(host)
}

/// Works like [`run_isolated`], but does not run `dapr init`.
pub(crate) fn run_isolated_without_init() -> Option<Host> {
    if is_isolated() {
        output(Command::new("ip").args(["link", "set", "lo", "up"])).unwrap();
        return Some(Host::with_bundle());
    }
    // The test harness names each thread after its test.
    let thread = std::thread::current();
    let test = thread.name().unwrap();
    let mut unshare = Command::new("unshare");
    unshare.args(["--net", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    unshare.arg(env::current_exe().unwrap());
    unshare.args(["--exact", test, "--include-ignored", "--nocapture"]);
    // Packing the bundle takes three times as long at the default compression level.
    unshare.env("GZIP", "--fast");
    let status = unshare.env(INSIDE, "").status().unwrap();
    assert!(status.success(), "{test} failed on its isolated host");
    None
}

/// Returns true in the rerun of [`run_isolated`], which has no network access.
pub(crate) fn is_isolated() -> bool {
    env::var_os(INSIDE).is_some()
}

/// Copies the offline installation bundle to `folder`. Packing the bundle takes ten seconds, so the
/// tests of one nextest run share it.
fn copy_bundle(folder: &Path) {
    let shared = Path::new(env!("CARGO_TARGET_TMPDIR")).join("bundle");
    let lock = File::create(shared.with_extension("lock")).unwrap();
    lock.lock().unwrap();
    let stamp = shared.with_extension("run");
    let run = env::var("NEXTEST_RUN_ID").ok();
    if run.is_none() || run != fs::read_to_string(&stamp).ok() {
        let trilby = program("trilby");
        let tools = tools(&[Group::Daprd, Group::Etcd]);
        let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let base = Base::build(&workspace, trilby_packaging::architecture()).unwrap();
        bundle::write(&shared, &base, &tools.binaries(trilby.parent().unwrap())).unwrap();
        fs::write(stamp, run.unwrap_or_default()).unwrap();
    }
    output(
        Command::new("cp")
            .arg("--recursive")
            .arg(shared)
            .arg(folder),
    )
    .unwrap();
}

// === impl Host ===

impl Host {
    /// Creates a host that has an offline installation bundle. `dapr init` needs the bundle,
    /// because the host has no network access.
    fn with_bundle() -> Self {
        let host = Self {
            home: tempfile::tempdir().unwrap(),
            dapr: tool(Group::Cli, "dapr"),
        };
        copy_bundle(&host.bundle());
        host
    }

    /// Runs a tutorial's commands with the Dapr CLI on `PATH`. The working directory is the folder
    /// of the offline installation bundle.
    pub(crate) fn follow(&self, tutorial: &Tutorial) -> Result<()> {
        let tools = self.dapr.parent().unwrap();
        let path = env::var("PATH").unwrap();
        tutorial.run(|bash| {
            bash.current_dir(self.bundle()).env("HOME", self.home());
            bash.env("PATH", format!("{}:{path}", tools.display()));
        })
    }

    /// Runs a `dapr` command to completion and returns its output.
    pub(crate) fn dapr(&self, args: &[&str]) -> String {
        output(self.command(&self.dapr).args(args)).unwrap()
    }

    /// Runs a subcommand of `trilby server` with the configuration file of [`Self::server`].
    pub(crate) fn manage_server(&self, args: &[&str]) -> String {
        let mut trilby = self.command(&self.bundle().join("trilby"));
        trilby.arg("server").args(args);
        output(trilby.args(["--config", "config.yaml"])).unwrap()
    }

    /// Runs a subcommand of `trilby scheduler` for the server with this data directory.
    pub(crate) fn manage_jobs(&self, data_dir: &str, args: &[&str]) -> Result<String> {
        let mut trilby = self.command(&self.bundle().join("trilby"));
        trilby.arg("scheduler").args(args);
        output(trilby.args(["--data-dir", data_dir]))
    }

    /// Starts `trilby dev` and waits until it reports that it is ready.
    pub(crate) fn dev(&self, flags: &[&str]) -> Running {
        let trilby = self.bundle().join("trilby");
        let dev = self.start("dev", self.command(&trilby).arg("dev").args(flags));
        dev.wait_for_output("ready in");
        dev
    }

    /// Starts `trilby console` for the sidecars of this host.
    pub(crate) fn console(&self) -> Console {
        let mut trilby = self.command(&self.bundle().join("trilby"));
        Console::start(trilby.args(["console", "--dev"])).unwrap()
    }

    /// Runs a second `trilby dev`, which is expected to exit immediately. Returns whether the
    /// command succeeded, together with its output.
    pub(crate) fn another_dev(&self, flags: &[&str]) -> (bool, String) {
        let trilby = self.bundle().join("trilby");
        let result = self
            .command(&trilby)
            .arg("dev")
            .args(flags)
            .output()
            .unwrap();
        let printed = [result.stdout, result.stderr].concat();
        let printed = String::from_utf8(printed).unwrap();
        (result.status.success(), printed)
    }

    /// Starts `trilby server`, and waits until it is ready.
    pub(crate) fn server(&self) -> Running {
        self.server_with("")
    }

    /// Starts `trilby server` with these additional settings.
    pub(crate) fn start_server(&self, settings: &str) -> Running {
        let config = format!("data-dir: data\n{settings}");
        fs::write(self.home.path().join("config.yaml"), config).unwrap();
        let mut trilby = self.command(&self.bundle().join("trilby"));
        self.start("server", trilby.args(["server", "--config", "config.yaml"]))
    }

    /// Returns the output of `trilby server status`, even if the server is not ready.
    pub(crate) fn server_status(&self) -> String {
        let mut trilby = self.command(&self.bundle().join("trilby"));
        let status = trilby.args(["server", "status"]).output().unwrap();
        String::from_utf8(status.stdout).unwrap()
    }

    /// Like [`Self::start_server`], but waits until the server is ready.
    pub(crate) fn server_with(&self, settings: &str) -> Running {
        let server = self.start_server(settings);
        let ready = until("trilby server is ready", DEADLINE, || {
            Ok(call("GET", 58080, "/healthz", &Value::Null).ok())
        });
        ready.unwrap_or_else(|error| panic!("{error}: {}", server.log()));
        server
    }

    /// Runs the shell commands in `setup`, starts the test app with `dapr run`, and waits until the
    /// output contains `expected`.
    pub(crate) fn app(&self, setup: &str, expected: &str) -> Running {
        let line = format!(
            "{setup}\nexec '{}' run --app-id travel --app-port 3000 --dapr-http-port 3500 \
             -- bundle/testapp --host-workflows=true",
            self.dapr.display()
        );
        let shell = PathBuf::from("sh");
        let app = self.start("travel", self.command(&shell).args(["-c", &line]));
        app.wait_for_output(expected);
        app
    }

    /// Enables mTLS in the Dapr configuration that `dapr run` passes to daprd.
    pub(crate) fn enable_mtls(&self) {
        let file = self.home.path().join(".dapr/config.yaml");
        let text = fs::read_to_string(&file).unwrap();
        let mtls = "spec:\n  mtls:\n    enabled: true";
        let text = text.replace("spec: {}", "spec:").replace("spec:", mtls);
        fs::write(&file, text).unwrap();
    }

    pub(crate) fn home(&self) -> &Path {
        self.home.path()
    }

    fn bundle(&self) -> PathBuf {
        self.home.path().join("bundle")
    }

    fn command(&self, program: &PathBuf) -> Command {
        let mut command = Command::new(program);
        command
            .current_dir(&self.home)
            .env("HOME", self.home.path())
            .env("PATH", format!("{ENGINE}:{}", env::var("PATH").unwrap()));
        // The host has only a loopback interface, so daprd has no other address to advertise.
        command.env("DAPR_HOST_IP", "127.0.0.1");
        command
    }

    fn start(&self, name: &str, command: &mut Command) -> Running {
        let log = self.home.path().join(name).with_extension("log");
        // The output of an earlier process must not satisfy a wait.
        fs::write(&log, "").unwrap();
        Running(Process::start(command, &log).unwrap())
    }
}

// === impl Running ===

impl Running {
    /// Waits until the process has written `text`, and returns its output so far.
    pub(crate) fn wait_for_output(&self, text: &str) -> String {
        self.wait_for_any_output(&[text])
    }

    /// Waits until the process has written one of these texts, and returns its output so far.
    pub(crate) fn wait_for_any_output(&self, texts: &[&str]) -> String {
        let result = until(&texts.join(" or "), DEADLINE, || {
            let log = self.log();
            Ok(texts.iter().any(|text| log.contains(text)).then_some(log))
        });
        result.unwrap_or_else(|error| panic!("{error}: {}", self.log()))
    }

    fn log(&self) -> String {
        self.0.log()
    }

    /// Kills the process with SIGKILL, as the OOM killer would.
    pub(crate) fn kill(mut self) {
        self.0.kill().unwrap();
    }

    /// Stops the process gracefully with SIGTERM.
    pub(crate) fn stop(mut self) {
        self.0.signal(Signal::TERM).unwrap();
        self.0.wait(DEADLINE).unwrap();
    }
}

/// Sends an HTTP request to a port on localhost. Returns the response body, or an error if the
/// status is not 2xx.
pub(crate) fn call(method: &str, port: u16, path: &str, body: &Value) -> Result<String> {
    call_at("localhost", method, port, path, body)
}

/// Sends an HTTP request to a port on `host`. Returns the response body, or an error if the status
/// is not 2xx.
pub(crate) fn call_at(
    host: &str,
    method: &str,
    port: u16,
    path: &str,
    body: &Value,
) -> Result<String> {
    let url = format!("http://{host}:{port}{path}");
    let http = Http::with_timeout(RESPONSE_TIMEOUT);
    let response = http.send_blocking(method, &url, &body.to_string())?;
    response.success().with_context(|| path.to_owned())
}
