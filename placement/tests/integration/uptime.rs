//! Checks that placement's resource usage stays stable over sixty simulated days.

use std::{sync::Arc, time::Duration};

use trilby_fake_kube::{
    ApiServer, Authority, Sentry,
    uptime::{command_line, free_port, has_run_in_own_process, hold_clock, sixty_days},
};
use trilby_identity::{Identity, channel, tls};
use trilby_placement::{Flags, Placement};
use trilby_proto::placement::v1::placement_client::PlacementClient;

use crate::common::{Client, host};

const SENTRY: &str = "spiffe://td/ns/default/dapr-sentry";
const PLACEMENT: &str = "spiffe://td/ns/default/dapr-placement";
const APP: &str = "spiffe://td/ns/default/app";
const DAY: Duration = Duration::from_hours(24);

/// Connects a sidecar that hosts actors, waits for its table, and disconnects.
async fn visit(port: u16, authority: &Authority, name: &str) {
    let _held = hold_clock();
    let identity = Identity::empty();
    identity.set(authority.svid(APP));
    let tls = tls::client(
        Some(&identity),
        &authority.anchors(),
        PLACEMENT.parse().unwrap(),
    )
    .unwrap();
    let address = format!("127.0.0.1:{port}");
    let channel = channel(&address, Some(tls), Duration::from_secs(3)).await;
    let mut placement = PlacementClient::new(channel.unwrap());
    let mut client = Client::open(&mut placement, host(name, &[name]))
        .await
        .unwrap();
    client.settled(&[name]).await;
}

#[tokio::test(start_paused = true)]
async fn resource_usage_is_stable_for_sixty_days() {
    if has_run_in_own_process() {
        return;
    }
    trilby_identity::install_crypto_provider();
    let authority = Arc::new(Authority::new());
    let sentry = Sentry::start(Arc::clone(&authority), SENTRY, DAY, 0).await;
    let roots = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&roots, authority.pem()).unwrap();
    let port = free_port();
    let flags = command_line(&[
        &format!("--port={port}"),
        &format!(
            "--initial-cluster=dapr-placement-0=127.0.0.1:{}",
            free_port()
        ),
        &format!("--sentry-address={}", sentry.address),
        &format!("--trust-anchors-file={}", roots.path().display()),
        "--listen-address=127.0.0.1",
        "--trust-domain=td",
        "--tls-enabled",
    ]);
    let flags: Flags = trilby_config::args::parse_from(flags).unwrap();
    let placement = Placement::new(flags);
    let service = placement.service();
    let mut names = 0..;
    let start = |process| placement.start(process);
    sixty_days(&ApiServer::new(), service, start, async || {
        let name = format!("host-{}", names.next().unwrap());
        visit(port, &authority, &name).await;
    })
    .await;
}
