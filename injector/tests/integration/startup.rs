//! Checks that the injector admits no pod before it has read its settings from the API server.

use std::time::Duration;

use rstest::rstest;
use tokio::{
    sync::oneshot,
    time::{Instant, sleep},
};
use trilby_fake_kube::{Reaction, uptime::free_port};
use trilby_injector::start_with;
use trilby_runtime::supervise;

use crate::uptime::{cluster, service, settings};

const OUTAGE: Duration = Duration::from_mins(5);

/// The list of namespaces fails with `code` during the outage. An installation with Dapr's RBAC rules
/// never gets the list, so 403 must not delay it.
#[rstest]
#[case::overloaded(429, true)]
#[case::failing(500, true)]
#[case::forbidden(403, false)]
#[tokio::test(start_paused = true)]
async fn waits_for_the_namespaces_unless_it_may_not_list_them(
    #[case] code: u16,
    #[case] waits: bool,
) {
    let reaction = move || rejection(code);
    let delay = startup_delay("/api/v1/namespaces", OUTAGE, reaction).await;
    assert_eq!(delay >= OUTAGE, waits);
}

/// The injector must neither exit, nor assume that mTLS is enabled. The code `None` means
/// that the API server does not respond.
#[rstest]
#[tokio::test(start_paused = true)]
async fn waits_until_each_setting_is_known(
    #[values("/api/v1/serviceaccounts", "/configurations/daprsystem")] path: &'static str,
    #[values(Some(403), Some(429), Some(500), None)] code: Option<u16>,
) {
    let outage = Duration::from_mins(1);
    let reaction = move || code.map_or(Reaction::Silence, rejection);
    assert!(startup_delay(path, outage, reaction).await >= outage);
}

const fn rejection(code: u16) -> Reaction {
    let retry_after = None;
    Reaction::Reject { code, retry_after }
}

/// Returns the time until the injector listens, if requests for `path` fail at first.
async fn startup_delay(
    path: &'static str,
    outage: Duration,
    reaction: impl Fn() -> Reaction + Send + Sync + 'static,
) -> Duration {
    let (sentry, server) = cluster().await;
    let started = Instant::now();
    server.react(move |request| {
        (request.path.ends_with(path) && started.elapsed() < outage).then(&reaction)
    });
    let (service, flags) = service(free_port());
    let (sender, listening) = oneshot::channel();
    let settings = settings(&sentry);
    let client = server.client();
    let running = supervise(service, async move |process| {
        let result = start_with(settings, client, flags, process).await;
        sender
            .send(result.is_ok().then(|| started.elapsed()))
            .unwrap();
        result
    });
    tokio::select! {
        result = running => unreachable!("the injector exited: {result:?}"),
        () = sleep(outage * 2) => unreachable!("the injector did not start"),
        delay = listening => delay.unwrap().unwrap(),
    }
}
