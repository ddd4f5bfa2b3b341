//! Runs `trilby key` and `trilby connect` against a cluster, and the demo step that uses them.

use std::{
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use serde_json::json;
use tempfile::NamedTempFile;
use trilby_test_process::{Process, Signal, free_ports, output, until};

use crate::{Apps, Kube, steps::post};

const TIMEOUT: Duration = Duration::from_mins(2);

/// The `trilby` CLI, for one namespace of the local cluster.
#[derive(Clone, Copy, Debug)]
pub struct Cli<'a> {
    /// Directory that contains the `trilby` and `testapp` binaries.
    pub programs: &'a Path,
    /// The cluster and the namespace.
    pub kube: &'a Kube,
}

/// A process whose output goes to a file. It is terminated when this value is dropped.
#[derive(Debug)]
pub struct Background {
    process: Process,
    _log: NamedTempFile,
}

// === impl Cli ===

impl Cli<'_> {
    /// Returns a `trilby` command. `line` has the subcommand and its arguments, separated by spaces.
    pub fn command(&self, line: &str) -> Command {
        let mut command = Command::new(self.programs.join("trilby"));
        command.envs(self.kube.kubeconfig().map(|path| ("KUBECONFIG", path)));
        command
            .args(line.split(' '))
            .args(["--namespace", self.kube.namespace()]);
        command
    }

    /// Creates a key with the arguments in `line`, and returns its variables as `NAME=value` lines.
    ///
    /// # Errors
    /// Fails if the key does not become ready.
    pub fn create_key(&self, name: &str, line: &str) -> Result<String> {
        output(&mut self.command(&format!("key create {name} {line}")))?;
        output(&mut self.command(&format!("key env {name}")))
    }

    /// Runs the test app with `trilby connect` and the kubeconfig. The app's `/hello` returns
    /// `laptop`. `line` has the arguments of `connect`, and `app_args` has those of the test app.
    ///
    /// # Errors
    /// Fails if the client does not connect.
    pub fn connect(&self, line: &str, app_args: &[&str]) -> Result<Background> {
        let [port] = free_ports()?;
        let mut connect = self.command(&format!("connect {line} --name laptop --app-port {port}"));
        connect.arg("--").arg(self.programs.join("testapp"));
        let client = Background::start(connect.arg("--hostname=laptop").args(app_args))?;
        client.wait_for("connected to pod").map(|_| client)
    }
}

// === impl Background ===

impl Background {
    /// Starts `command`.
    ///
    /// # Errors
    /// Fails if the program cannot be started.
    pub fn start(command: &mut Command) -> Result<Self> {
        let log = NamedTempFile::new()?;
        let process = Process::start(command, log.path())?;
        Ok(Self { process, _log: log })
    }

    /// Returns the process's output so far.
    pub fn output(&self) -> String {
        self.process.log()
    }

    /// Waits until the process prints a line that contains `text`, and returns that line.
    ///
    /// # Errors
    /// Fails after two minutes. The error has the process's output.
    pub fn wait_for(&self, text: &str) -> Result<String> {
        let find = || {
            Ok(self
                .output()
                .lines()
                .find(|line| line.contains(text))
                .map(str::to_owned))
        };
        until(&format!("the output has {text:?}"), TIMEOUT, find).with_context(|| self.output())
    }

    /// Waits until the process exits, and returns its exit code.
    ///
    /// # Errors
    /// Fails after two minutes. The error has the process's output.
    pub fn exit_code(&mut self) -> Result<Option<i32>> {
        let exited = self.process.wait(TIMEOUT);
        Ok(exited.with_context(|| self.output())?.code())
    }

    /// Kills the process without giving it a chance to clean up.
    pub fn kill(mut self) {
        // An error means that the process has already exited.
        let _ = self.process.kill();
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        // With SIGTERM, `trilby connect` also stops its command.
        if self.process.check_alive().is_ok() && self.process.signal(Signal::TERM).is_ok() {
            // After a timeout, dropping the process kills it.
            let _ = self.process.wait(TIMEOUT);
        }
    }
}

/// Creates an API key for an app without pods. Then makes an app in the cluster call that app, which
/// is a process on this host.
///
/// # Errors
/// Fails if the key does not become ready, or the call does not reach the process.
pub fn demonstrate(programs: &Path, apps: &Apps<'_>) -> Result<String> {
    let cli = Cli {
        programs,
        kube: apps.kube,
    };
    let started = Instant::now();
    apps.kube
        .run(&["delete", "apikey", "laptop", "--ignore-not-found"])?;
    cli.create_key("laptop", "--app-id laptop --receive http")?;
    let listener = Background::start(&mut cli.command("listen laptop"))?;
    listener.wait_for("connected to pod")?;
    post(
        apps,
        "back",
        "/v1.0/invoke/laptop/method/greet",
        &json!("hello"),
    )?;
    listener.wait_for(r#""path":"/greet""#)?;
    let seconds = started.elapsed().as_secs();
    Ok(format!(
        "`trilby listen` printed a call from back, {seconds} s after `trilby key create`"
    ))
}
