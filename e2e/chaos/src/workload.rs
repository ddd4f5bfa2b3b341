//! The workload of well-behaved apps during a run. Every observation is recorded in the history.

mod apps;
pub(crate) mod etcd;
pub(crate) mod postgres;
pub(crate) mod steady;

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::join_all;
use prost::Message;
use serde_json::{Value, json};
use tokio::{task::JoinSet, time::sleep};
use trilby_test_process::Http;
use trilby_testbed::{Node, Testbed, eventually, port};

pub(crate) use self::apps::serve_apps;
use crate::{
    check::{self, Report},
    history::{Event, History, Ticks},
};

/// Number of repeating jobs. Jobs are assigned to scheduler replicas at random. With 24 jobs, the
/// chance that some replica gets no job is about 1 in 5,000.
const REPEATING_JOBS: u64 = 24;
/// Each sidecar schedules a burst of one-shot jobs at this interval.
const ONE_SHOT_INTERVAL: Duration = Duration::from_secs(1);
/// The number of one-shot jobs that a sidecar schedules concurrently. daprd spreads the requests
/// over the three scheduler replicas.
const BURST: usize = 9;
/// The delays until one-shot jobs are due, in seconds. Successive jobs cycle through these values.
/// A job with a delay of 0 may be delivered before its scheduling request returns. A job with a
/// longer delay must survive being moved to another replica.
const ONE_SHOT_DELAYS: [u64; 4] = [0, 1, 5, 15];
/// The actor type that all sidecars host.
const ACTOR_TYPE: &str = "cart";
const ACTORS: usize = 12;
/// Each sidecar registers a reminder at this interval.
const REMINDER_INTERVAL: Duration = Duration::from_millis(500);
/// Each sidecar calls each actor at this interval.
const CALL_INTERVAL: Duration = Duration::from_secs(1);

/// The running clients of the workload.
#[derive(Debug)]
pub(crate) struct Workload {
    client: Client,
    callers: JoinSet<()>,
    watches: JoinSet<()>,
}

#[derive(Clone, Debug)]
struct Client {
    http: Http,
    history: History,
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

pub(crate) fn repeating_job(index: u64) -> String {
    format!("repeating-{index}")
}

// === impl Workload ===

impl Workload {
    /// Schedules jobs that repeat every `period`, which must be a whole number of seconds. Then
    /// keeps scheduling one-shot jobs through each sidecar.
    pub(crate) async fn start(
        testbed: &Testbed,
        history: &History,
        sidecars: &[Node],
        period: Duration,
    ) -> Result<Self> {
        let client = Client {
            http: Http::default(),
            history: history.clone(),
        };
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
        let history = &self.client.history;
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

// === impl Client ===

impl Client {
    /// Checks that a sidecar can schedule a job. The job does not become due during the test, so it
    /// is not recorded in the history.
    async fn reach_scheduler(&self, sidecar: Node) -> Result<()> {
        let url = sidecar.url(port::SIDECAR_HTTP, "/v1.0-alpha1/jobs/probe");
        let request = json!({"dueTime": "8760h", "data": "chaos", "overwrite": true});
        self.http.post(&url, &request).await.map(drop)
    }

    async fn schedule_repeating_jobs(&self, period: Duration) -> Result<()> {
        for index in 0..REPEATING_JOBS {
            let delay = 2 + index % period.as_secs();
            let ticks = Ticks {
                first: Duration::from_secs(self.history.now().as_secs() + delay),
                period: Some(period),
            };
            self.schedule(Node::Sidecar(0), repeating_job(index), ticks)
                .await?;
        }
        Ok(())
    }

    async fn schedule_one_shot_jobs(self, sidecar: Node) {
        let mut jobs = ONE_SHOT_DELAYS.into_iter().cycle().enumerate();
        loop {
            let requests = jobs.by_ref().take(BURST).map(|(index, delay)| {
                let ticks = Ticks {
                    first: self.history.now() + Duration::from_secs(delay),
                    period: None,
                };
                self.schedule(sidecar, format!("once-{sidecar}-{index}"), ticks)
            });
            // The history records a failure.
            join_all(requests).await;
            sleep(ONE_SHOT_INTERVAL).await;
        }
    }

    async fn schedule(&self, sidecar: Node, job: String, ticks: Ticks) -> Result<()> {
        let url = sidecar.url(port::SIDECAR_HTTP, &format!("/v1.0-alpha1/jobs/{job}"));
        let request = json!({
            "dueTime": self.history.timestamp(ticks.first).to_string(),
            "schedule": ticks.period.map(|period| format!("@every {}s", period.as_secs())),
            "data": "chaos",
            // The default policy drops a tick after three failed retries, which is not a loss.
            "failurePolicy": {"constant": {"interval": "1s"}},
        });
        self.submit(&url, &request, job, ticks).await
    }

    /// Keeps registering one-shot reminders. They have the default failure policy, as the reminders
    /// of most apps do.
    async fn register_reminders(self, sidecar: Node) {
        for (index, delay) in ONE_SHOT_DELAYS.into_iter().cycle().enumerate() {
            let name = format!("reminder-{sidecar}-{index}");
            let actor = index % ACTORS;
            let path = format!("/v1.0/actors/{ACTOR_TYPE}/actor-{actor}/reminders/{name}");
            let ticks = Ticks {
                first: self.history.now() + Duration::from_secs(delay),
                period: None,
            };
            let request = json!({"dueTime": format!("{delay}s")});
            let url = sidecar.url(port::SIDECAR_HTTP, &path);
            // The history records a failure.
            let _ = self.submit(&url, &request, name, ticks).await;
            sleep(REMINDER_INTERVAL).await;
        }
    }

    async fn submit(&self, url: &str, request: &Value, job: String, ticks: Ticks) -> Result<()> {
        self.history.record(Event::Requested {
            job: job.clone(),
            ticks,
        });
        let response = self.http.post(url, request).await;
        self.history.record(match response {
            Ok(_) => Event::Acknowledged { job },
            Err(_) => Event::Refused { job },
        });
        response.map(drop)
    }

    async fn keep_calling(self, sidecar: Node, actor: usize) {
        loop {
            let succeeded = self.call(sidecar, actor).await.is_ok();
            self.history
                .record(Event::CallReturned { sidecar, succeeded });
            sleep(CALL_INTERVAL).await;
        }
    }

    async fn call(&self, sidecar: Node, actor: usize) -> Result<()> {
        let path = format!("/v1.0/actors/{ACTOR_TYPE}/actor-{actor}/method/visit");
        let url = sidecar.url(port::SIDECAR_HTTP, &path);
        self.http.post(&url, &json!({})).await.map(drop)
    }
}
