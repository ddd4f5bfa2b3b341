//! Tests the limits of an API key, and how the requests of pods are recognized.

use std::time::Duration;

use http::HeaderMap;
use trilby_crds::api_key::Limits;
use trilby_proxy_core::{
    budget::{Budget, MAX_RESULTS, OverLimit},
    route::{
        ApiCall,
        WorkerCall::{Stream, Unary},
        api_call, is_invocation,
    },
};

use crate::pool::now;

/// An unmarked invocation of the app itself would look like one of daprd's startup requests.
#[test]
fn every_spelling_of_an_invocation_is_marked() {
    let basic = "Basic ZGFwci1hcHAtaWQ6Y2FydA==".parse().unwrap();
    assert!(is_invocation(
        "/x",
        &HeaderMap::from_iter([(http::header::AUTHORIZATION, basic)])
    ));
    assert!(is_invocation(
        "/v1.0/%69nvoke/cart/method/x",
        &HeaderMap::new()
    ));
}

#[test]
fn recognizes_shutdown_behind_an_encoded_slash() {
    assert_eq!(
        api_call("POST", "/v1.0/a%2Fb/../shutdown"),
        ApiCall::Shutdown
    );
}

#[test]
fn rejected_requests_do_not_use_up_the_rate() {
    let limits = Limits {
        requests_per_second: 100,
        concurrent: 1,
    };
    let mut budget = Budget::default();
    let start = now();
    let admitted = (0..10_000).filter(|millis| {
        let is_admitted = budget
            .begin(None, limits, start + Duration::from_millis(*millis))
            .is_ok();
        budget.end(None);
        is_admitted
    });
    // One burst, and then 100 requests in each of 10 seconds.
    assert_eq!(admitted.count(), 1_099);
    let later = start + Duration::from_mins(1);
    assert_eq!(budget.begin(None, limits, later), Ok(()));
    assert_eq!(
        budget.begin(None, limits, later),
        Err(OverLimit::Concurrency(1))
    );
}

#[test]
fn a_worker_connects_and_returns_results_while_its_key_is_at_the_lowest_limits() {
    let limits = Limits {
        requests_per_second: 1,
        concurrent: 1,
    };
    let mut budget = Budget::default();
    let start = now();
    let mut begin = |call| budget.begin(call, limits, start);
    assert_eq!(begin(None), Ok(()));
    assert_eq!(begin(Some(Stream)), Ok(()));
    assert_eq!(begin(Some(Stream)), Err(OverLimit::Workers(1)));
    assert!((0..MAX_RESULTS).all(|_| begin(Some(Unary)).is_ok()));
    assert_eq!(begin(Some(Unary)), Err(OverLimit::Results));
    budget.end(Some(Unary));
    assert_eq!(budget.begin(Some(Unary), limits, start), Ok(()));
}
