use trilby_proxy_core::actors::{
    Actors,
    CallStep::{Move, Send, Wait},
    Turn::{Deactivation, New, Reentrant},
};

use crate::pool::address;

const ACTOR: u64 = 1;

#[test]
fn calls_go_to_the_owner() {
    let mut actors = Actors::default();
    assert_eq!(actors.begin(ACTOR, address(1), New), Send(address(1)));
    assert_eq!(actors.begin(2, address(2), New), Send(address(2)));
}

#[test]
fn move_waits_for_calls_in_flight_and_deactivation() {
    let mut actors = Actors::default();
    actors.begin(ACTOR, address(1), New);
    assert_eq!(actors.begin(ACTOR, address(2), New), Wait);
    assert!(actors.done(ACTOR, New));
    assert_eq!(
        actors.begin(ACTOR, address(2), New),
        Move { from: address(1) }
    );
    assert_eq!(
        actors.begin(ACTOR, address(2), New),
        Wait,
        "calls wait while the actor moves"
    );
    actors.moved(ACTOR, Some(address(2)));
    assert_eq!(actors.begin(ACTOR, address(2), New), Send(address(2)));
}

#[test]
fn canceled_move_is_repeated() {
    let mut actors = Actors::default();
    actors.begin(ACTOR, address(1), New);
    actors.done(ACTOR, New);
    actors.begin(ACTOR, address(2), New);
    actors.moved(ACTOR, None);
    assert_eq!(
        actors.begin(ACTOR, address(2), New),
        Move { from: address(1) }
    );
}

#[test]
fn reentrant_calls_stay_at_old_endpoint() {
    let mut actors = Actors::default();
    actors.begin(ACTOR, address(1), Reentrant);
    assert_eq!(actors.begin(ACTOR, address(2), Reentrant), Send(address(1)));
    assert!(
        !actors.done(ACTOR, Reentrant),
        "one call is still in flight"
    );
    assert!(actors.done(ACTOR, Reentrant));
    let next = actors.begin(ACTOR, address(2), Reentrant);
    assert_eq!(next, Move { from: address(1) });
}

#[test]
fn deactivation_goes_to_hosting_endpoint() {
    let mut actors = Actors::default();
    actors.begin(ACTOR, address(1), New);
    actors.done(ACTOR, New);
    assert_eq!(
        actors.begin(ACTOR, address(2), Deactivation),
        Send(address(1))
    );
    assert!(actors.done(ACTOR, Deactivation));
    assert_eq!(
        actors.begin(ACTOR, address(2), New),
        Send(address(2)),
        "a deactivated actor needs no move"
    );
}

#[test]
fn forgets_idle_actors_of_removed_endpoints() {
    let mut actors = Actors::default();
    actors.begin(ACTOR, address(1), New);
    actors.retain(|_| false);
    assert_eq!(
        actors.begin(ACTOR, address(2), New),
        Wait,
        "the actor still has a call in flight"
    );
    actors.done(ACTOR, New);
    actors.retain(|listed| listed != address(1));
    assert_eq!(actors.begin(ACTOR, address(2), New), Send(address(2)));
}

#[test]
fn forgets_idle_actors_when_there_are_too_many() {
    let mut actors = Actors::with_capacity(2);
    actors.begin(1, address(1), New);
    actors.begin(2, address(1), New);
    actors.done(2, New);
    actors.begin(3, address(1), New);
    assert_eq!(
        actors.begin(1, address(2), New),
        Wait,
        "a busy actor is kept"
    );
    assert_eq!(
        actors.begin(2, address(2), New),
        Send(address(2)),
        "an idle actor is evicted"
    );
}
