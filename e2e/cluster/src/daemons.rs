use crate::paths::{Paths, RUN};
use anyhow::{Context, Result, bail};
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use trilby_packaging::command::tail;
use trilby_packaging::files;
use trilby_test_process::{Process, Signal, until};

/// How long a process may take to exit after SIGTERM. This is less than an API server may need,
/// because it can wait over ten seconds for its clients. Killing a process early is safe, because
/// its state is discarded anyway.
const GRACE_PERIOD: Duration = Duration::from_secs(3);
/// Maximum time to wait for a process to exit after SIGKILL.
const KILL_TIMEOUT: Duration = Duration::from_secs(20);

/// A background process to start. The process outlives its parent and writes to its own log file.
pub(crate) struct Daemon {
    pub(crate) name: String,
    pub(crate) program: PathBuf,
    pub(crate) arguments: Vec<String>,
    /// Network namespace to enter, or `None` for the host's.
    pub(crate) netns: Option<PathBuf>,
}

/// Persistent record of a started process. The record has enough detail to detect that another
/// process has reused the PID.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) name: String,
    pub(crate) pid: i32,
    /// Start time in clock ticks since boot.
    started: u64,
    boot: String,
    log: PathBuf,
}

impl Record {
    /// Returns true if the recorded process is still running. The boot and the start time must
    /// match the record, and the process must not be a zombie.
    pub(crate) fn alive(&self) -> bool {
        boot_id() == self.boot && start_time(self.pid) == Some(self.started)
    }

    /// Returns the last lines of the process's log, with a heading.
    pub(crate) fn log_tail(&self) -> String {
        let text = fs::read(&self.log).unwrap_or_default();
        let lines = tail(&String::from_utf8_lossy(&text), 12);
        format!("last lines of {}:\n{lines}", self.log.display())
    }

    fn signal(&self, signal: Signal) {
        if self.alive() {
            // A failure shows as a process that does not exit.
            let _ = trilby_test_process::signal(self.pid.cast_unsigned(), signal);
        }
    }
}

/// Starts a process and saves a persistent record of it.
pub(crate) fn start(paths: &Paths, daemon: &Daemon) -> Result<()> {
    let log = paths.logs().join(format!("{}.log", daemon.name));
    if log.exists() {
        fs::rename(&log, log.with_extension("previous.log"))?;
    }
    fs::create_dir_all(paths.logs())?;
    let mut process = Process::start(&mut command(daemon), &log)
        .with_context(|| format!("failed to start {}", daemon.name))?;
    let pid = i32::try_from(process.pid())?;
    let Some(started) = start_time(pid) else {
        bail!(
            "{} exited immediately: {}",
            daemon.name,
            process.wait(KILL_TIMEOUT)?
        );
    };
    let record = Record {
        name: daemon.name.clone(),
        pid,
        started,
        boot: boot_id(),
        log,
    };
    files::write(&record_file(&daemon.name), serde_json::to_vec(&record)?)?;
    process.detach();
    Ok(())
}

/// Builds the command for a daemon. `setsid` and `nsenter` replace themselves with the binary
/// (`exec`), so the child's PID is the daemon's PID.
fn command(daemon: &Daemon) -> Command {
    let mut command = Command::new("setsid");
    if let Some(netns) = &daemon.netns {
        command
            .arg("nsenter")
            .arg(format!("--net={}", netns.display()));
    }
    command.arg(&daemon.program).args(&daemon.arguments);
    // Trade memory for CPU: the API server spent a third of its time on garbage collection.
    command.env("GOGC", "300");
    command.current_dir("/");
    command
}

/// Returns all recorded processes, running or not, sorted by name.
pub(crate) fn records() -> Vec<Record> {
    let files = fs::read_dir(records_folder())
        .into_iter()
        .flatten()
        .flatten();
    let mut records: Vec<Record> = files
        .filter_map(|file| serde_json::from_slice(&fs::read(file.path()).ok()?).ok())
        .collect();
    records.sort_by(|a, b| a.name.cmp(&b.name));
    records
}

/// Stops the recorded processes whose names match `filter`, and deletes their records. The
/// processes are stopped concurrently.
pub(crate) fn stop(filter: impl Fn(&str) -> bool) -> Result<()> {
    stop_with(Signal::TERM, filter)
}

/// Like [`stop`], without a grace period.
pub(crate) fn kill(filter: impl Fn(&str) -> bool) -> Result<()> {
    stop_with(Signal::KILL, filter)
}

fn stop_with(signal: Signal, filter: impl Fn(&str) -> bool) -> Result<()> {
    let records: Vec<Record> = records()
        .into_iter()
        .filter(|record| filter(&record.name))
        .collect();
    for record in &records {
        record.signal(signal);
    }
    let gone = || Ok(records.iter().all(|record| !record.alive()).then_some(()));
    if until("processes exit", GRACE_PERIOD, gone).is_err() {
        for record in &records {
            record.signal(Signal::KILL);
        }
        until("processes exit after SIGKILL", KILL_TIMEOUT, gone)?;
    }
    for record in records {
        fs::remove_file(record_file(&record.name))?;
    }
    Ok(())
}

/// Checks that all recorded processes are running. The error includes the last log lines of the
/// first process that has exited.
pub(crate) fn all_alive() -> Result<()> {
    match records().iter().find(|record| !record.alive()) {
        Some(record) => bail!("{} exited unexpectedly; {}", record.name, record.log_tail()),
        None => Ok(()),
    }
}

/// Returns the last log lines of the named process, formatted as a suffix for an error message.
/// Returns an empty string if the process is not running.
pub(crate) fn log_tail(name: &str) -> String {
    let running = records()
        .into_iter()
        .find(|record| record.name == name && record.alive());
    running.map_or_default(|record| format!("; {}", record.log_tail()))
}

fn records_folder() -> PathBuf {
    Path::new(RUN).join("processes")
}

fn record_file(name: &str) -> PathBuf {
    records_folder().join(name)
}

fn boot_id() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id")
        .unwrap_or_default()
        .trim()
        .to_owned()
}

/// Returns the start time from field 22 of `/proc/PID/stat` (proc(5)), or `None` if the process has
/// exited or is a zombie.
fn start_time(pid: i32) -> Option<u64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The command name is in parentheses and can contain any character, so count fields from the
    // last closing parenthesis.
    let mut fields = stat.rsplit_once(") ")?.1.split(' ');
    let state = fields.next()?;
    if state == "Z" {
        return None;
    }
    fields.nth(18)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(pid: u32, started: u64) -> Record {
        let pid = i32::try_from(pid).unwrap();
        Record {
            name: "x".into(),
            pid,
            started,
            boot: boot_id(),
            log: PathBuf::new(),
        }
    }

    #[test]
    fn reused_pid_is_not_alive() {
        let pid = std::process::id();
        let started = start_time(i32::try_from(pid).unwrap()).unwrap();
        assert!(record(pid, started).alive());
        assert!(!record(pid, started + 1).alive());
    }

    #[test]
    fn zombie_is_not_alive() {
        let child = Process::spawn(Command::new("sleep").arg("60")).unwrap();
        let started = start_time(i32::try_from(child.pid()).unwrap()).unwrap();
        let record = record(child.pid(), started);
        assert!(record.alive());
        child.signal(Signal::KILL).unwrap();
        until("the killed process exits", GRACE_PERIOD, || {
            Ok((!record.alive()).then_some(()))
        })
        .unwrap();
    }
}
