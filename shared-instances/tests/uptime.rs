//! Simulates sixty days of uptime for a shared instance whose token is rotated daily.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

use serde_json::{Value, json};
use trilby_fake_kube::{
    ApiServer, Authority,
    uptime::{command_line, has_run_in_own_process, sixty_days},
};
use trilby_runtime::{BoxError, Process, Service};
use trilby_shared_instances::{Environment, Flags, start_with};

const TOKENS: &str = "/api/v1/namespaces/shop/secrets/cart-shared-token";

fn environment() -> Environment {
    let env = |name: &str| match name {
        "NAMESPACE" => Some("dapr-system".to_owned()),
        "SIDECAR_IMAGE" => Some("daprd:test".to_owned()),
        "SHARED_PROXY_IMAGE" => Some("proxy:test".to_owned()),
        _ => None,
    };
    Environment::read(&env, true).unwrap()
}

/// Returns the token that is issued to the app's new pods.
fn token(server: &ApiServer) -> Value {
    server.get(TOKENS).unwrap()["data"]["token"].clone()
}

#[tokio::test(start_paused = true)]
async fn resource_usage_is_stable_for_sixty_days() {
    if has_run_in_own_process() {
        return;
    }
    trilby_identity::install_crypto_provider();
    let server = ApiServer::new();
    server.put("/api/v1/namespaces", json!({"metadata": {"name": "shop"}}));
    let app = json!({"selector": {"app": "cart"}, "port": 80});
    server.put(
        "/apis/trilby.dev/v1alpha1/namespaces/shop/sharedinstances",
        json!({"metadata": {"name": "cart"}, "spec": {"app": app, "tokens": {"rotateAfter": "24h"}}}),
    );
    // Kubernetes creates this slice, from which the controller learns that the app has no sidecars.
    let labels =
        json!({"trilby.dev/instance": "cart", "kubernetes.io/service-name": "cart-sidecars"});
    server.put(
        "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices",
        json!({"metadata": {"name": "cart-sidecars", "labels": labels}, "addressType": "IPv4", "endpoints": []}),
    );
    let roots = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&roots, Authority::new().pem()).unwrap();
    let flags = command_line(&[
        &format!("--trust-anchors-file={}", roots.path().display()),
        "--disable-leader-election",
    ]);
    let flags: Flags = trilby_config::args::parse_from(flags).unwrap();
    let service = Service {
        name: "shared-instances",
        flags: flags.process.clone(),
        routes: axum::Router::new(),
    };
    let client = server.client();
    let start = async |process: Process| {
        start_with(environment(), client, &process, flags);
        Ok::<(), BoxError>(())
    };
    // Count the tokens instead of collecting them, because a growing list would look like a leak.
    let mut last = Value::Null;
    let mut tokens = 0;
    sixty_days(&server, service, start, async || {
        let token = token(&server);
        tokens += usize::from(token != last);
        last = token;
    })
    .await;
    assert!(tokens >= 30, "{tokens} tokens in 60 days");
}
