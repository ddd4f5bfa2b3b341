//! Sixty days of a service, in seconds.
//!
//! Once a day the clock goes on by itself for two minutes, and each timer fires when it should. The rest
//! of the day it jumps, as over a host that slept: connections end, and certificates have to be renewed.
//!
//! The heap is that of the whole program: such a test is alone in its file.

use std::{
    convert::Infallible,
    ffi::OsString,
    io::{self, PipeWriter, Read},
    sync::mpsc,
    thread,
    time::Duration,
};

use peak_alloc::PeakAlloc;
use tokio::{
    runtime::Handle,
    sync::oneshot,
    task::spawn_blocking,
    time::{advance, sleep},
};
use trilby_identity::{TrustAnchors, tls};
use trilby_runtime::{BoxError, Health, Process, Service, supervise};

use crate::ApiServer;

#[global_allocator]
static HEAP: PeakAlloc = PeakAlloc;

const DAYS_PER_MONTH: usize = 30;
const DAYS: usize = 2 * DAYS_PER_MONTH;
/// How long the clock goes on by itself, and how far it jumps then.
const AWAKE: Duration = Duration::from_mins(2);
const ASLEEP: Duration = Duration::from_mins(24 * 60 - 2);
/// A service that has nothing to do wakes up less often than this, in a second.
const MOST_WAKEUPS: u64 = 20;
/// The smallest rise of the heap that counts, in bytes. A number that gains a digit takes less.
const MIN_RISE: usize = 8;
/// Buffers grow now and then, and noise alone raises the floor on a few days.
const MAX_FLOOR_RISES: usize = 8;
/// For a day, by the real clock; the other one stands still while a task spins.
const LONGEST: Duration = Duration::from_mins(1);

/// What a service took while the clock went on by itself.
#[derive(Clone, Copy, Debug)]
struct Usage {
    /// On the heap.
    bytes: usize,
    tasks: usize,
    /// To the API server.
    requests: usize,
    wakeups: usize,
}

/// Runs a service for 60 days, and calls `check` once a day.
///
/// # Panics
/// If the service ends, is not healthy, doesn't sleep, or takes more from day to day.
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
    let (tell, health) = oneshot::channel();
    let running = supervise(service, |process| {
        let _ = tell.send(process.health().clone());
        start(process)
    });
    let passing = async {
        let health = health.await.expect("it starts");
        each_day(server, &health, check).await
    };
    let usage = tokio::select! {
        ended = running => panic!("the service ended: {ended:?}"),
        usage = passing => usage,
    };
    let bytes: Vec<_> = usage.iter().map(|usage| usage.bytes).collect();
    assert!(!leaks(&bytes), "the heap leaks: {bytes:?}");
    for month in usage.chunks(DAYS_PER_MONTH) {
        assert_steady("bytes", month, |usage| usage.bytes);
        assert_steady("tasks", month, |usage| usage.tasks);
        assert_steady("requests", month, |usage| usage.requests);
        assert_steady("wakeups", month, |usage| usage.wakeups);
    }
}

async fn each_day(server: &ApiServer, health: &Health, mut check: impl AsyncFnMut()) -> Vec<Usage> {
    let mut usage = Vec::with_capacity(DAYS);
    for _ in 0..DAYS {
        usage.push(tokio::select! {
            usage = Usage::awake(server) => usage,
            () = too_long() => panic!("the clock stands still: a task never sleeps"),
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

async fn too_long() {
    let (_day, passed) = mpsc::channel::<Infallible>();
    let (tell, over) = oneshot::channel();
    thread::spawn(move || {
        let _ = passed.recv_timeout(LONGEST);
        tell.send(())
    });
    let _ = over.await;
}

/// Fails if each of the last two weeks takes more on all days than the week before on any. One step is no
/// growth: a buffer may take it on any day. And a service has more to do when it starts.
fn assert_steady(what: &str, usage: &[Usage], of: impl Fn(&Usage) -> usize) {
    let figures: Vec<_> = usage.iter().map(of).collect();
    let week = |ago: usize| figures.iter().rev().skip(7 * ago).take(7);
    let grows = (0..2).all(|ago| week(ago).min() > week(ago + 1).max());
    assert!(!grows, "{what} grow from day to day: {figures:?}");
}

/// Returns true if the floor of the heap rises in every month.
///
/// Reconnects are jittered, so the heap varies by some hundred bytes from day to day. In about one
/// month of fifty, that noise looks like a rising floor. A leak continues in the next month.
fn leaks(daily_bytes: &[usize]) -> bool {
    daily_bytes.chunks(DAYS_PER_MONTH).all(floor_rises)
}

/// Returns true if the floor of the heap has risen on more than [`MAX_FLOOR_RISES`] days.
///
/// The floor on a day is the minimum from that day on. Temporary allocations only add to the heap, so the
/// floor reveals a leak that is smaller than they are. The last days do not count, because memory that is
/// allocated then may be freed after the test.
fn floor_rises(daily_bytes: &[usize]) -> bool {
    let floors = (0..DAYS_PER_MONTH - 4).filter_map(|day| daily_bytes[day..].iter().min());
    let rises = floors.clone().zip(floors.skip(1));
    let rises = rises.filter(|(before, after)| *after - *before >= MIN_RISE);
    rises.count() > MAX_FLOOR_RISES
}

/// Keeps a paused clock where it is until the result is dropped: for what waits for a socket.
///
/// # Panics
/// If there is no file descriptor left.
#[must_use]
pub fn hold_clock() -> PipeWriter {
    // No channel: each thread that first waits for one keeps 48 bytes, which look like growth.
    let (mut dropped, held) = io::pipe().expect("there are file descriptors");
    // As documented at `tokio::time::pause`.
    spawn_blocking(move || dropped.read_exact(&mut [0]));
    held
}

/// A command line with ports for health and metrics that nobody has, and these flags.
pub fn command_line(flags: &[&str]) -> Vec<OsString> {
    const PROCESS: [&str; 5] = [
        "service",
        "--healthz-port=0",
        "--healthz-listen-address=127.0.0.1",
        "--metrics-port=0",
        "--metrics-listen-address=127.0.0.1",
    ];
    PROCESS.iter().chain(flags).map(OsString::from).collect()
}

/// A port that nobody has.
///
/// # Panics
/// If there is none.
pub fn free_port() -> u16 {
    let [port] = trilby_cluster::free_ports().expect("there are ports");
    port
}

/// Checks that the server at this port shows a certificate of `id` that is valid now.
///
/// # Panics
/// If it does not.
pub async fn assert_certified(port: u16, id: &str, anchors: &TrustAnchors) {
    let _held = hold_clock();
    let tls = tls::client(None, anchors, id.parse().expect("it is a SPIFFE ID"));
    let tls = tls.expect("TLS is there");
    let dialled = trilby_identity::dial(&format!("127.0.0.1:{port}"), Some(&tls)).await;
    assert!(dialled.is_ok(), "{id}: {:?}", dialled.err());
}

// === impl Usage ===

impl Usage {
    /// Lets the clock go on by itself.
    async fn awake(server: &ApiServer) -> Self {
        let metrics = Handle::current().metrics();
        server.take_requests();
        let before = metrics.worker_park_count(0);
        sleep(AWAKE).await;
        let wakeups = metrics.worker_park_count(0) - before;
        assert!(
            wakeups < MOST_WAKEUPS * AWAKE.as_secs(),
            "{wakeups} wakeups in {AWAKE:?}"
        );
        let requests = server.take_requests().len();
        Self {
            requests,
            bytes: HEAP.current_usage(),
            tasks: metrics.num_alive_tasks(),
            wakeups: wakeups.try_into().expect("they are few"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Daily figures with 9 kB of noise on top of `retained`.
    fn days(retained: impl Fn(usize) -> usize) -> Vec<usize> {
        (0..DAYS)
            .map(|day| retained(day) + day % 2 * 9000)
            .collect()
    }

    #[test]
    fn a_leak_below_the_noise_is_detected_but_a_few_steps_are_not() {
        assert!(leaks(&days(|day| 8 * day)));
        assert!(!leaks(&days(|day| day / 7 * 100_000)));
        assert!(!leaks(&days(|_| 0)));
        assert!(!leaks(&days(|day| 8 * day.min(20))), "a buffer that fills");
    }
}
