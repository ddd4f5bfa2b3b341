//! Tests a replica whose clock is wrong when it starts.

use super::installation::Installation;
use crate::{
    clocks::{AHEAD, WrongClock, in_five_minutes},
    sidecar::{Jobs, job},
};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_replica_with_a_wrong_clock_does_not_take_the_lease() {
    let clock = WrongClock::new(AHEAD);
    let database = Installation::new();
    let mut scheduler = database.start().await;
    scheduler
        .schedule_eventually(in_five_minutes("later"))
        .await;
    let epoch = database.epoch();
    scheduler
        .replica
        .restart_with_environment(clock.environment());
    let mut jobs = Jobs::open(&scheduler).await;
    tokio::select! {
        job = jobs.try_next() => panic!("delivered early: {job:?}"),
        _ = scheduler.wait_for_log("clock") => {}
    }
    assert_eq!(database.epoch(), epoch);

    clock.correct();
    scheduler.schedule_eventually(job("now")).await;
    assert_eq!(jobs.succeed().await, "now");
}
