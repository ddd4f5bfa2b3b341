//! Tests writing a webhook's CA bundle against an in-memory API server, in simulated time.

use std::time::Duration;

use k8s_openapi::api::admissionregistration::v1::MutatingWebhookConfiguration;
use serde_json::json;
use tokio::time::sleep;
use trilby_fake_kube::{ApiServer, Reaction};
use trilby_identity::TrustAnchors;
use trilby_identity_core::TrustBundle;
use trilby_k8s::{keep_ca_bundle, webhook_patch};

const WEBHOOKS: &str = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations";
const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_hours(1);

/// Creates or replaces the webhook configuration, without a CA bundle.
fn replace(server: &ApiServer) {
    let webhooks = json!([{"name": "a", "clientConfig": {}}]);
    let configuration = json!({"metadata": {"name": "injector"}, "webhooks": webhooks});
    server.put(WEBHOOKS, configuration);
}

fn has_bundle(server: &ApiServer) -> bool {
    let configuration = server.get(&format!("{WEBHOOKS}/injector")).unwrap();
    let bundle = configuration["webhooks"][0]["clientConfig"]["caBundle"].as_str();
    bundle.is_some_and(|bundle| bundle.starts_with("LS0tLS1CRUdJTi"))
}

/// Returns the number of writes since the last call.
fn writes(server: &ApiServer) -> usize {
    let requests = server.take_requests().into_iter();
    requests.filter(|request| request.method == "PATCH").count()
}

/// Starts a replica that trusts a root certificate of its own.
#[expect(clippy::disallowed_methods, reason = "the task stops with the test")]
fn start_replica(server: &ApiServer) {
    let certified = rcgen::generate_simple_self_signed(vec!["root".into()]).unwrap();
    let bundle = TrustBundle::from_pem(certified.cert.pem()).unwrap();
    tokio::spawn(keep_ca_bundle::<MutatingWebhookConfiguration>(
        server.client(),
        "injector",
        TrustAnchors::fixed(bundle).unwrap(),
        webhook_patch,
        |_| (),
    ));
}

#[tokio::test(start_paused = true)]
async fn repairs_each_replacement_and_leaves_an_intact_object_alone() {
    let server = ApiServer::new();
    start_replica(&server);
    sleep(SECOND).await;
    server.take_requests();
    for _ in 0..8 {
        replace(&server);
        sleep(SECOND).await;
        assert!(has_bundle(&server));
        assert_eq!(writes(&server), 1);
    }
    server.take_requests();
    sleep(HOUR).await;
    assert_eq!(writes(&server), 0);
}

#[tokio::test(start_paused = true)]
async fn retries_a_rejected_write() {
    let server = ApiServer::new();
    replace(&server);
    server.react(|request| {
        let rejection = Reaction::Respond(403, json!({"code": 403}));
        (request.method == "PATCH").then_some(rejection)
    });
    start_replica(&server);
    sleep(60 * SECOND).await;
    assert!(!has_bundle(&server));
    server.react(|_| None);
    sleep(10 * SECOND).await;
    assert!(has_bundle(&server));
}

#[tokio::test(start_paused = true)]
async fn writers_that_disagree_slow_down() {
    let server = ApiServer::new();
    replace(&server);
    start_replica(&server);
    start_replica(&server);
    sleep(60 * SECOND).await;
    server.take_requests();
    sleep(60 * SECOND).await;
    let writes = writes(&server);
    assert!((1..=26).contains(&writes), "{writes} writes in a minute");
}
