//! Checks that the injector admits no pod before it knows the defaults of the namespaces.

use std::time::Duration;

use rstest::rstest;
use tokio::{
    sync::oneshot,
    time::{Instant, sleep},
};
use trilby_faults::{Reaction, uptime::free_port};
use trilby_injector::start_with;
use trilby_runtime::supervise;

use crate::uptime::{cluster, service, settings};

const OUTAGE: Duration = Duration::from_mins(5);

/// The list of namespaces fails with `code` during the outage. An installation with namespaced RBAC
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
    let (sentry, server) = cluster().await;
    let started = Instant::now();
    server.react(move |request| {
        let fails = request.path == "/api/v1/namespaces" && started.elapsed() < OUTAGE;
        let retry_after = None;
        fails.then_some(Reaction::Reject { code, retry_after })
    });
    let (service, flags) = service(free_port());
    let (sender, listening) = oneshot::channel();
    let settings = settings(&sentry);
    let client = server.client();
    let running = supervise(service, async move |process| {
        let result = start_with(settings, client, flags, process).await;
        sender.send(started.elapsed()).unwrap();
        result
    });
    tokio::select! {
        result = running => unreachable!("the injector exited: {result:?}"),
        () = sleep(OUTAGE * 2) => unreachable!("the injector did not start"),
        delay = listening => assert_eq!(delay.unwrap() >= OUTAGE, waits),
    }
}
