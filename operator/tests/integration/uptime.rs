//! Runs the whole operator: under a burst of calls, and for sixty days of simulated time.

use std::time::Duration;

use serde_json::{Value, json};
use trilby_fake_kube::{
    ApiServer, RawClient, Sentry,
    uptime::{
        assert_certified, command_line, free_port, has_run_in_own_process, sixty_days, when_ready,
    },
};
use trilby_identity::{dial, tls};
use trilby_operator::{Flags, start_with};
use trilby_runtime::Service;

const SENTRY: &str = "spiffe://td/ns/dapr-system/dapr-sentry";
const OPERATOR: &str = "spiffe://td/ns/dapr-system/dapr-operator";
const DAY: Duration = Duration::from_hours(24);

fn flags(port: u16) -> Flags {
    let port = format!("--port={port}");
    let flags = command_line(&[
        &port,
        "--listen-address=127.0.0.1",
        "--webhook-server-listen-address=127.0.0.1",
        "--disable-leader-election",
        "--watch-interval=1m",
    ]);
    Flags {
        webhook_server_port: 0,
        ..trilby_config::args::parse_from(flags).unwrap()
    }
}

fn service(flags: &Flags) -> Service {
    Service {
        name: "operator",
        flags: flags.process.clone(),
        routes: axum::Router::new(),
    }
}

fn annotations() -> Value {
    json!({"dapr.io/enabled": "true", "dapr.io/app-id": "cart"})
}

/// Deploys a release of an app. Each release replaces the pod and the Component.
fn deploy(server: &ApiServer, release: u32) {
    let name = format!("cart-{release}");
    let pod = json!({
        "metadata": {"name": name, "annotations": annotations()},
        "spec": {"containers": [{"name": "cart"}, {"name": "daprd"}]},
        "status": {"phase": "Running"},
    });
    server.replace("/api/v1/namespaces/shop/pods", vec![pod]);
    server.replace(
        "/apis/dapr.io/v1alpha1/namespaces/shop/components",
        vec![json!({"metadata": {"name": name}, "spec": {"type": "state.redis", "version": "v1"}})],
    );
}

#[tokio::test]
async fn full_windows_of_small_messages_do_not_close_the_connection() {
    trilby_identity::install_crypto_provider();
    let (sentry, server) = Sentry::in_cluster(SENTRY, DAY).await;
    let port = free_port();
    let flags = flags(port);
    let service = service(&flags);
    let start = |process| start_with("dapr-system".to_owned(), server.client(), process, flags);
    when_ready(service, start, async || {
        let identity = sentry.identity("spiffe://td/ns/shop/cart");
        let tls = tls::client(
            Some(&identity),
            &sentry.anchors(),
            OPERATOR.parse().unwrap(),
        );
        let socket = dial(&format!("127.0.0.1:{port}"), Some(&tls.unwrap())).await;
        let mut client = RawClient::handshake(socket.unwrap()).await;
        let path = "/dapr.proto.operator.v1.Operator/ComponentUpdate";
        assert_eq!(client.fill_windows(path, 0).await, 1_000);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn resource_usage_is_stable_for_sixty_days() {
    if has_run_in_own_process() {
        return;
    }
    trilby_identity::install_crypto_provider();
    let (sentry, server) = Sentry::in_cluster(SENTRY, DAY).await;
    server.put(
        "/apis/apps/v1/namespaces/shop/deployments",
        json!({"metadata": {"name": "cart"}, "spec": {
            "selector": {"matchLabels": {"app": "cart"}},
            "template": {
                "metadata": {"labels": {"app": "cart"}, "annotations": annotations()},
                "spec": {"containers": [{"name": "cart", "image": "cart"}]},
            },
        }}),
    );
    let port = free_port();
    let anchors = sentry.anchors();
    let mut releases = 0..;
    let flags = flags(port);
    let service = service(&flags);
    let client = server.client();
    let start = |process| start_with("dapr-system".to_owned(), client, process, flags);
    sixty_days(&server, service, start, async || {
        deploy(&server, releases.next().unwrap());
        assert_certified(port, OPERATOR, &anchors).await;
    })
    .await;
    let service = server.get("/api/v1/namespaces/shop/services/cart-dapr");
    assert!(service.is_some());
}
