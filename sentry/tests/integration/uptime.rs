//! Runs the whole service: under a burst of calls, and for sixty simulated days, during which the CA
//! is rotated several times.

use std::time::Duration;

use futures::{FutureExt, future::BoxFuture};
use rcgen::{CertificateParams, KeyPair};
use rustls_pki_types::PrivateKeyDer;
use serde_json::json;
use trilby_fake_kube::{
    ApiServer, RawClient, Reaction,
    uptime::{command_line, free_port, has_run_in_own_process, hold_clock, sixty_days, when_ready},
};
use trilby_identity::{Svid, TrustAnchors, channel, dial, tls};
use trilby_identity_core::{TrustBundle, TrustDomain};
use trilby_proto::sentry::v1::{SignCertificateRequest, ca_client::CaClient};
use trilby_runtime::{Process, Service};
use trilby_sentry::{flags::Flags, start::start_with};
use trilby_sentry_core::validator::kubernetes::ControlPlane;

const SENTRY_ID: &str = "spiffe://td/ns/dapr-system/dapr-sentry";
const TRUST_BUNDLE: &str = "/api/v1/namespaces/dapr-system/configmaps/dapr-trust-bundle";
const TOKEN: &str = r#"{"kubernetes.io":{"pod":{"name":"cart"}}}"#;

/// Returns an API server with the objects that the Helm chart creates, and a pod with a valid
/// token.
fn cluster() -> ApiServer {
    let server = ApiServer::new();
    let bundle = json!({"metadata": {"name": "dapr-trust-bundle"}});
    for kind in ["secrets", "configmaps"] {
        let path = format!("/api/v1/namespaces/dapr-system/{kind}");
        server.put(&path, bundle.clone());
    }
    let path = "/apis/dapr.io/v1alpha1/namespaces/dapr-system/configurations";
    let spec = json!({"mtls": {"enabled": true}});
    server.put(
        path,
        json!({"metadata": {"name": "daprsystem"}, "spec": spec}),
    );
    let metadata = json!({"name": "cart", "annotations": {"dapr.io/app-id": "cart"}});
    let spec = json!({"serviceAccountName": "cart", "containers": []});
    let pod = json!({"metadata": metadata, "spec": spec});
    server.put("/api/v1/namespaces/shop/pods", pod);
    server.react(|request| {
        let user = json!({"username": "system:serviceaccount:shop:cart"});
        let review = json!({"status": {"authenticated": true, "user": user}});
        let is_review = request.path.ends_with("/tokenreviews");
        is_review.then_some(Reaction::Respond(201, review))
    });
    server
}

/// Returns the roots that a newly started sidecar would receive.
fn published(server: &ApiServer) -> TrustBundle {
    let bundle = server.get(TRUST_BUNDLE).unwrap();
    TrustBundle::from_pem(bundle["data"]["ca.crt"].as_str().unwrap()).unwrap()
}

/// Requests a certificate in the same way as a sidecar. The client trusts the root certificates in
/// `roots`.
async fn sign(port: u16, roots: TrustBundle) -> Svid {
    let _held = hold_clock();
    let anchors = TrustAnchors::fixed(roots).unwrap();
    let tls = tls::client(None, &anchors, SENTRY_ID.parse().unwrap()).unwrap();
    let address = format!("127.0.0.1:{port}");
    let channel = channel(&address, Some(tls), Duration::from_secs(3)).await;
    let key = KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();
    let csr = CertificateParams::default().serialize_request(&key);
    let request = SignCertificateRequest {
        id: "cart".to_owned(),
        namespace: "shop".to_owned(),
        token: TOKEN.to_owned(),
        certificate_signing_request: csr.unwrap().pem().unwrap().into_bytes(),
        ..SignCertificateRequest::default()
    };
    let mut sentry = CaClient::new(channel.unwrap());
    let response = sentry.sign_certificate(request).await.unwrap();
    let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
    Svid::from_pem(&response.into_inner().workload_certificate, &key).unwrap()
}

/// Returns the service, and the function that starts it on `port`.
fn sentry(
    server: &ApiServer,
    port: u16,
) -> (
    Service,
    impl FnOnce(Process) -> BoxFuture<'static, anyhow::Result<()>>,
) {
    trilby_identity::install_crypto_provider();
    let own = format!("--port={port}");
    let flags = command_line(&[
        &own,
        "--listen-address=127.0.0.1",
        "--mode=kubernetes",
        "--root-lifetime=480h",
        "--root-rotation-interval=240h",
    ]);
    let flags: Flags = trilby_config::args::parse_from(flags).unwrap();
    let service = Service {
        name: "sentry",
        flags: flags.process.clone(),
        routes: axum::Router::new(),
    };
    let own = ControlPlane {
        namespace: "dapr-system".to_owned(),
        trust_domain: TrustDomain::new("td").unwrap(),
    };
    let client = Some(server.client());
    (service, |process| {
        start_with(own, client, flags, process).boxed()
    })
}

#[tokio::test]
async fn full_windows_of_small_messages_do_not_close_the_connection() {
    let server = cluster();
    let port = free_port();
    let (service, start) = sentry(&server, port);
    when_ready(service, start, async || {
        let anchors = TrustAnchors::fixed(published(&server)).unwrap();
        let tls = tls::client(None, &anchors, SENTRY_ID.parse().unwrap()).unwrap();
        let socket = dial(&format!("127.0.0.1:{port}"), Some(&tls)).await;
        let mut client = RawClient::handshake(socket.unwrap()).await;
        let path = "/dapr.proto.sentry.v1.CA/SignCertificate";
        assert!(client.fill_windows(path, 0).await >= 100);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn resource_usage_is_stable_for_sixty_days() {
    if has_run_in_own_process() {
        return;
    }
    let server = cluster();
    let port = free_port();
    let (service, start) = sentry(&server, port);
    let mut roots = None;
    let mut changes = 0;
    sixty_days(&server, service, start, async || {
        let published = published(&server);
        let certificate = sign(port, published.clone()).await;
        let remaining = certificate
            .not_after()
            .duration_since(trilby_runtime::now().into());
        assert!(remaining.unwrap() > Duration::from_hours(23));
        changes += usize::from(roots.replace(published.clone()) != Some(published));
    })
    .await;
    assert!(changes > 2, "the CA was rotated too few times");
}
