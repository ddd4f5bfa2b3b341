//! Tests leases with real sidecars, whose streams to a frozen leader stay open forever.

use std::time::Duration;

use tokio::time::sleep;

use crate::replicas::{
    FAILOVER_TIMEOUT, START_TIMEOUT,
    daprds::{Daprds, LEASE},
    get,
    members::Replicas,
    wait,
};

const ACTORS: usize = 12;
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the app that runs an actor, and the number of calls since the actor's activation.
async fn visit(sidecar: u16, actor: usize) -> Option<(String, u64)> {
    let path = format!("/v1.0/actors/counter/{actor}/method/visit");
    let response = get(sidecar, &path, CALL_TIMEOUT).await.ok()?;
    let (app, count) = response.split_once(' ')?;
    Some((app.to_owned(), count.parse().ok()?))
}

/// Starts a caller and one host, and activates actor 0.
async fn start() -> (Replicas, Daprds) {
    let replicas = Replicas::start_with(&["--daprd-version=1.18.12"]);
    replicas.wait_for_leader(FAILOVER_TIMEOUT).await;
    let daprds = Daprds::start(2, &replicas);
    let responds = async || visit(daprds.ports()[0], 0).await;
    let wait = wait("an actor responds", START_TIMEOUT);
    wait.find(responds).await.unwrap();
    (replicas, daprds)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn renewals_keep_an_actor_active() {
    let (_replicas, daprds) = start().await;
    let responds = async || visit(daprds.ports()[0], 0).await;
    let before = wait("the actor responds", FAILOVER_TIMEOUT).find(responds);
    let (_, before) = before.await.unwrap();
    sleep(LEASE + LEASE / 3).await;
    let after = wait("the actor responds", FAILOVER_TIMEOUT).find(responds);
    let (_, after) = after.await.unwrap();
    assert!(after > before, "the actor was deactivated");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sidecars_leave_a_frozen_leader_before_their_actors_move() {
    let (replicas, mut daprds) = start().await;
    let leader = replicas.wait_for_leader(FAILOVER_TIMEOUT).await;
    replicas.suspend(leader).await;
    daprds.start_next(&replicas);
    let [old, new] = [daprds.ports()[0], daprds.ports()[2]];
    let has_moved = async || {
        let mut has_moved = false;
        for actor in 0..ACTORS {
            let through_new = visit(new, actor).await;
            let is_on_new_host = through_new.is_some_and(|(app, _)| app == "two");
            // Once an actor has run on the new host, the old host must not run it again.
            if is_on_new_host && let Some((app, _)) = visit(old, actor).await {
                assert_eq!(app, "two", "actor {actor} is active twice");
                has_moved = true;
            }
        }
        has_moved
    };
    let wait = wait("an actor moves to the new host", START_TIMEOUT);
    wait.holds(has_moved).await.unwrap();
}
