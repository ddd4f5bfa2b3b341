//! The apps of a testbed's sidecars, and the history of what they observe.
//!
//! The fault test checks this history for violations, and the scale benchmark computes delays from
//! it.

mod apps;
mod client;
mod direct;
mod history;

use std::time::Duration;

use anyhow::Result;
use tokio::time::sleep;

pub use self::{
    client::{ACTORS, Client, ONE_SHOT_DELAYS, REPEATING_JOBS, repeating_job},
    direct::{App, JobStream},
    history::{Entry, Event, History, Impact, Ticks},
};
use crate::testbed::{Setup, Testbed};

/// The actor state store. daprd does not host actors without one.
pub const STATE_STORE: &str = "\
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: statestore}
spec:
  type: state.in-memory
  version: v1
  metadata: [{name: actorStateStore, value: 'true'}]
";
/// Interval at which exited processes are restarted.
const RESTART_INTERVAL: Duration = Duration::from_secs(1);

/// Runs `test` on a new testbed, and saves its history. Meanwhile, serves the apps and restarts the
/// processes that exit.
pub async fn on_testbed<T>(
    setup: Setup,
    test: impl AsyncFnOnce(&Testbed, &History) -> Result<T>,
) -> Result<T> {
    let history_file = setup.output.join("history.txt");
    let testbed = Testbed::create(setup)?;
    let history = History::new()?;
    let result = tokio::select! {
        Err(error) = supervise(&testbed, &history) => Err(error),
        Err(error) = apps::serve_apps(&history) => Err(error),
        result = test(&testbed, &history) => result,
    };
    history.save(&history_file)?;
    result
}

async fn supervise(testbed: &Testbed, history: &History) -> Result<!> {
    loop {
        sleep(RESTART_INTERVAL).await;
        for node in testbed.restart_exited()? {
            history.announce(Event::Exited { node });
        }
    }
}
