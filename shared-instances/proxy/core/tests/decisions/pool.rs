use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use proptest::prelude::*;
use rstest::rstest;
use trilby_proxy_core::{
    endpoint::{Destination, Endpoint, State},
    pool::{Counts, Locality, Pool, REFUSED_BACKOFF, Unavailable},
};

/// Returns an arbitrary `Instant`. Reading the clock is the only way to create one.
#[expect(clippy::disallowed_methods, reason = "tests need an initial `Instant`")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

pub(crate) fn address(last: u8) -> Destination {
    SocketAddr::from(([10, 0, 0, last], 80)).into()
}

fn endpoint(last: u8, node: &str, zone: &str) -> Endpoint {
    Endpoint {
        node: Some(node.into()),
        zone: Some(zone.into()),
        ..Endpoint::bare(address(last))
    }
}

fn pool(endpoints: Vec<Endpoint>) -> Pool {
    let locality = Locality {
        node: Some("here".into()),
        zone: None,
        spill: 4,
    };
    let mut pool = Pool::new(locality, false);
    pool.update(endpoints);
    pool
}

fn equal_endpoints(count: u8) -> Pool {
    pool(
        (1..=count)
            .map(|last| Endpoint::bare(address(last)))
            .collect(),
    )
}

#[test]
fn equal_endpoints_are_used_round_robin() {
    let mut pool = equal_endpoints(3);
    let now = now();
    let mut order = Vec::new();
    for _ in 0..6 {
        let chosen = pool.choose(now).unwrap();
        pool.end(chosen);
        order.push(chosen);
    }
    assert_eq!(order, [1, 2, 3, 1, 2, 3].map(address));
}

#[test]
fn prefers_nearest_endpoint_until_it_spills_over() {
    let mut pool = pool(vec![
        endpoint(1, "there", "other"),
        endpoint(2, "beside", "zone"),
        endpoint(3, "here", "zone"),
    ]);
    let chosen: Vec<_> = (0..15).map(|_| pool.choose(now()).unwrap()).collect();
    // Each tier takes four more calls than the next farther one. Endpoints with equal cost
    // alternate.
    assert!(chosen[..4].iter().all(|chosen| *chosen == address(3)));
    let calls_to = |last| {
        chosen
            .iter()
            .filter(|chosen| **chosen == address(last))
            .count()
    };
    assert_eq!((calls_to(3), calls_to(2), calls_to(1)), (9, 5, 1));
}

#[test]
fn unready_pod_hosts_actors_only_while_no_pod_is_ready() {
    let with_state = |last, state| Endpoint {
        state,
        ..Endpoint::bare(address(last))
    };
    let owners = |states: [State; 2]| {
        let pool = pool(vec![with_state(1, states[0]), with_state(2, states[1])]);
        let mut owners: Vec<_> = (0..32)
            .map(|key| pool.owner(key, |_| true, now()))
            .collect();
        owners.dedup();
        owners
    };
    assert_eq!(owners([State::Unready, State::Ready]), [Ok(address(2))]);
    assert_eq!(
        owners([State::Unready, State::Terminating]),
        [Ok(address(1))]
    );
    assert_eq!(owners([State::Terminating; 2]), [Err(Unavailable::Empty)]);
}

#[rstest]
#[case::unready(State::Unready)]
#[case::terminating(State::Terminating)]
fn skips_endpoints_that_are_not_ready(#[case] state: State) {
    let mut pool = pool(vec![Endpoint {
        state,
        ..Endpoint::bare(address(1))
    }]);
    assert_eq!(pool.choose(now()), Err(Unavailable::Empty));
    assert!(
        pool.app_is_healthy(),
        "an app that is scaled to zero is healthy"
    );
}

#[test]
fn calls_in_flight_still_count_after_state_change() {
    let mut pool = equal_endpoints(2);
    let now = now();
    let busy = pool.choose(now).unwrap();
    assert_eq!(busy, address(1));
    let terminating = Endpoint {
        state: State::Terminating,
        ..Endpoint::bare(busy)
    };
    pool.update(vec![terminating, Endpoint::bare(address(2))]);
    assert_eq!(
        pool.counts(),
        Counts {
            ready: 1,
            unready: 0,
            terminating: 1
        }
    );
    pool.update((1..=2).map(|last| Endpoint::bare(address(last))).collect());
    // The first endpoint has a call in flight, so the next two calls go to the second.
    assert_eq!(pool.choose(now), Ok(address(2)));
    pool.end(address(2));
    assert_eq!(pool.choose(now), Ok(address(2)));
}

#[test]
fn backs_off_from_endpoint_that_refused_connection() {
    let mut pool = equal_endpoints(2);
    let now = now();
    pool.refused(address(1), now);
    for _ in 0..3 {
        assert_eq!(pool.choose(now), Ok(address(2)));
    }
    pool.refused(address(2), now + Duration::from_millis(1));
    let until = now + REFUSED_BACKOFF;
    assert_eq!(pool.choose(now), Err(Unavailable::Refusing { until }));
    assert_eq!(pool.choose(until), Ok(address(1)));
}

#[test]
fn refused_connection_does_not_change_owner() {
    let mut pool = equal_endpoints(5);
    let now = now();
    let owner = pool.owner(42, |_| true, now).unwrap();
    pool.refused(owner, now);
    let until = now + REFUSED_BACKOFF;
    assert_eq!(
        pool.owner(42, |_| true, now),
        Err(Unavailable::Refusing { until })
    );
    assert_eq!(pool.owner(42, |_| true, until), Ok(owner));
}

#[test]
fn checked_endpoint_is_used_only_when_healthy() {
    let mut pool = Pool::new(Locality::default(), true);
    let now = now();
    pool.update(vec![Endpoint::bare(address(1))]);
    assert_eq!(pool.choose(now), Err(Unavailable::Empty));
    assert!(!pool.app_is_healthy());
    assert!(pool.set_health(address(1), true));
    assert!(
        !pool.set_health(address(1), true),
        "the health did not change"
    );
    assert_eq!(pool.choose(now), Ok(address(1)));
    assert!(pool.app_is_healthy());
}

#[test]
fn new_pod_at_same_address_has_no_backoff() {
    let mut pool = equal_endpoints(2);
    let now = now();
    pool.refused(address(1), now);
    let another = Endpoint {
        name: "another".into(),
        ..Endpoint::bare(address(1))
    };
    pool.update(vec![another]);
    assert_eq!(pool.choose(now), Ok(address(1)));
}

proptest! {
    /// Checks the pool's choices for arbitrary sequences of calls. The pool must prefer an idle
    /// endpoint, and must never choose an endpoint with more than the average load.
    #[test]
    fn never_chooses_endpoint_above_average_load(count in 1u8..12, ends in prop::collection::vec(any::<Option<u8>>(), 1..200)) {
        let mut pool = equal_endpoints(count);
        let now = now();
        let mut running: Vec<Destination> = Vec::new();
        for end in ends {
            match end {
                Some(index) if !running.is_empty() => {
                    pool.end(running.swap_remove(usize::from(index) % running.len()));
                }
                _ => {
                    let load = |last| running.iter().filter(|at| **at == address(last)).count();
                    let idle = (1..=count).map(load).any(|load| load == 0);
                    let average = running.len().div_ceil(usize::from(count));
                    let chosen = pool.choose(now).unwrap();
                    let had = running.iter().filter(|at| **at == chosen).count();
                    let max_load = if idle { 0 } else { average };
                    prop_assert!(had <= max_load);
                    running.push(chosen);
                }
            }
        }
    }
}
