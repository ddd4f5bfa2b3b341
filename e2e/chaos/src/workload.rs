//! The workload of well-behaved apps during a run. Every observation is recorded in the history.

pub(crate) mod etcd;
pub(crate) mod postgres;

use std::time::Duration;

use anyhow::{Error, Result, ensure};
use prost::Message;
use tokio::task::JoinSet;
use trilby_testbed::{
    Node, Testbed, eventually,
    workload::{ACTORS, Client, Event, History},
};

use crate::check::{self, Report};

/// The running clients of the workload.
#[derive(Debug)]
pub(crate) struct Workload {
    client: Client,
    history: History,
    callers: JoinSet<()>,
    watches: JoinSet<()>,
}

/// A job's stored counter, reduced to the fields that the checker needs.
#[derive(Message)]
struct Counter {
    #[prost(uint32, tag = "2")]
    count: u32,
}

/// Returns the number of completed runs in a stored counter.
fn stored_count(counter: &[u8]) -> Result<u64> {
    Ok(Counter::decode(counter)?.count.into())
}

fn unreadable(error: &Error) -> Event {
    let reason = format!("{error:#}");
    Event::CountersUnreadable { reason }
}

impl Workload {
    /// Schedules jobs that repeat every `period`, which must be a whole number of seconds. Then
    /// keeps scheduling one-shot jobs through each sidecar.
    pub(crate) async fn start(
        testbed: &Testbed,
        history: &History,
        sidecars: &[Node],
        period: Duration,
    ) -> Result<Self> {
        let client = Client::new(history);
        let mut callers = JoinSet::new();
        let mut watches = JoinSet::new();
        if let Some(databases) = testbed.databases() {
            postgres::audit_counters(databases).await?;
            watches.spawn(postgres::watch_counters(databases.clone(), history.clone()));
        } else {
            for scheduler in Node::SCHEDULERS {
                watches.spawn(etcd::watch_counters(scheduler, history.clone()));
            }
        }
        eventually(async || client.reach_scheduler(Node::Sidecar(0)).await).await?;
        client.schedule_repeating_jobs(period).await?;
        for &sidecar in sidecars {
            callers.spawn(client.clone().schedule_one_shot_jobs(sidecar));
        }
        Ok(Self {
            client,
            history: history.clone(),
            callers,
            watches,
        })
    }

    /// Starts calling every actor and registering reminders through every sidecar. Each pair of
    /// actor and sidecar has its own task, so that a blocked call does not delay other calls.
    pub(crate) fn start_actor_calls(&mut self) {
        for sidecar in Node::SIDECARS {
            self.callers
                .spawn(self.client.clone().register_reminders(sidecar));
            for actor in 0..ACTORS {
                let client = self.client.clone();
                self.callers.spawn(client.keep_calling(sidecar, actor));
            }
        }
    }

    /// Fails unless every sidecar can reach the scheduler and every actor.
    pub(crate) async fn probe(&self) -> Result<()> {
        for sidecar in Node::SIDECARS {
            self.client.reach_scheduler(sidecar).await?;
            for actor in 0..ACTORS {
                self.client.call(sidecar, actor).await?;
            }
        }
        Ok(())
    }

    /// Stops the clients, waits for the outstanding deliveries, and checks the history.
    pub(crate) async fn finish(mut self) -> Report {
        self.callers.shutdown().await;
        let history = &self.history;
        history.announce(Event::Stopped);
        let drained = eventually(async || {
            ensure!(!history.read(check::check).has_lost_jobs());
            Ok(())
        });
        // After the deadline, the report lists the outstanding jobs as lost.
        let _ = drained.await;
        self.watches.shutdown().await;
        history.read(check::check)
    }
}
