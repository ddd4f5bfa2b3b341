//! Tests leader election under network and API server failures, with a paused clock.
#![expect(
    clippy::disallowed_methods,
    reason = "spawned tasks end with the test's runtime"
)]

use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;
use rstest::rstest;
use serde_json::json;
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use trilby_fake_kube::{ApiServer, Condition, Reaction, Request};
use trilby_k8s::lease::{Candidate, Election, LeaseError, campaign};
use trilby_runtime::{Health, LoopMonitor};

const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/dapr-system/leases";
const NAME: &str = "operator.dapr.io";
const DURATION: Duration = Duration::from_secs(15);
const SECOND: Duration = Duration::from_secs(1);

/// A replica that takes part in leader election.
struct Replica {
    health: Health,
    leading: watch::Receiver<bool>,
    stopping: CancellationToken,
    task: JoinHandle<Result<(), LeaseError>>,
}

impl Replica {
    fn start(server: &ApiServer, identity: &str) -> Self {
        let (leading, changes) = watch::channel(false);
        let stopping = CancellationToken::new();
        let api: Api<Lease> = Api::namespaced(server.client(), "dapr-system");
        let candidate = Candidate::new(identity, DURATION);
        let health = Health::default();
        let election = Election::new(api, NAME, candidate, health.clone());
        Self {
            health,
            leading: changes,
            stopping: stopping.clone(),
            task: tokio::spawn(campaign(election, NAME, leading, stopping)),
        }
    }

    /// Waits until the replica is the leader, and returns how long that took.
    async fn leads(&mut self) -> Duration {
        let begun = Instant::now();
        let led = timeout(60 * SECOND, self.leading.wait_for(|leading| *leading)).await;
        led.expect("the replica should become the leader in time")
            .unwrap();
        begun.elapsed()
    }

    /// Waits until the replica is no longer the leader, and returns the time.
    async fn stands_by(&mut self) -> Instant {
        let lost = timeout(60 * SECOND, self.leading.wait_for(|leading| !leading)).await;
        lost.expect("the replica should stop leading in time")
            .unwrap();
        Instant::now()
    }

    /// Waits until the replica's election task exits. Returns the time of the exit and the task's
    /// result.
    async fn ends(self) -> (Instant, Result<(), LeaseError>) {
        let result = timeout(60 * SECOND, self.task).await;
        (
            Instant::now(),
            result
                .expect("the election task should exit in time")
                .unwrap(),
        )
    }
}

fn holder(server: &ApiServer) -> serde_json::Value {
    server.get(&format!("{LEASES}/{NAME}")).unwrap()["spec"].clone()
}

/// Returns true if the request writes the Lease with `identity` as its holder.
fn is_by(request: &Request, identity: &str) -> bool {
    request.body["spec"]["holderIdentity"] == identity
}

#[rstest]
#[case::hang(|| Reaction::Silence)]
#[case::fail(|| Reaction::Reject { code: 500, retry_after: None })]
#[case::are_throttled(|| Reaction::Reject { code: 429, retry_after: Some(30) })]
#[case::are_truncated(|| Reaction::Truncate)]
#[tokio::test(start_paused = true)]
async fn leader_stands_by_before_failover_when_renewals(#[case] reaction: fn() -> Reaction) {
    let server = ApiServer::new();
    let mut one = Replica::start(&server, "one");
    one.leads().await;
    let mut other = Replica::start(&server, "other");
    sleep(20 * SECOND).await;
    assert!(!*other.leading.borrow());

    server.react(move |request| is_by(request, "one").then(reaction));
    let (ended, led) = tokio::join!(one.stands_by(), other.leads());
    let began = Instant::now();
    assert!(
        began - ended >= 3 * SECOND,
        "the gap between the two leaders was only {:?}",
        began - ended
    );
    // A renewal may succeed even though its response is lost.
    assert!(led <= 2 * DURATION, "{led:?}");
}

#[tokio::test(start_paused = true)]
async fn partitioned_leader_stands_by_and_leads_again_after_the_outage() {
    let server = ApiServer::new();
    let mut one = Replica::start(&server, "one");
    one.leads().await;
    let lost = Instant::now();
    server.network().set(Condition::Silent);
    let ended = one.stands_by().await;
    assert!(ended - lost <= 10 * SECOND, "{:?}", ended - lost);
    sleep(120 * SECOND).await;
    server.network().set(Condition::Normal);
    one.leads().await;
}

#[tokio::test(start_paused = true)]
async fn leader_survives_short_outages() {
    let server = ApiServer::new();
    let mut one = Replica::start(&server, "one");
    one.leads().await;
    for _ in 0..10 {
        server.network().set(Condition::Silent);
        sleep(4 * SECOND).await;
        server.network().set(Condition::Normal);
        sleep(10 * SECOND).await;
    }
    assert!(!one.leading.has_changed().unwrap());
    assert_eq!(holder(&server)["leaseTransitions"], 0);
}

#[tokio::test(start_paused = true)]
async fn leader_keeps_the_lease_with_a_slow_api_server() {
    let server = ApiServer::new();
    server.react(|request| is_by(request, "one").then_some(Reaction::Delay(4 * SECOND)));
    let mut one = Replica::start(&server, "one");
    one.leads().await;
    sleep(300 * SECOND).await;
    assert!(!one.leading.has_changed().unwrap());
}

#[tokio::test(start_paused = true)]
async fn steady_leader_sends_only_renewals_and_watches() {
    let server = ApiServer::new();
    let mut one = Replica::start(&server, "one");
    one.leads().await;
    server.take_requests();
    sleep(3600 * SECOND).await;
    assert!(!one.leading.has_changed().unwrap());
    let (renewals, others): (Vec<_>, Vec<_>) = server
        .take_requests()
        .into_iter()
        .partition(|request| is_by(request, "one"));
    assert!(
        (1150..=1200).contains(&renewals.len()),
        "{}",
        renewals.len()
    );
    assert!(others.iter().all(Request::is_watch) && others.len() < 20);
}

#[tokio::test(start_paused = true)]
async fn stopping_leader_hands_over_immediately() {
    let server = ApiServer::new();
    let mut one = Replica::start(&server, "one");
    one.leads().await;
    let mut other = Replica::start(&server, "other");
    sleep(5 * SECOND).await;
    one.stopping.cancel();
    assert!(one.ends().await.1.is_ok());
    assert!(other.leads().await <= SECOND);
    assert_eq!(holder(&server)["leaseTransitions"], 1);
}

#[tokio::test(start_paused = true)]
async fn a_stalled_leader_exits_and_is_replaced_within_30_seconds() {
    let server = ApiServer::new();
    let mut one = Replica::start(&server, "one");
    one.leads().await;
    let mut other = Replica::start(&server, "other");
    let _stalled = one.health.monitor("controller").iteration();
    let ((exited, result), failover) = tokio::join!(one.ends(), other.leads());
    assert!(matches!(result, Err(LeaseError::Lost(NAME))));
    assert!(
        exited < Instant::now(),
        "two replicas were the leader at the same time"
    );
    assert!(failover <= 30 * SECOND, "{failover:?}");
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_recovers_from_a_short_stall_keeps_the_lease() {
    let server = ApiServer::new();
    let mut one = Replica::start(&server, "one");
    one.leads().await;
    let stalled = one.health.monitor("controller").iteration();
    sleep(LoopMonitor::STALL_TIMEOUT + 4 * SECOND).await;
    drop(stalled);
    sleep(4 * DURATION).await;
    assert!(!one.leading.has_changed().unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_stalled_standby_acquires_the_lease_only_after_it_recovers() {
    let server = ApiServer::new();
    let mut one = Replica::start(&server, "one");
    one.leads().await;
    let mut other = Replica::start(&server, "other");
    let stalled = other.health.monitor("controller").iteration();
    sleep(LoopMonitor::STALL_TIMEOUT).await;
    one.stopping.cancel();
    sleep(4 * DURATION).await;
    assert!(!*other.leading.borrow());
    drop(stalled);
    other.leads().await;
}

/// Checks that a Lease held by Dapr's operator is not taken over before the Lease expires. The test
/// writes the Lease as client-go does. The holder's clock is an hour ahead or behind, and this skew
/// must not affect the result.
#[rstest]
#[case("2026-01-01T01:00:00.000000Z")]
#[case("2025-12-31T23:00:00.000000Z")]
#[tokio::test(start_paused = true)]
async fn respects_lease_of_dapr_operator_until_it_expires(#[case] time: &str) {
    let server = ApiServer::new();
    let spec = json!({
        "holderIdentity": "dapr-operator-0_6f1c", "leaseDurationSeconds": 15,
        "acquireTime": time, "renewTime": time, "leaseTransitions": 3,
    });
    server.put(LEASES, json!({"metadata": {"name": NAME}, "spec": spec}));
    let mut one = Replica::start(&server, "one");
    let waited = one.leads().await;
    assert!(
        (DURATION..DURATION + 2 * SECOND).contains(&waited),
        "{waited:?}"
    );
    let spec = holder(&server);
    assert_eq!(
        (&spec["holderIdentity"], &spec["leaseTransitions"]),
        (&json!("one"), &json!(4))
    );
    assert_eq!(spec["leaseDurationSeconds"], 15);
}

#[tokio::test(start_paused = true)]
async fn at_most_one_leader_under_random_failures() {
    let server = ApiServer::new();
    let mut replicas = ["a", "b", "c"].map(|identity| Replica::start(&server, identity));
    let mut terms = 0;
    // Simulate two hours of deterministic, pseudo-random failures.
    for step in 0_u32..720 {
        let roll = step.wrapping_mul(2_654_435_761) >> 24;
        server.network().set(match roll {
            0..=3 => Condition::Silent,
            4..=7 => Condition::Refusing,
            8..=11 => Condition::Delayed(SECOND),
            _ => Condition::Normal,
        });
        if roll == 12 {
            server.network().strand();
        }
        sleep(10 * SECOND).await;
        let mut leaders = 0;
        for replica in &mut replicas {
            let leads = replica.leading.borrow_and_update();
            leaders += usize::from(*leads);
            terms += usize::from(*leads && leads.has_changed());
        }
        assert!(leaders <= 1, "step {step}");
    }
    assert!(terms > 7, "the failures should cause several failovers");
}
