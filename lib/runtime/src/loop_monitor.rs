//! Stall detection for the main loops of a service.

use std::{collections::BTreeMap, future::poll_fn, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

tokio::task_local! {
    /// The stall monitor of the supervised task that is currently running.
    static CURRENT: LoopMonitor;
}

/// Runs `future` under the stall monitor of the current supervised task. The future's whole run
/// time counts as one loop iteration, including time spent in `.await`.
///
/// Use this function for a local operation that cannot be canceled, such as reading a file. A
/// timeout does not help with such an operation. If a volume hangs, each retry would block another
/// thread.
///
/// Do not use this function for requests to other processes. An outage of another process would
/// count as a stall and restart this process.
///
/// Outside a supervised task, the future runs without monitoring.
pub async fn monitored<F: Future>(future: F) -> F::Output {
    let _iteration = CURRENT.try_with(LoopMonitor::iteration);
    future.await
}

/// Detects a stalled loop, which is a loop whose current iteration does not complete.
///
/// A loop holds an [`Iteration`] while it is working, and drops the `Iteration` before waiting for
/// more work. An idle loop is therefore never stalled and needs no periodic wake-up. Clones share
/// their state, so several tasks that run the same loop can use one monitor.
#[derive(Clone, Debug, Default)]
pub struct LoopMonitor {
    running: Arc<Mutex<Running>>,
}

#[derive(Debug, Default)]
struct Running {
    next_id: u64,
    /// The start time of each running iteration, keyed by iteration ID. IDs increase, so the first
    /// entry is the oldest iteration.
    started: BTreeMap<u64, Instant>,
}

/// One iteration of a monitored loop. The iteration completes when this value is dropped.
#[derive(Debug)]
#[must_use = "the iteration completes when this value is dropped"]
pub struct Iteration {
    id: u64,
    monitor: LoopMonitor,
}

// === impl LoopMonitor ===

impl LoopMonitor {
    /// How long one iteration may run before the loop counts as stalled.
    ///
    /// The longest lease lasts 15 s. This timeout plus the lease duration is short enough for
    /// another replica to take over within 30 s of a stall.
    pub const STALL_TIMEOUT: Duration = Duration::from_secs(10);

    /// Records the start of an iteration.
    pub fn iteration(&self) -> Iteration {
        let mut running = self.running.lock();
        let id = running.next_id;
        running.next_id += 1;
        running.started.insert(id, Instant::now());
        let monitor = self.clone();
        Iteration { id, monitor }
    }

    /// Wraps a future so that the monitor treats each poll as one loop iteration.
    ///
    /// The monitor then detects a future that spins or blocks its thread, for example in a
    /// deadlock. Time spent in `.await` is not counted, except within [`monitored`]. Waiting for an
    /// unreachable peer therefore never counts as a stall.
    pub fn instrument<F: Future>(self, future: F) -> impl Future<Output = F::Output> {
        // An `async` block that pins the future on its stack would store it twice.
        let mut future = Box::pin(CURRENT.scope(self.clone(), future));
        poll_fn(move |context| {
            let _iteration = self.iteration();
            future.as_mut().poll(context)
        })
    }

    /// Returns true if an iteration has been running for [`Self::STALL_TIMEOUT`] or longer.
    pub fn is_stalled(&self) -> bool {
        let running = self.running.lock();
        let oldest = running.started.values().next();
        oldest.is_some_and(|started| started.elapsed() >= Self::STALL_TIMEOUT)
    }
}

// === impl Iteration ===

impl Drop for Iteration {
    fn drop(&mut self) {
        self.monitor.running.lock().started.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_idle_loop_is_not_stalled() {
        let monitor = LoopMonitor::default();
        drop(monitor.iteration());
        tokio::time::advance(LoopMonitor::STALL_TIMEOUT * 10).await;
        assert!(!monitor.is_stalled());
    }

    #[tokio::test(start_paused = true)]
    async fn progress_of_one_task_does_not_hide_the_stall_of_another() {
        let monitor = LoopMonitor::default();
        let stuck = monitor.iteration();
        tokio::time::advance(LoopMonitor::STALL_TIMEOUT).await;
        drop(monitor.clone().iteration());
        assert!(monitor.is_stalled());
        drop(stuck);
        assert!(!monitor.is_stalled());
    }
}
