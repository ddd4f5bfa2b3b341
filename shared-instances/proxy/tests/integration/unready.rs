//! Tests of daprd's startup requests while no pod of the app is ready.

use std::sync::Arc;

use parking_lot::Mutex;
use rstest::rstest;
use trilby_proxy_core::endpoint::{Endpoint, State};

use crate::{
    backend::{Backend, reply},
    client::{Caller, Http},
    setup::{ForwarderOptions, forwarding},
};

#[rstest]
#[case::actors("GET", "/dapr/config")]
#[case::binding("OPTIONS", "/cron")]
#[tokio::test]
async fn request_is_repeated_until_the_app_has_warmed_up(#[case] method: &str, #[case] path: &str) {
    let statuses = Arc::new(Mutex::new(vec![200, 503]));
    let respond = move |_| std::future::ready(reply(statuses.lock().pop().unwrap(), "{}"));
    let app = Backend::start(respond).await;
    let pod = Endpoint {
        state: State::Unready,
        ..Endpoint::bare(app.address)
    };
    let options = ForwarderOptions {
        endpoints: vec![pod],
        ..ForwarderOptions::default()
    };
    let proxy = forwarding(options).await;
    let daprd = Caller::new(proxy.address, Http::One);
    assert_eq!(daprd.call(method, path, &[], "").await.status, 200);
    assert_eq!(app.requests().len(), 2);
}
