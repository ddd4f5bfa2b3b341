//! The requests that well-behaved apps send to their sidecars.

use std::time::Duration;

use anyhow::Result;
use futures::future::join_all;
use serde_json::{Value, json};
use tokio::time::sleep;
use trilby_test_http::Http;

use super::{
    apps::ACTOR_TYPE,
    history::{Event, History, Ticks},
};
use crate::node::{Node, port};

/// Number of repeating jobs. Jobs are assigned to scheduler replicas at random. With 24 jobs, the
/// chance that some replica gets no job is about 1 in 5,000.
pub const REPEATING_JOBS: u64 = 24;
/// Each sidecar schedules a burst of one-shot jobs at this interval.
const ONE_SHOT_INTERVAL: Duration = Duration::from_secs(1);
/// The number of one-shot jobs that a sidecar schedules concurrently. daprd spreads the requests
/// over the three scheduler replicas.
const BURST: usize = 9;
/// The delays until one-shot jobs are due, in seconds. Successive jobs cycle through these values.
/// A job with a delay of 0 may be delivered before its scheduling request returns. A job with a
/// longer delay must survive being moved to another replica.
pub const ONE_SHOT_DELAYS: [u64; 4] = [0, 1, 5, 15];
/// Number of actors that the sidecars call.
pub const ACTORS: usize = 12;
/// Each sidecar registers a reminder at this interval.
const REMINDER_INTERVAL: Duration = Duration::from_millis(500);
/// Each sidecar calls each actor at this interval.
const CALL_INTERVAL: Duration = Duration::from_secs(1);

/// Sends requests to the sidecars, and records them and their results.
#[derive(Clone, Debug)]
pub struct Client {
    http: Http,
    history: History,
}

/// Returns the name of a repeating job.
pub fn repeating_job(index: u64) -> String {
    format!("repeating-{index}")
}

impl Client {
    /// Creates a client that records in `history`.
    pub fn new(history: &History) -> Self {
        Self {
            http: Http::default(),
            history: history.clone(),
        }
    }

    /// Deletes the repeating jobs, so that a later run can create them again.
    pub async fn delete_repeating_jobs(&self) -> Result<()> {
        for job in (0..REPEATING_JOBS).map(repeating_job) {
            let url = Node::Sidecar(0).url(port::SIDECAR_HTTP, &format!("/v1.0-alpha1/jobs/{job}"));
            self.http.call("DELETE", &url, "").await?;
        }
        Ok(())
    }

    /// Checks that a sidecar can schedule a job. The job does not become due during the test, so it
    /// is not recorded in the history.
    pub async fn reach_scheduler(&self, sidecar: Node) -> Result<()> {
        let url = sidecar.url(port::SIDECAR_HTTP, "/v1.0-alpha1/jobs/probe");
        let request = json!({"dueTime": "8760h", "data": "chaos", "overwrite": true});
        self.http.post(&url, &request).await.map(drop)
    }

    /// Schedules the jobs that repeat every `period`, which must be a whole number of seconds.
    pub async fn schedule_repeating_jobs(&self, period: Duration) -> Result<()> {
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

    /// Keeps scheduling bursts of one-shot jobs through a sidecar.
    pub async fn schedule_one_shot_jobs(self, sidecar: Node) {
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

    /// Schedules one job through a sidecar.
    pub async fn schedule(&self, sidecar: Node, job: String, ticks: Ticks) -> Result<()> {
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
    pub async fn register_reminders(self, sidecar: Node) {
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

    /// Keeps calling one actor through a sidecar.
    pub async fn keep_calling(self, sidecar: Node, actor: usize) {
        loop {
            let succeeded = self.call(sidecar, actor).await.is_ok();
            self.history
                .record(Event::CallReturned { sidecar, succeeded });
            sleep(CALL_INTERVAL).await;
        }
    }

    /// Calls an actor once, without recording the result.
    pub async fn call(&self, sidecar: Node, actor: usize) -> Result<()> {
        let path = format!("/v1.0/actors/{ACTOR_TYPE}/actor-{actor}/method/visit");
        let url = sidecar.url(port::SIDECAR_HTTP, &path);
        self.http.post(&url, &json!({})).await.map(drop)
    }
}
