//! A machine to itself: processes and a network of its own, and a home folder with nothing in it.

use std::{
    env,
    fs::{self, File},
    io::{Read, Write},
    net::{TcpStream, ToSocketAddrs},
    path::{Path, PathBuf},
    process::{Child, Command},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;
use trilby_cluster::{Group, bundle, output, until};

use crate::programs::{program, tool, tools};

/// Longer than anything takes; a slow machine under load is no failure.
pub(crate) const DEADLINE: Duration = Duration::from_mins(2);
/// Of one call; whoever is asked may be gone.
const ANSWER: Duration = Duration::from_secs(10);
/// Where `podman` is, as far as `dapr init` needs it.
const ENGINE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/dev");
/// Says that the test is in its machine.
const INSIDE: &str = "TRILBY_INSIDE";

pub(crate) struct Machine {
    home: TempDir,
    dapr: PathBuf,
}

/// A process that goes on, and what it writes.
pub(crate) struct Running {
    child: Child,
    log: PathBuf,
}

/// Runs the test of this name again on a machine to itself, where whatever it starts ends with it. There,
/// the machine is returned, after `dapr init` with these flags.
pub(crate) fn alone(test: &str, flags: &[&str]) -> Option<Machine> {
    if env::var_os(INSIDE).is_some() {
        output(Command::new("ip").args(["link", "set", "lo", "up"])).unwrap();
        return Some(Machine::install(flags));
    }
    let mut again = Command::new("unshare");
    again.args(["--net", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    again.arg(env::current_exe().unwrap());
    again.args(["--exact", test, "--nocapture"]);
    // Each machine packs a bundle, which takes three times as long at the usual level.
    again.env("GZIP", "--fast");
    let ended = again.env(INSIDE, "").status().unwrap();
    assert!(ended.success(), "{test} failed on its machine");
    None
}

// === impl Machine ===

impl Machine {
    /// By the `dapr` command, from a bundle, as nobody is on the network.
    fn install(flags: &[&str]) -> Self {
        let machine = Self {
            home: tempfile::tempdir().unwrap(),
            dapr: tool(Group::Cli, "dapr"),
        };
        let (trilby, daprd) = (program("trilby"), tools(&[Group::Daprd, Group::Etcd]));
        bundle::write(&machine.bundle(), trilby.parent().unwrap(), &daprd).unwrap();
        machine.dapr(&[&["init", "--from-dir", "bundle"], flags].concat());
        machine
    }

    /// Runs a `dapr` command to its end, and returns what it said.
    pub(crate) fn dapr(&self, words: &[&str]) -> String {
        output(self.command(&self.dapr).args(words)).unwrap()
    }

    /// Runs a `trilby` command with the settings of [`Self::server`].
    pub(crate) fn trilby(&self, words: &[&str]) {
        let mut trilby = self.command(&self.bundle().join("trilby"));
        output(trilby.args(words).args(["--config", "config.yaml"])).unwrap();
    }

    /// Starts `trilby dev`, and waits until it greets.
    pub(crate) fn dev(&self, flags: &[&str]) -> Running {
        let trilby = self.bundle().join("trilby");
        let dev = self.start("dev", self.command(&trilby).arg("dev").args(flags));
        dev.says("ready in");
        dev
    }

    /// Starts another `trilby dev` that is to end at once; returns whether it succeeded, and what it said.
    pub(crate) fn another_dev(&self, flags: &[&str]) -> (bool, String) {
        let trilby = self.bundle().join("trilby");
        let ended = self
            .command(&trilby)
            .arg("dev")
            .args(flags)
            .output()
            .unwrap();
        let said = [ended.stdout, ended.stderr].concat();
        let said = String::from_utf8(said).unwrap();
        (ended.status.success(), said)
    }

    /// Starts `trilby server`, and waits until it is ready.
    pub(crate) fn server(&self) -> Running {
        fs::write(self.home.path().join("config.yaml"), "data-dir: data\n").unwrap();
        let mut trilby = self.command(&self.bundle().join("trilby"));
        let server = self.start("server", trilby.args(["server", "--config", "config.yaml"]));
        let ready = until("trilby server is ready", DEADLINE, || {
            Ok(call("GET", 58080, "/healthz", &Value::Null).ok())
        });
        ready.unwrap_or_else(|error| panic!("{error}: {}", server.log()));
        server
    }

    /// Starts the test application by `dapr run`, after what a shell is told, and waits until that says this.
    pub(crate) fn app(&self, before: &str, says: &str) -> Running {
        let line = format!(
            "{before}\nexec '{}' run --app-id travel --app-port 3000 --dapr-http-port 3500 \
             -- bundle/testapp --host-workflows=true",
            self.dapr.display()
        );
        let shell = PathBuf::from("sh");
        let app = self.start("travel", self.command(&shell).args(["-c", &line]));
        app.says(says);
        app
    }

    /// Has `dapr run` start daprd with certificates.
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
        // There is no other interface that daprd could tell others of.
        command.env("DAPR_HOST_IP", "127.0.0.1");
        command
    }

    fn start(&self, name: &str, command: &mut Command) -> Running {
        let log = self.home.path().join(name).with_extension("log");
        let file = File::create(&log).unwrap();
        command.stdout(file.try_clone().unwrap()).stderr(file);
        let child = command.spawn().unwrap();
        Running { child, log }
    }
}

// === impl Running ===

impl Running {
    /// Waits until it has written this, and returns everything until then.
    pub(crate) fn says(&self, text: &str) -> String {
        self.says_any(&[text])
    }

    /// Waits until the process has written one of these texts, and returns its output so far.
    pub(crate) fn says_any(&self, texts: &[&str]) -> String {
        let said = until(&texts.join(" or "), DEADLINE, || {
            let said = self.log();
            Ok(texts.iter().any(|text| said.contains(text)).then_some(said))
        });
        said.unwrap_or_else(|error| panic!("{error}: {}", self.log()))
    }

    fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    /// As the kernel does when memory is short.
    pub(crate) fn kill(mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    /// As people do.
    pub(crate) fn stop(mut self) {
        kill_process(Pid::from_child(&self.child), Signal::TERM).unwrap();
        self.child.wait().unwrap();
    }
}

/// Calls a port of this machine, and returns the answer if it is a success.
pub(crate) fn call(method: &str, port: u16, path: &str, body: &Value) -> Result<String> {
    call_at("localhost", method, port, path, body)
}

/// The same at any host.
pub(crate) fn call_at(
    host: &str,
    method: &str,
    port: u16,
    path: &str,
    body: &Value,
) -> Result<String> {
    let address = (host, port).to_socket_addrs()?.next();
    let mut stream = TcpStream::connect_timeout(&address.context("no address")?, ANSWER)?;
    stream.set_read_timeout(Some(ANSWER))?;
    let (body, mut answer) = (body.to_string(), String::new());
    let length = body.len();
    write!(
        stream,
        "{method} {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
         Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
    )?;
    stream.read_to_string(&mut answer)?;
    ensure!(answer.starts_with("HTTP/1.1 2"), "{path}: {answer}");
    Ok(answer)
}
