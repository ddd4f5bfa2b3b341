//! Kills and freezes replicas under load, and checks that no job is lost or delivered early.

use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use rand::random_range;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use tonic::transport::Endpoint;
use trilby_proto::scheduler::v1::scheduler_client::SchedulerClient;
use trilby_test_process::Wait;

use crate::{
    replica::{DEADLINE, Replica},
    sidecar::{Jobs, job},
};

/// Number of times a replica is killed or frozen. `TRILBY_DEATHS` overrides it.
const DEATHS: u32 = 3;
/// Interval between scheduled jobs.
const INTERVAL: Duration = Duration::from_millis(20);
/// Timeout for a call, after which a sidecar would retry.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// Records which jobs were accepted and delivered.
#[derive(Default)]
struct Outcome {
    due: BTreeMap<String, Instant>,
    accepted: BTreeSet<String>,
    delivered: BTreeMap<String, u32>,
    early: Vec<String>,
    last: Option<Instant>,
    longest_gap: Duration,
}

// === impl Outcome ===

impl Outcome {
    fn delivered(&mut self, name: String) {
        let now = Instant::now();
        if self.due[&name] > now {
            self.early.push(name.clone());
        }
        *self.delivered.entry(name).or_default() += 1;
        let gap = self
            .last
            .replace(now)
            .map_or(Duration::ZERO, |last| now - last);
        self.longest_gap = self.longest_gap.max(gap);
    }

    fn missing(&self) -> usize {
        let is_missing = |name: &&String| !self.delivered.contains_key(*name);
        self.accepted.iter().filter(is_missing).count()
    }
}

/// Schedules one job every [`INTERVAL`]. Each job is due within two seconds. Sends the requests to
/// the replicas in turn.
async fn schedule(replicas: Vec<Endpoint>, outcome: Arc<Mutex<Outcome>>) {
    for number in 0..usize::MAX {
        let name = format!("job-{number}");
        let delay = random_range(0..2000);
        let mut request = job(&name);
        request.job.as_mut().unwrap().due_time = Some(format!("{delay}ms"));
        let due = Instant::now() + Duration::from_millis(delay);
        outcome.lock().due.insert(name.clone(), due);
        let mut client = SchedulerClient::new(replicas[number % replicas.len()].connect_lazy());
        if let Ok(Ok(_)) = timeout(CALL_TIMEOUT, client.schedule_job(request)).await {
            outcome.lock().accepted.insert(name);
        }
        sleep(INTERVAL).await;
    }
}

/// Receives and acknowledges jobs from a replica, and reconnects whenever the stream fails.
async fn consume(replica: Endpoint, outcome: Arc<Mutex<Outcome>>) {
    loop {
        let mut client = SchedulerClient::new(replica.connect_lazy());
        if let Ok(mut jobs) = Jobs::take(&mut client, "app").await {
            while let Ok(Some(job)) = jobs.try_next().await {
                outcome.lock().delivered(job.name);
                jobs.acknowledge(job.id).await;
            }
        }
        sleep(INTERVAL).await;
    }
}

/// Kills or freezes a replica, possibly for longer than its lease TTL. Then waits for the replica
/// to rejoin, because two of the three replicas must always be running.
async fn disturb(replica: &mut Replica) {
    if random_range(0..2) == 0 {
        replica.kill();
        sleep(Duration::from_millis(random_range(0..3000))).await;
        replica.restart();
    } else {
        let freeze = replica.freeze();
        sleep(Duration::from_millis(random_range(0..24_000))).await;
        drop(freeze);
    }
    replica.wait_for_hosts(3).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn no_job_is_lost_or_early_when_replicas_die() {
    let mut replicas: [Replica; 3] = Replica::cluster(&[]);
    replicas[0].wait_for_hosts(3).await;
    let outcome = Arc::<Mutex<Outcome>>::default();
    let endpoints: Vec<_> = replicas.iter().map(Replica::endpoint).collect();
    let mut sidecars = JoinSet::new();
    for endpoint in &endpoints {
        sidecars.spawn(consume(endpoint.clone(), Arc::clone(&outcome)));
    }
    let mut scheduling = JoinSet::new();
    scheduling.spawn(schedule(endpoints, Arc::clone(&outcome)));
    let deaths = env::var("TRILBY_DEATHS").map_or(DEATHS, |count| count.parse().unwrap());
    for _ in 0..deaths {
        disturb(&mut replicas[random_range(0..3)]).await;
    }
    drop(scheduling);
    let wait = Wait::new("all jobs are delivered", DEADLINE).every(INTERVAL);
    let in_time = wait.holds(async || outcome.lock().missing() == 0).await;
    let outcome = outcome.lock();
    let accepted = outcome.accepted.len();
    let missing = outcome.missing();
    let twice = outcome
        .delivered
        .values()
        .filter(|count| **count > 1)
        .count();
    let gap = outcome.longest_gap;
    let early = &outcome.early;
    println!(
        "{deaths} deaths, {accepted} jobs accepted, {missing} lost, {} early, {twice} more than once, longest gap {gap:?}",
        early.len()
    );
    assert!(in_time.is_ok(), "{missing} jobs were lost");
    assert!(early.is_empty(), "{early:?}");
}
