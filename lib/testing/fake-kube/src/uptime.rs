//! Simulates 60 days of a service's uptime in a few seconds.
//!
//! On each simulated day, the paused clock auto-advances for two minutes, and every timer fires on
//! time. The clock then skips the rest of the day, as on a suspended host. This jump closes
//! connections and forces certificate renewals.
//!
//! Heap usage is measured for the whole process. Under `cargo test`, which runs tests as threads,
//! an uptime test therefore runs again in a process of its own.

use std::{
    env,
    ffi::OsString,
    io::{self, PipeWriter, Read},
    process::Command,
    sync::mpsc,
    thread,
    time::Duration,
};

use peak_alloc::PeakAlloc;
use tokio::{
    runtime::Handle,
    sync::oneshot,
    task::spawn_blocking,
    time::{advance, sleep, timeout},
};
use trilby_identity::{TrustAnchors, tls};
use trilby_runtime::{BoxError, Health, Process, Service, supervise};
use trilby_test_process::{CommandLine, Wait, free_ports};

use crate::ApiServer;

#[global_allocator]
static HEAP: PeakAlloc = PeakAlloc;

/// The environment variable through which nextest reports how it runs tests.
const EXECUTION_MODE: &str = "NEXTEST_EXECUTION_MODE";
const PROCESS_PER_TEST: &str = "process-per-test";

const READY_INTERVAL: Duration = Duration::from_millis(20);
const DAYS_PER_MONTH: usize = 30;
const DAYS: usize = 2 * DAYS_PER_MONTH;
/// How long the clock auto-advances on each simulated day. Afterward, the clock jumps forward by
/// [`ASLEEP`].
const AWAKE: Duration = Duration::from_mins(2);
const ASLEEP: Duration = Duration::from_mins(24 * 60 - 2);
/// Limit on the wakeups per second of an idle service. The service must stay below this value.
const MAX_WAKEUPS_PER_SECOND: u64 = 20;
/// Smallest increase in heap usage that counts as growth, in bytes. Smaller increases are harmless.
/// They happen, for example, when a formatted number gains a digit.
const MIN_RISE: usize = 8;
/// Maximum number of days per month on which the heap's baseline may rise (see [`floor_rises`]).
/// Buffers grow occasionally, and noise alone raises the baseline on a few days.
const MAX_FLOOR_RISES: usize = 8;
/// How much real time one simulated day may take. This limit detects a task that is stuck in a busy
/// loop. Such a task stops the paused clock from advancing.
const DAY_TIMEOUT: Duration = Duration::from_mins(1);

/// Resource usage of a service on one simulated day, measured while the clock auto-advances.
#[derive(Clone, Copy, Debug)]
struct Usage {
    /// Heap usage, in bytes.
    bytes: usize,
    tasks: usize,
    /// Number of requests to the API server.
    requests: usize,
    wakeups: usize,
}

/// Runs a service for 60 simulated days, and calls `check` once a day.
///
/// # Panics
/// Panics if the service exits, is not ready, never idles, or uses more resources from day to day.
pub async fn sixty_days<F, Fut, E>(
    server: &ApiServer,
    service: Service,
    start: F,
    check: impl AsyncFnMut(),
) where
    F: FnOnce(Process) -> Fut,
    Fut: Future<Output = Result<(), E>> + Send + 'static,
    E: Into<BoxError>,
{
    assert!(
        is_only_test_in_process(),
        "the test must start with `has_run_in_own_process`"
    );
    let days = async |health| each_day(server, &health, check).await;
    let usage = while_running(service, start, days).await;
    let bytes: Vec<_> = usage.iter().map(|usage| usage.bytes).collect();
    assert!(!leaks(&bytes), "the heap leaks: {bytes:?}");
    for month in usage.chunks(DAYS_PER_MONTH) {
        assert_steady("bytes", month, |usage| usage.bytes);
        assert_steady("tasks", month, |usage| usage.tasks);
        assert_steady("requests", month, |usage| usage.requests);
        assert_steady("wakeups", month, |usage| usage.wakeups);
    }
}

/// Runs a service in real time, and calls `test` when the service is ready.
///
/// # Panics
/// Panics if the service exits, or if the test takes longer than a minute.
pub async fn when_ready<F, Fut, E>(service: Service, start: F, test: impl AsyncFnOnce())
where
    F: FnOnce(Process) -> Fut,
    Fut: Future<Output = Result<(), E>> + Send + 'static,
    E: Into<BoxError>,
{
    let testing = while_running(service, start, async |health| {
        let wait = Wait::new("the service is ready", DAY_TIMEOUT).every(READY_INTERVAL);
        let ready = wait.holds(async || health.is_healthy()).await;
        ready.expect("the service must become ready");
        test().await;
    });
    timeout(DAY_TIMEOUT, testing)
        .await
        .expect("the test timed out");
}

/// Starts a service, and runs `test` with the service's health. Panics if the service exits first.
async fn while_running<F, Fut, E, T>(
    service: Service,
    start: F,
    test: impl AsyncFnOnce(Health) -> T,
) -> T
where
    F: FnOnce(Process) -> Fut,
    Fut: Future<Output = Result<(), E>> + Send + 'static,
    E: Into<BoxError>,
{
    let (sender, health) = oneshot::channel();
    let running = supervise(service, |process| {
        let _ = sender.send(process.health().clone());
        start(process)
    });
    let testing = async { test(health.await.expect("the service did not start")).await };
    tokio::select! {
        result = running => panic!("the service exited: {result:?}"),
        result = testing => result,
    }
}

fn is_only_test_in_process() -> bool {
    env::var_os(EXECUTION_MODE).is_some_and(|mode| mode == PROCESS_PER_TEST)
}

/// Runs the calling test in a new process, unless it is already the only test in this process.
/// Returns true if it has done so. The caller must then return.
///
/// # Panics
/// Panics if the test fails in the new process.
#[must_use]
pub fn has_run_in_own_process() -> bool {
    if is_only_test_in_process() {
        return false;
    }
    // The test harness names each thread after its test.
    let thread = thread::current();
    let test = thread.name().expect("the test's thread has no name");
    let mut binary = Command::new(env::current_exe().expect("the test binary has no path"));
    binary.args(["--exact", test]);
    let output = binary.env(EXECUTION_MODE, PROCESS_PER_TEST).output();
    let output = output.expect("failed to start the test binary");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("ok. 1 passed"), "{report}");
    true
}

async fn each_day(server: &ApiServer, health: &Health, mut check: impl AsyncFnMut()) -> Vec<Usage> {
    let mut usage = Vec::with_capacity(DAYS);
    for _ in 0..DAYS {
        usage.push(tokio::select! {
            usage = Usage::awake(server) => usage,
            () = day_timeout() => panic!("the clock did not advance: a task never yields to a timer"),
        });
        let missing = health.waiting_for();
        assert!(missing.is_empty(), "not ready: {missing:?}");
        check().await;
        // The API server shares the heap with the service, so its history and Events must not grow.
        server.compact();
        server.expire_events();
        advance(ASLEEP).await;
    }
    usage
}

async fn day_timeout() {
    let (_day, passed) = mpsc::channel::<!>();
    let (sender, expired) = oneshot::channel();
    thread::spawn(move || {
        let _ = passed.recv_timeout(DAY_TIMEOUT);
        sender.send(())
    });
    let _ = expired.await;
}

/// Panics if usage grew in each of the last two weeks. A week counts as growth if its lowest daily
/// usage exceeds the highest daily usage of the week before.
///
/// A single increase is tolerated, because a buffer may grow on any day. The first days are
/// ignored, because a service does more work at startup.
fn assert_steady(metric: &str, usage: &[Usage], of: impl Fn(&Usage) -> usize) {
    let figures: Vec<_> = usage.iter().map(of).collect();
    let week = |ago: usize| figures.iter().rev().skip(7 * ago).take(7);
    let grows = (0..2).all(|ago| week(ago).min() > week(ago + 1).max());
    assert!(!grows, "{metric} increase from day to day: {figures:?}");
}

/// Returns true if the heap's baseline rises in every month (see [`floor_rises`]).
///
/// Reconnects are jittered, so the heap varies by several hundred bytes from day to day. In about
/// one month out of fifty, that noise looks like a rising baseline. A real leak continues in the
/// next month.
fn leaks(daily_bytes: &[usize]) -> bool {
    daily_bytes.chunks(DAYS_PER_MONTH).all(floor_rises)
}

/// Returns true if the heap's baseline has risen on more than [`MAX_FLOOR_RISES`] days.
///
/// The baseline (floor) of a day is the lowest heap usage on that day or any later day. Temporary
/// allocations do not affect the baseline. It therefore reveals even leaks that are smaller than
/// those allocations. The last days do not count, because memory allocated on those days may be
/// freed after the test.
fn floor_rises(daily_bytes: &[usize]) -> bool {
    let floors = (0..DAYS_PER_MONTH - 4).filter_map(|day| daily_bytes[day..].iter().min());
    let rises = floors.clone().zip(floors.skip(1));
    let rises = rises.filter(|(before, after)| *after - *before >= MIN_RISE);
    rises.count() > MAX_FLOOR_RISES
}

/// Stops a paused clock from auto-advancing until the returned value is dropped. Call this before
/// waiting on a real socket.
///
/// # Panics
/// Panics if no file descriptors are available.
#[must_use]
pub fn hold_clock() -> PipeWriter {
    // Use a pipe, not a channel: each thread's first wait on a channel retains 48 bytes, which
    // looks like a leak.
    let (mut dropped, held) = io::pipe().expect("failed to create a pipe");
    // A running blocking task inhibits auto-advance (see `tokio::time::pause`).
    spawn_blocking(move || dropped.read_exact(&mut [0]));
    held
}

/// Returns a service's command line: flags that serve health and metrics on ephemeral ports,
/// followed by `flags`.
pub fn command_line(flags: &[&str]) -> Vec<OsString> {
    let line = CommandLine::default().with(["service"]);
    let line = line.monitoring_ports(0, 0).local_monitoring().with(flags);
    line.into_iter().map(OsString::from).collect()
}

/// Returns a free TCP port.
///
/// # Panics
/// Panics if no port is free.
pub fn free_port() -> u16 {
    let [port] = free_ports().expect("failed to find a free port");
    port
}

/// Asserts that the server on `port` presents a currently valid certificate for the SPIFFE ID `id`.
///
/// # Panics
/// Panics if the TLS handshake fails.
pub async fn assert_certified(port: u16, id: &str, anchors: &TrustAnchors) {
    let _held = hold_clock();
    let tls = tls::client(
        None,
        anchors,
        id.parse().expect("the SPIFFE ID must be valid"),
    );
    let tls = tls.expect("failed to configure TLS");
    let connection = trilby_identity::dial(&format!("127.0.0.1:{port}"), Some(&tls)).await;
    assert!(connection.is_ok(), "{id}: {:?}", connection.err());
}

// === impl Usage ===

impl Usage {
    /// Lets the clock auto-advance for [`AWAKE`] and measures the usage.
    async fn awake(server: &ApiServer) -> Self {
        let metrics = Handle::current().metrics();
        server.take_requests();
        let before = metrics.worker_park_count(0);
        sleep(AWAKE).await;
        let wakeups = metrics.worker_park_count(0) - before;
        assert!(
            wakeups < MAX_WAKEUPS_PER_SECOND * AWAKE.as_secs(),
            "{wakeups} wakeups in {AWAKE:?}"
        );
        let requests = server.take_requests().len();
        Self {
            requests,
            bytes: HEAP.current_usage(),
            tasks: metrics.num_alive_tasks(),
            wakeups: wakeups.try_into().expect("the wakeup count fits in usize"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the heap usage of each day: the value of `retained` plus 9 kB of noise.
    fn days(retained: impl Fn(usize) -> usize) -> Vec<usize> {
        (0..DAYS)
            .map(|day| retained(day) + day % 2 * 9000)
            .collect()
    }

    #[test]
    fn detects_leak_below_noise_but_ignores_single_steps() {
        assert!(leaks(&days(|day| 8 * day)));
        assert!(!leaks(&days(|day| day / 7 * 100_000)));
        assert!(!leaks(&days(|_| 0)));
        assert!(
            !leaks(&days(|day| 8 * day.min(20))),
            "a buffer that stops growing is not a leak"
        );
    }
}
