//! Tests with apps that respond late or never.

use std::{sync::Arc, time::Duration};

use rstest::rstest;
use tokio::{sync::Notify, time::timeout};

use crate::{
    backend::Backend,
    client::{Caller, Http},
    setup::{forwarder_for, until},
};

/// The deadline that the simulated daprd applies to its calls.
const DEADLINE: Duration = Duration::from_millis(100);

/// Checks that the proxy discards the app's late response to a canceled call. That response must
/// not be returned for the next call. Because daprd canceled the first call, that call was never
/// acknowledged.
#[rstest]
#[tokio::test]
async fn late_response_is_not_returned_for_next_call(#[values(Http::One, Http::Two)] http: Http) {
    let go = Arc::new(Notify::new());
    let app = Backend::slow(&go, "answer").await;
    let proxy = forwarder_for(&[app.address]).await;
    let caller = Caller::new(proxy.address, http);
    for round in 1..=5 {
        let call = timeout(DEADLINE, caller.get("/slow")).await;
        assert!(call.is_err(), "the call times out while the app is blocked");
        go.notify_waiters();
        let next = caller.get("/quick").await;
        assert_eq!(
            (next.status.as_u16(), &next.body[..]),
            (200, &b"answer"[..])
        );
        assert_eq!(app.requests().len(), 2 * round, "no request is retried");
    }
}

#[rstest]
#[tokio::test]
async fn unresponsive_pod_gets_at_most_its_share_of_calls(
    #[values(Http::One, Http::Two)] http: Http,
) {
    let never = Backend::slow(&Arc::new(Notify::new()), "").await;
    let healthy = Backend::echo().await;
    let proxy = forwarder_for(&[never.address, healthy.address]).await;
    let caller = Caller::new(proxy.address, http);
    let stuck: Vec<_> = (0..40)
        .map(|_| {
            let caller = caller.clone();
            tokio::spawn(async move { caller.get("/slow").await.status.as_u16() })
        })
        .collect();
    // Some calls are stuck at the unresponsive pod, and the others went to the healthy pod.
    until("all calls have arrived", async || {
        let answered = stuck.iter().filter(|call| call.is_finished()).count();
        answered + never.requests().len() == stuck.len()
    })
    .await;
    assert!((1..=20).contains(&never.requests().len()));
    for _ in 0..20 {
        assert_eq!(
            timeout(Duration::from_secs(5), caller.get("/quick"))
                .await
                .unwrap()
                .status,
            207
        );
    }
    for call in stuck {
        call.abort();
    }
}
