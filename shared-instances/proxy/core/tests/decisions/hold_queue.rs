use std::time::{Duration, Instant};

use trilby_proxy_core::{
    hold_queue::{Bounds, HoldError, HoldQueue, HoldTimer, REFUSED_TIMEOUT, Reason},
    pool::Unavailable,
};

use crate::pool::now;

const CALL: Duration = Duration::from_mins(1);
const ONCE: Duration = Duration::from_hours(1);
const EMPTY: Reason = Reason::Unavailable(Unavailable::Empty);

fn queue() -> HoldQueue {
    HoldQueue::new(Bounds {
        calls: 2,
        call: CALL,
        once: ONCE,
    })
}

fn refusing(until: Instant) -> Reason {
    Reason::Unavailable(Unavailable::Refusing { until })
}

#[test]
fn rejects_calls_when_full() {
    let mut queue = queue();
    assert_eq!(queue.enter(false), Ok(()));
    assert_eq!(queue.enter(false), Ok(()));
    assert_eq!(queue.enter(false), Err(HoldError::Full));
    assert_eq!(
        queue.enter(true),
        Ok(()),
        "one-time calls are exempt from the limit"
    );
    assert_eq!(queue.held(), 3);
    queue.leave();
    queue.leave();
    assert_eq!(queue.enter(false), Ok(()));
}

#[test]
fn held_call_times_out() {
    let queue = queue();
    let started = now();
    let wait = |once, after| queue.wait(&mut HoldTimer::new(once, started), EMPTY, started + after);
    assert_eq!(wait(false, Duration::ZERO), Ok(started + CALL));
    assert_eq!(wait(false, CALL), Err(HoldError::NoEndpoint));
    assert_eq!(wait(true, CALL), Ok(started + ONCE));
    assert_eq!(wait(true, ONCE), Err(HoldError::NoEndpoint));
}

#[test]
fn refused_timeout_starts_at_first_refused_connection() {
    let queue = queue();
    let started = now();
    let mut timer = HoldTimer::new(false, started);
    let woken = started + CALL / 2;
    let again = woken + Duration::from_secs(1);
    assert_eq!(queue.wait(&mut timer, refusing(again), woken), Ok(again));
    let end = woken + REFUSED_TIMEOUT;
    assert_eq!(
        queue.wait(&mut timer, refusing(end), end),
        Err(HoldError::Refused)
    );
    // Once the endpoints are removed, the call waits for new ones until its overall timeout.
    assert_eq!(queue.wait(&mut timer, EMPTY, end), Ok(started + CALL));
}

#[test]
fn call_to_busy_actor_times_out() {
    let queue = queue();
    let started = now();
    let mut timer = HoldTimer::new(false, started);
    let wait = queue.wait(&mut timer, Reason::ActorBusy, started + CALL);
    assert_eq!(wait, Err(HoldError::ActorBusy));
}
