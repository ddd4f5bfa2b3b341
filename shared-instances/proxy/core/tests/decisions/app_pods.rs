//! Tests of the move from a shared instance to sidecars.

use trilby_proxy_core::{
    app_pods::AppPods,
    endpoint::{Endpoint, State},
};

use crate::pool::address;

fn pod(number: u8, state: State) -> Endpoint {
    Endpoint {
        state,
        ..Endpoint::bare(address(number))
    }
}

#[test]
fn last_pod_keeps_its_calls_only_if_sidecars_follow_it() {
    let mut app = AppPods::default();
    app.set_bound(vec![pod(1, State::Ready)]);
    app.set_bound(vec![pod(1, State::Terminating)]);
    app.set_sidecars(vec![pod(2, State::Unready)]);
    assert_eq!(app.endpoints(), [pod(1, State::Terminating)]);
    assert_eq!(app.successors(), []);

    app.set_sidecars(vec![pod(2, State::Ready)]);
    assert_eq!(app.endpoints(), [pod(1, State::Ready)]);
    assert_eq!(app.successors(), [address(2).address().unwrap()]);

    app.set_bound(Vec::new());
    assert_eq!(app.endpoints(), []);
    assert_eq!(app.successors().len(), 1);
}

#[test]
fn sidecars_are_no_successors_while_the_app_moves_to_the_instance() {
    let mut app = AppPods::default();
    app.set_sidecars(vec![pod(2, State::Ready)]);
    app.set_bound(Vec::new());
    assert_eq!(app.successors(), []);
    app.set_bound(vec![pod(1, State::Unready)]);
    assert_eq!(app.successors(), []);
}
