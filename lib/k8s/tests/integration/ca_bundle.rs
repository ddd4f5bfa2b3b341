//! Tests writing a webhook's CA bundle against an in-memory API server.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use k8s_openapi::api::admissionregistration::v1::MutatingWebhookConfiguration;
use kube::Api;
use serde_json::json;
use tokio::time::timeout;
use trilby_identity::TrustAnchors;
use trilby_identity_core::TrustBundle;
use trilby_k8s::{keep_ca_bundle, testing::scripted_api, webhook_patch};

#[tokio::test(start_paused = true)]
async fn retries_until_written_then_rewrites_periodically() {
    let count = AtomicUsize::new(0);
    // The webhook configuration only exists from the third attempt on.
    let script = scripted_api(move |_, path| {
        let prefix = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations/";
        assert_eq!(path.strip_prefix(prefix), Some("injector"));
        let exists = count.fetch_add(1, Ordering::Relaxed) >= 2;
        (if exists { 200 } else { 404 }, json!({"code": 404}))
    });
    let certified = rcgen::generate_simple_self_signed(vec!["root".into()]).unwrap();
    let bundle = TrustBundle::from_pem(certified.cert.pem()).unwrap();
    let anchors = TrustAnchors::fixed(bundle).unwrap();
    let api = Api::<MutatingWebhookConfiguration>::all(script.client());
    let attempts = AtomicUsize::new(0);
    let successes = AtomicUsize::new(0);
    let keeping = keep_ca_bundle(api, "injector", anchors, webhook_patch, |result| {
        attempts.fetch_add(1, Ordering::Relaxed);
        successes.fetch_add(usize::from(result.is_ok()), Ordering::Relaxed);
    });
    assert!(timeout(Duration::from_secs(45), keeping).await.is_err());
    assert_eq!((attempts.into_inner(), successes.into_inner()), (4, 2));
    let bodies = script.bodies();
    assert_eq!(bodies[0][0]["path"], "/webhooks/0/clientConfig/caBundle");
    assert!(
        bodies[0][0]["value"]
            .as_str()
            .unwrap()
            .starts_with("LS0tLS1CRUdJTi")
    );
    assert!(bodies.iter().all(|body| *body == bodies[0]));
}
