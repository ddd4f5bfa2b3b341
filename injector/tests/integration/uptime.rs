//! Runs the injector for sixty simulated days.

use std::time::Duration;

use serde_json::json;
use trilby_fake_kube::{
    ApiServer, Sentry,
    uptime::{assert_certified, command_line, free_port, has_run_in_own_process, sixty_days},
};
use trilby_injector::{Flags, Settings, start_with};
use trilby_runtime::{Service, supervise};

const SENTRY: &str = "spiffe://td/ns/dapr-system/dapr-sentry";
const INJECTOR: &str = "spiffe://td/ns/dapr-system/dapr-injector";
pub(crate) const WEBHOOKS: &str =
    "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations";
const DAY: Duration = Duration::from_hours(24);

pub(crate) fn settings(sentry: &Sentry) -> Settings {
    let env = |name: &str| match name {
        "NAMESPACE" => Some("dapr-system".to_owned()),
        "SIDECAR_IMAGE" => Some("daprd:test".to_owned()),
        "DAPR_CONTROL_PLANE_TRUST_DOMAIN" => Some("td".to_owned()),
        "DAPR_SENTRY_ADDRESS" => Some(sentry.address.to_string()),
        _ => None,
    };
    Settings::read(&env, "", true).unwrap()
}

/// Starts sentry, and an API server that has the injector's webhook.
pub(crate) async fn cluster() -> (Sentry, ApiServer) {
    trilby_identity::install_crypto_provider();
    let (sentry, server) = Sentry::in_cluster(SENTRY, DAY).await;
    let webhook = json!({"name": "sidecar-injector.dapr.io", "clientConfig": {}});
    server.put(
        WEBHOOKS,
        json!({"metadata": {"name": "dapr-sidecar-injector"}, "webhooks": [webhook]}),
    );
    (sentry, server)
}

/// Returns the description and the flags of an injector that listens on `port`.
pub(crate) fn service(port: u16) -> (Service, Flags) {
    let port_flag = format!("--port={port}");
    let flags = command_line(&[&port_flag, "--listen-address=127.0.0.1"]);
    let flags: Flags = trilby_config::args::parse_from(flags).unwrap();
    let service = Service {
        name: "injector",
        flags: flags.process.clone(),
        routes: axum::Router::new(),
    };
    (service, flags)
}

/// Runs an injector until `test` has finished.
pub(crate) async fn with_injector(
    sentry: &Sentry,
    server: &ApiServer,
    test: impl Future<Output = ()>,
) {
    let (service, flags) = service(free_port());
    let settings = settings(sentry);
    let client = server.client();
    let start = |process| start_with(settings, client, flags, process);
    tokio::select! {
        result = supervise(service, start) => unreachable!("the injector exited: {result:?}"),
        () = test => {}
    }
}

#[tokio::test(start_paused = true)]
async fn resource_usage_is_stable_for_sixty_days() {
    if has_run_in_own_process() {
        return;
    }
    let (sentry, server) = cluster().await;
    let port = free_port();
    let anchors = sentry.anchors();
    let mut names = 0..;
    let (service, flags) = service(port);
    let settings = settings(&sentry);
    let client = server.client();
    let start = |process| start_with(settings, client, flags, process);
    sixty_days(&server, service, start, async || {
        let name = format!("shop-{}", names.next().unwrap());
        server.replace(
            "/api/v1/namespaces",
            vec![json!({"metadata": {"name": name}})],
        );
        assert_certified(port, INJECTOR, &anchors).await;
    })
    .await;
}
