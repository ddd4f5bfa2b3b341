use std::time::{Duration, Instant};

use trilby_proxy_core::{
    hold_queue::{
        Bounds,
        CallKind::{Event, Once, Request},
        HoldError, HoldQueue, HoldTimer, REFUSED_TIMEOUT, Reason,
    },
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
    assert_eq!(queue.enter(Request), Ok(()));
    assert_eq!(queue.enter(Request), Ok(()));
    assert_eq!(queue.enter(Request), Err(HoldError::Full));
    assert_eq!(
        queue.enter(Once),
        Ok(()),
        "one-time calls are exempt from the limit"
    );
    assert_eq!(queue.held(), 3);
    queue.leave();
    queue.leave();
    assert_eq!(queue.enter(Request), Ok(()));
}

#[test]
fn held_call_times_out() {
    let queue = queue();
    let started = now();
    let wait = |kind, after| queue.wait(&mut HoldTimer::new(kind, started), EMPTY, started + after);
    assert_eq!(wait(Request, Duration::ZERO), Ok(started + CALL));
    assert_eq!(wait(Request, CALL), Err(HoldError::NoEndpoint));
    assert_eq!(wait(Once, CALL), Ok(started + ONCE));
    assert_eq!(wait(Once, ONCE), Err(HoldError::NoEndpoint));
}

#[test]
fn refused_timeout_starts_at_first_refused_connection() {
    let queue = queue();
    let started = now();
    let mut timer = HoldTimer::new(Request, started);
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
    let mut timer = HoldTimer::new(Request, started);
    let wait = queue.wait(&mut timer, Reason::ActorBusy, started + CALL);
    assert_eq!(wait, Err(HoldError::ActorBusy));
}

#[test]
fn event_is_never_rejected() {
    let mut queue = queue();
    assert!((0..5).all(|_| queue.enter(Event).is_ok()));
    let started = now();
    let mut timer = HoldTimer::new(Event, started);
    for waited in [Duration::ZERO, REFUSED_TIMEOUT, CALL, 100 * ONCE] {
        let now = started + waited;
        for reason in [EMPTY, Reason::ActorBusy, refusing(now + CALL)] {
            assert!(queue.wait(&mut timer, reason, now).unwrap() > now);
        }
        assert_eq!(queue.is_overdue(&timer, now), waited >= CALL);
    }
}
