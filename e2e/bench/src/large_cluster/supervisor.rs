//! Keeps a service running and probes its readiness, as a kubelet does.

use std::{cell::Cell, rc::Rc, time::Duration};

use anyhow::{Context, Result};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use trilby_test_process::{Process, Signal, signal, usage};

use super::program::Program;
use crate::{launch::Launch, poll};

/// The interval of readiness probes, and the number of failed probes that make a service unready.
/// Both charts use these values.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const FAILURE_THRESHOLD: u32 = 3;
/// The interval of probes while a service is not ready. It is the resolution of startup times.
const FAST_PROBE_INTERVAL: Duration = Duration::from_millis(20);
/// Longer than a kubelet's timeout, because all processes compete for the cores of one host.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay before a container that has exited more than once is started again.
pub(super) const CRASH_BACKOFF: Duration = Duration::from_secs(10);
const READY_TIMEOUT: Duration = Duration::from_mins(3);

/// A service whose process is started again whenever it exits. Dropping this value kills it.
pub(super) struct Supervised {
    pub(super) service: Program,
    state: Rc<State>,
    _task: JoinSet<()>,
}

#[derive(Default)]
struct State {
    pid: Cell<u32>,
    is_ready: watch::Sender<bool>,
    /// True from a request to terminate until the next process has started.
    is_terminating: Cell<bool>,
    crashes: Cell<usize>,
    peak_kib: Cell<u64>,
}

// === impl Supervised ===

impl Supervised {
    /// Starts the service. Each process has its own log, whose name is `launch.log` with a suffix.
    pub(super) fn spawn(service: Program, launch: Launch, healthz: u16) -> Self {
        let state = Rc::<State>::default();
        let mut task = JoinSet::new();
        task.spawn_local(state.clone().supervise(launch, healthz));
        Self {
            service,
            state,
            _task: task,
        }
    }

    /// Returns a channel that reports whether the service is ready.
    pub(super) fn readiness(&self) -> watch::Receiver<bool> {
        self.state.is_ready.subscribe()
    }

    pub(super) async fn await_ready(&self) -> Result<()> {
        let mut readiness = self.readiness();
        let ready = timeout(READY_TIMEOUT, readiness.wait_for(|is_ready| *is_ready)).await;
        let name = self.service.name();
        ready.with_context(|| format!("timed out waiting until {name} is ready"))??;
        Ok(())
    }

    /// Terminates the process gracefully, and returns as soon as the next process has started.
    pub(super) async fn restart(&self) -> Result<()> {
        let state = &self.state;
        state.record_memory();
        state.is_terminating.set(true);
        state.is_ready.send_replace(false);
        signal(state.pid.get(), Signal::TERM)?;
        let condition = format!("{} has restarted", self.service.name());
        let has_restarted = async || Ok(!state.is_terminating.get());
        poll::until(&condition, FAST_PROBE_INTERVAL, has_restarted).await
    }

    /// Returns the CPU time of the current process.
    pub(super) fn cpu(&self) -> Result<Duration> {
        usage::cpu(self.state.pid.get())
    }

    /// Returns how often the service has exited without being terminated.
    pub(super) fn crashes(&self) -> usize {
        self.state.crashes.get()
    }

    /// Returns the highest peak memory of all processes so far, in bytes.
    pub(super) fn peak_memory(&self) -> u64 {
        self.state.peak_kib.get() * 1024
    }
}

// === impl State ===

impl State {
    async fn supervise(self: Rc<Self>, mut launch: Launch, healthz: u16) {
        for number in 1..u32::MAX {
            launch.log.set_file_name(log_name(&launch, number));
            let Err(error) = match launch.start() {
                Ok(running) => self.follow(running, healthz).await,
                Err(error) => Err(error),
            };
            self.is_ready.send_replace(false);
            if !self.is_terminating.get() {
                let error = error.to_string();
                let reason = error.lines().last().unwrap_or_default();
                eprintln!("{} ends with: {reason}", launch.log.display());
                if self.crashes.replace(self.crashes.get() + 1) > 0 {
                    sleep(CRASH_BACKOFF).await;
                }
            }
        }
    }

    /// Probes a process until it exits.
    async fn follow(&self, mut running: Process, healthz: u16) -> Result<!> {
        self.pid.set(running.pid());
        self.is_terminating.set(false);
        let mut failures = FAILURE_THRESHOLD;
        let mut next_sample = Instant::now();
        loop {
            running.check_alive()?;
            if next_sample <= Instant::now() {
                self.record_memory();
                next_sample = Instant::now() + PROBE_INTERVAL;
            }
            let probe = timeout(PROBE_TIMEOUT, poll::is_healthy(healthz)).await;
            failures = if probe == Ok(true) { 0 } else { failures + 1 };
            let is_ready = failures < FAILURE_THRESHOLD && !self.is_terminating.get();
            // Each notification wakes all sidecars that wait, so send only changes.
            if *self.is_ready.borrow() != is_ready {
                self.is_ready.send_replace(is_ready);
            }
            sleep(if is_ready {
                PROBE_INTERVAL
            } else {
                FAST_PROBE_INTERVAL
            })
            .await;
        }
    }

    fn record_memory(&self) {
        // The read fails only if the process has just exited.
        let peak = usage::peak_memory(self.pid.get()).unwrap_or_default();
        self.peak_kib.set(self.peak_kib.get().max(peak));
    }
}

fn log_name(launch: &Launch, number: u32) -> String {
    let service = launch.log.file_prefix().unwrap_or_default();
    format!("{}.{number}.log", service.display())
}
