//! Runs three placement replicas as local processes, with simulated and real sidecars. The replicas
//! are killed, stopped and frozen at random. A new leader must be elected quickly, and two replicas
//! must never send tables at the same time. Other tests replace Trilby's replicas with Dapr's and
//! back.
//!
//! `PLACEMENT_ROUNDS` sets the number of faults, and `PLACEMENT_SEED` seeds their selection.

mod app;
mod blocker;
mod daprds;
mod elections;
mod fault;
mod leases;
mod members;
mod orders;
mod sidecars;
mod visits;

use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use trilby_test_http::{Http, local_url};
use trilby_test_process::Wait;
use trilby_test_tools::{Group, Progress, Tools};

use blocker::Blocker;
use daprds::{APPS, Daprds};
use fault::Random;
use members::{Implementation, Replicas};
use sidecars::Sidecars;
use visits::Visits;

/// Timeout for electing a new leader.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait after removing a replica. A leader that has lost its quorum steps down within
/// this time, in both Trilby and Dapr.
const LEASE: Duration = Duration::from_millis(2500);
/// Timeout for all processes to start.
const START_TIMEOUT: Duration = Duration::from_mins(1);
const SIDECARS: usize = 12;

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

fn rounds() -> u64 {
    variable("PLACEMENT_ROUNDS").unwrap_or(8)
}

/// Returns the path of a program in `group`. Installs the group first if necessary.
fn tool(group: Group, name: &str) -> PathBuf {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    Tools::ensure(&workspace, &[group], Progress)
        .unwrap()
        .path(name)
}

/// Returns a wait for state that the test holds in memory, which is cheap to poll.
fn wait(condition: &str, time: Duration) -> Wait<'_> {
    Wait::new(condition, time).every(Duration::from_millis(10))
}

/// Sends a GET request on a new connection. Returns the body if the status is 200.
async fn get(port: u16, path: &str, time: Duration) -> Result<String, String> {
    match Http::with_timeout(time)
        .send("GET", &local_url(port, path), "")
        .await
    {
        Ok(response) if response.status == 200 => Ok(response.body),
        Ok(response) => Err(format!("{response:?}")),
        Err(error) => Err(format!("{error:#}")),
    }
}

async fn start_with_leader() -> Replicas {
    let replicas = Replicas::start();
    replicas.wait_for_leader(FAILOVER_TIMEOUT).await;
    // While a replica is still starting, a test's first fault would remove the majority.
    for replica in 0..3 {
        replicas.wait_until_ready(replica).await;
    }
    replicas
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kills_and_pauses_leave_one_leader() {
    let replicas = start_with_leader().await;
    let mut random = Random::seeded();
    let sidecars = Sidecars::start(SIDECARS, &replicas);
    sidecars.wait_until_settled(FAILOVER_TIMEOUT, None).await;
    let mut longest = Duration::ZERO;
    for round in 0..rounds() {
        random.pause().await;
        let fault = random.inject_fault(&replicas).await;
        sidecars
            .wait_until_settled(FAILOVER_TIMEOUT, fault.ended_process())
            .await;
        longest = longest.max(fault.failover_time);
        let settled = fault.since.elapsed();
        println!("round {round}: {fault}, settled after {settled:.2?}");
        sidecars.check_one_leader(&replicas);
    }
    let orders = sidecars.orders();
    println!("longest time without a leader {longest:.2?}, {orders} orders");
}

/// Checks that actors stay available while placement replicas are killed and paused. The test calls
/// actors through unmodified daprd processes, and reads the placement orders from their logs.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs daprd"]
async fn actors_stay_available_during_kills_and_pauses() {
    let replicas = start_with_leader().await;
    let mut random = Random::seeded();
    let daprds = Daprds::start(APPS.len(), &replicas);
    daprds.wait_until_settled(START_TIMEOUT, None).await;
    let visits = Visits::start(daprds.ports());
    visits
        .wait_for_responses(START_TIMEOUT, Instant::now())
        .await;
    visits.reset();
    let mut longest = Duration::ZERO;
    let mut slowest = Duration::ZERO;
    let mut calls = 0;
    let mut failed = 0;
    for round in 0..rounds() {
        random.pause().await;
        let fault = random.inject_fault(&replicas).await;
        daprds
            .wait_until_settled(FAILOVER_TIMEOUT, fault.ended_process())
            .await;
        visits
            .wait_for_responses(FAILOVER_TIMEOUT, Instant::now())
            .await;
        let settled = fault.since.elapsed();
        daprds.check_orders(&replicas);
        let outcome = visits.check(&fault);
        println!("round {round}: {fault}, all actors respond after {settled:.2?}, {outcome}");
        longest = longest.max(fault.failover_time);
        slowest = slowest.max(outcome.slowest);
        calls += outcome.calls;
        failed += outcome.failed;
    }
    println!(
        "longest time without a leader {longest:.2?}; {calls} actor calls, slowest {slowest:.2?}, \
         {failed} failed"
    );
}

/// Checks that Trilby's placement replicas can be replaced with Dapr's, and vice versa. The
/// replicas are replaced one by one, as in a StatefulSet rollout. Any two running replicas must
/// elect a leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs daprd and Dapr's placement"]
async fn dapr_and_trilby_replicas_replace_each_other() {
    let replicas = start_with_leader().await;
    let daprds = Daprds::start(APPS.len(), &replicas);
    daprds.wait_until_settled(START_TIMEOUT, None).await;
    let visits = Visits::start(daprds.ports());
    visits
        .wait_for_responses(START_TIMEOUT, Instant::now())
        .await;
    visits.reset();
    for implementation in [Implementation::Dapr, Implementation::Trilby] {
        for replica in (0..3).rev() {
            let leader = replicas.incarnation(replicas.wait_for_leader(FAILOVER_TIMEOUT).await);
            let removed = replicas.incarnation(replica);
            replicas.remove(replica).await;
            tokio::time::sleep(LEASE).await;
            replicas.wait_for_leader(FAILOVER_TIMEOUT).await;
            replicas.add(replica, implementation).await;
            daprds
                .wait_until_settled(FAILOVER_TIMEOUT, Some(removed))
                .await;
            visits
                .wait_for_responses(FAILOVER_TIMEOUT, Instant::now())
                .await;
            daprds.check_orders(&replicas);
            let next = replicas.incarnation(replicas.wait_for_leader(FAILOVER_TIMEOUT).await);
            let outcome = visits.check_replacement(next != leader);
            println!(
                "replica {replica} to {implementation:?}: leader {leader:?} to {next:?}, {outcome}"
            );
        }
    }
}

/// Checks that one Dapr replica and one Trilby replica elect a leader while the remaining replica
/// is down. This situation occurs when a rolling update is stuck at the second pod. The update then
/// continues only if the third pod is ready.
#[tokio::test]
#[ignore = "needs Dapr's placement"]
async fn one_dapr_and_one_trilby_replica_elect_a_leader() {
    let replicas = start_with_leader().await;
    replicas.remove(0).await;
    replicas.add(0, Implementation::Dapr).await;
    replicas.remove(1).await;
    for (replica, implementation) in [(2, Implementation::Trilby), (0, Implementation::Dapr)] {
        replicas.remove(replica).await;
        replicas.add(replica, implementation).await;
        assert_eq!(replicas.wait_for_leader(START_TIMEOUT).await, 0);
    }
}

/// Checks that no actor stays blocked if the leader dies during a table dissemination. If daprd
/// loses its stream before it receives UNLOCK, calls to the changed actor types stay blocked.
/// Receiving the same table again does not unblock these types. The new leader therefore first
/// sends a table with different hash rings.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs daprd"]
async fn leader_loss_during_a_round_leaves_no_actor_blocked() {
    let replicas = start_with_leader().await;
    let mut daprds = Daprds::start(APPS.len() - 1, &replicas);
    let visits = Visits::start(daprds.ports());
    visits
        .wait_for_responses(START_TIMEOUT, Instant::now())
        .await;
    drop(visits);
    let leader = replicas.wait_for_leader(FAILOVER_TIMEOUT).await;
    let blocker = Blocker::join(replicas.addresses()[leader].clone()).await;
    blocker.stop_acknowledging();
    daprds.start_next(&replicas);
    daprds.wait_until_updated(START_TIMEOUT).await;
    let gone = Some(replicas.incarnation(leader));
    replicas.kill(leader).await;
    daprds.wait_until_settled(FAILOVER_TIMEOUT, gone).await;
    let visits = Visits::start(daprds.ports());
    visits
        .wait_for_responses(FAILOVER_TIMEOUT, Instant::now())
        .await;
}

/// Checks that a new leader's tables include all hosts that the previous leader served.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_waits_for_hosts_of_previous_leader() {
    let replicas = start_with_leader().await;
    let sidecars = Sidecars::start(SIDECARS, &replicas);
    sidecars.wait_until_settled(FAILOVER_TIMEOUT, None).await;
    let leader = replicas.wait_for_leader(FAILOVER_TIMEOUT).await;
    let before = sidecars.orders();
    let gone = Some(replicas.incarnation(leader));
    replicas.kill(leader).await;
    sidecars.wait_until_settled(FAILOVER_TIMEOUT, gone).await;
    assert_eq!(
        sidecars.partial_tables_after(before),
        0,
        "a table was sent without the hosts of the previous leader"
    );
}

/// Checks that, with holds, a new leader keeps the hash ring of the frozen previous leader. The
/// existing sidecars stay connected to the frozen leader and keep running their actors. The new
/// leader must therefore not assign actors to a new host.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_serves_the_ring_of_a_frozen_leader() {
    let replicas = Replicas::start_with(&["--unreachable-host-timeout=2m"]);
    replicas.wait_for_leader(FAILOVER_TIMEOUT).await;
    let sidecars = Sidecars::start(SIDECARS, &replicas);
    sidecars.wait_until_settled(FAILOVER_TIMEOUT, None).await;
    replicas
        .suspend(replicas.wait_for_leader(FAILOVER_TIMEOUT).await)
        .await;
    let leader = replicas.wait_for_leader(FAILOVER_TIMEOUT).await;
    let hosts = sidecars
        .first_table_size_of_new_host(&replicas, leader)
        .await;
    assert_eq!(hosts, SIDECARS);
}

/// Checks that there are never two leaders while a `StatefulSet` grows from one replica to three.
#[tokio::test]
async fn new_replicas_serve_only_after_the_lone_leader_has_stopped() {
    let replicas = Replicas::launch(&[], 1);
    for replica in 0..3 {
        replicas.wait_until_ready(replica).await;
    }
    let is_elected = |log: &String| log.contains("elected placement leader");
    assert!(!replicas.logs().iter().any(is_elected));
    replicas.stop(0).await;
    assert!(replicas.logs().iter().any(is_elected));
}

/// Checks that arbitrary bytes on the peer port neither crash a replica nor change the leader.
#[tokio::test]
async fn garbage_on_the_peer_port_is_tolerated() {
    let replicas = start_with_leader().await;
    let leader = replicas.wait_for_leader(FAILOVER_TIMEOUT).await;
    let garbage: [&[u8]; 4] = [
        b"GET / HTTP/1.1\r\n\r\n",
        &[0xff; 4096],
        b"\0\0\0\x02{}",
        b"\0\0\0\x40{\"Vote\":",
    ];
    for bytes in garbage.iter().cycle().take(400) {
        for peer in replicas.peer_addresses() {
            members::send_and_close(&peer, bytes).await;
        }
    }
    tokio::time::sleep(Duration::from_secs(3)).await;
    let after = replicas.wait_for_leader(FAILOVER_TIMEOUT).await;
    assert_eq!(after, leader, "the leader changed");
    assert_eq!(replicas.restarts(), 0, "a replica died");
}
