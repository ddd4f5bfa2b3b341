//! Progress output for long-running steps.

use anyhow::Result;
use std::fmt::{self, Display, Formatter};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

/// Delay before a running step prints its first line. Further lines follow every [`HEARTBEAT`].
const INITIAL_DELAY: Duration = Duration::from_secs(1);
const HEARTBEAT: Duration = Duration::from_secs(10);

/// Prints progress: one line per step, and periodic lines while a long step runs.
///
/// Lines go to standard error, so that standard output contains only the command's result.
#[derive(Clone, Copy, Debug, Default)]
pub struct Progress;

/// Progress counter of a step.
#[derive(Debug, Default)]
pub struct Count {
    done: AtomicUsize,
    all: AtomicUsize,
}

// === impl Progress ===

impl Progress {
    /// Runs `work` as a step. Prints periodic progress lines while `work` runs, and prints the
    /// duration at the end.
    ///
    /// # Errors
    /// Returns the error of `work`.
    pub fn step<T>(self, label: &str, work: impl FnOnce() -> Result<T>) -> Result<T> {
        self.counted(label, |_| work())
    }

    /// Runs `work` like [`Progress::step`], and also prints a progress counter. `work` receives
    /// that [`Count`] and updates it.
    ///
    /// # Errors
    /// Returns the error of `work`.
    pub fn counted<T>(self, label: &str, work: impl FnOnce(&Count) -> Result<T>) -> Result<T> {
        let start = Instant::now();
        let count = Count::default();
        let result = thread::scope(|scope| {
            let (ended, end) = mpsc::channel::<()>();
            let count = &count;
            scope.spawn(move || beat(label, start, count, &end));
            let result = work(count);
            drop(ended);
            result
        });
        let mark = if result.is_ok() { "done" } else { "FAILED" };
        line(mark, label, start);
        result
    }

    /// Prints a single informational line.
    pub fn note(self, text: &str) {
        eprintln!("  {text}");
    }
}

fn beat(label: &str, start: Instant, count: &Count, end: &mpsc::Receiver<()>) {
    let mut pause = INITIAL_DELAY;
    while end.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
        line("...", &format!("{label}{count}"), start);
        pause = HEARTBEAT;
    }
}

fn line(mark: &str, label: &str, start: Instant) {
    eprintln!(
        "  {mark:<6} {label} ({:.1} s)",
        start.elapsed().as_secs_f32()
    );
}

// === impl Count ===

impl Count {
    /// Records that `done` of `all` items are complete.
    pub fn set(&self, done: usize, all: usize) {
        self.done.store(done, Relaxed);
        self.all.store(all, Relaxed);
    }
}

impl Display for Count {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match (self.done.load(Relaxed), self.all.load(Relaxed)) {
            (_, 0) => Ok(()),
            (done, all) => write!(f, ": {done} of {all}"),
        }
    }
}
