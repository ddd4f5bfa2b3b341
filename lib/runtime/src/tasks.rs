//! Supervised tasks. Each task has a name, and its exit is reported to the supervisor.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_util::task::TaskTracker;

/// A boxed error of any type, as returned by supervised tasks.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The report that a task has exited.
#[derive(Debug)]
pub(crate) struct Ended {
    /// The name of the task.
    pub(crate) name: &'static str,
    /// The task's result. A panic is reported as an error.
    pub(crate) result: Result<(), BoxError>,
}

/// Spawns and tracks named tasks. The receiver returned by [`Tasks::new`] is notified whenever a
/// task exits.
#[derive(Clone, Debug)]
pub(crate) struct Tasks {
    tracker: TaskTracker,
    running: Arc<Mutex<Vec<&'static str>>>,
    ended: mpsc::UnboundedSender<Ended>,
}

// === impl Tasks ===

impl Tasks {
    pub(crate) fn new() -> (Self, mpsc::UnboundedReceiver<Ended>) {
        let (ended, ends) = mpsc::unbounded_channel();
        let tasks = Self {
            tracker: TaskTracker::new(),
            running: Arc::default(),
            ended,
        };
        (tasks, ends)
    }

    /// Spawns a task. When the task exits, its result or panic is sent to the receiver returned by
    /// [`Tasks::new`].
    #[expect(
        clippy::disallowed_methods,
        reason = "this is the only place that may spawn tasks directly"
    )]
    pub(crate) fn spawn<F, E>(&self, name: &'static str, future: F)
    where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Into<BoxError>,
    {
        self.running.lock().push(name);
        let task = tokio::spawn(async move { future.await.map_err(Into::into) });
        let tasks = self.clone();
        self.tracker.spawn(async move {
            let result = task.await.unwrap_or_else(|panic| Err(panic.into()));
            tasks.finish(Ended { name, result });
        });
    }

    fn finish(&self, ended: Ended) {
        let mut running = self.running.lock();
        if let Some(index) = running.iter().position(|name| *name == ended.name) {
            running.swap_remove(index);
        }
        // The receiver is gone after the drain, when the result no longer matters.
        let _ = self.ended.send(ended);
    }

    /// Waits until every task has exited. No task may be spawned afterward.
    pub(crate) async fn ended(&self) {
        self.tracker.close();
        self.tracker.wait().await;
    }

    /// Returns the names of the tasks that are still running.
    pub(crate) fn running(&self) -> Vec<&'static str> {
        self.running.lock().clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn reports_failures_and_panics_by_name() {
        let (tasks, mut ends) = Tasks::new();
        tasks.spawn("fails", async { Err(std::io::Error::other("broken")) });
        let ended = ends.recv().await.unwrap();
        assert_eq!(ended.name, "fails");
        assert_eq!(ended.result.unwrap_err().to_string(), "broken");

        tasks.spawn::<_, BoxError>("panics", async { panic!("lost") });
        let ended = ends.recv().await.unwrap();
        assert!(ended.result.unwrap_err().to_string().contains("panic"));
        assert!(tasks.running().is_empty());
    }

    #[tokio::test]
    async fn waits_for_all_tasks() {
        let (tasks, _ends) = Tasks::new();
        let (go, wait) = tokio::sync::oneshot::channel::<()>();
        tasks.spawn("waits", wait);
        assert_eq!(tasks.running(), ["waits"]);
        go.send(()).unwrap();
        tasks.ended().await;
        assert!(tasks.running().is_empty());
    }
}
