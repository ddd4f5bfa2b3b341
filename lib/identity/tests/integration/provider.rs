//! Tests trust anchor reloading and the sentry client. The client connects to a CA over a real
//! socket.

use std::{sync::Arc, time::Duration};

use kube::client::Body;
use serde_json::json;
use tokio_util::sync::CancellationToken;
use trilby_fake_kube::{Authority, Sentry};
use trilby_identity::{KeyKind, Provider, Request, TrustAnchors};
use trilby_identity_core::{TrustBundle, TrustDomain};
use trilby_runtime::now;

const SENTRY: &str = "spiffe://td/ns/dapr-system/dapr-sentry";
const LIFE: Duration = Duration::from_hours(24);

async fn sentry(rejections: u32) -> Sentry {
    trilby_identity::install_crypto_provider();
    Sentry::start(Arc::default(), SENTRY, LIFE, rejections).await
}

fn provider(sentry: &Sentry, key: KeyKind) -> Provider {
    let request = Request {
        app_id: "dapr-operator",
        namespace: "dapr-system".into(),
        trust_domain: TrustDomain::new("td").unwrap(),
        sentry_address: sentry.address.to_string(),
        key,
        kubernetes: false,
        token_file: None,
    };
    Provider::new(request, sentry.anchors()).unwrap()
}

#[tokio::test]
async fn obtains_rsa_identity_after_a_rejection() {
    let sentry = sentry(1).await;
    let provider = provider(&sentry, KeyKind::Rsa2048);
    let identity = provider.identity();
    tokio::select! {
        () = identity.ready() => {}
        () = provider.run(CancellationToken::new()) => panic!("the provider exited"),
    }
    let id = identity.current().unwrap().spiffe_id().to_string();
    assert_eq!(id, "spiffe://td/ns/dapr-system/dapr-operator");
    assert_eq!(sentry.request_count(), 2);
}

/// How far the test advances the paused clock at a time. The clock keeps advancing while a
/// connection is being established, so this value must be shorter than the connect timeout.
const STEP: Duration = Duration::from_secs(2);

#[tokio::test(start_paused = true)]
async fn renews_at_half_of_the_lifetime() {
    let sentry = sentry(0).await;
    let provider = provider(&sentry, KeyKind::Ed25519);
    let identity = provider.identity();
    let three_days = async {
        identity.ready().await;
        for _ in 0..3 * LIFE.as_secs() / STEP.as_secs() {
            tokio::time::sleep(STEP).await;
            let end = identity.current().unwrap().not_after();
            assert!(end.duration_since(now().into()).unwrap() >= LIFE / 2);
        }
    };
    tokio::select! {
        () = three_days => {}
        () = provider.run(CancellationToken::new()) => panic!("the provider exited"),
    }
    assert_eq!(sentry.request_count(), 7);
}

#[tokio::test]
async fn anchors_reload_after_symlink_swap_and_ignore_invalid_content() {
    let first = Authority::new().pem();
    let second = Authority::new().pem();
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let path = folder.path().join("ca.crt");
    let anchors = TrustAnchors::follow(&path);
    let publish = |pem: &str| {
        // Like the kubelet, write a new file and then atomically replace the symlink.
        let fresh = folder.path().join(format!("data-{}", pem.len()));
        std::fs::write(&fresh, pem).unwrap();
        let link = folder.path().join("link");
        std::os::unix::fs::symlink(&fresh, &link).unwrap();
        std::fs::rename(&link, &data).unwrap();
    };
    std::os::unix::fs::symlink(&data, &path).unwrap();
    let test = async {
        assert!(anchors.current().is_none());
        publish(&first);
        let seen = anchors.ready().await;
        publish("nonsense");
        publish(&format!("{first}{second}"));
        let both = anchors.changed(&seen).await;
        assert_eq!(both.certificates().len(), 2);
        publish("nonsense");
        tokio::time::sleep(Duration::from_millis(1500)).await;
        assert_eq!(anchors.current().unwrap(), both);
    };
    tokio::select! {
        () = test => {}
        () = anchors.clone().run(CancellationToken::new()) => panic!("the trust anchor task exited"),
    }
    assert!(TrustBundle::from_pem(second).is_ok());
}

/// Checks that the trust anchors are read from the `ConfigMap` while the mounted file is empty. The
/// file is empty on a first install, because the kubelet creates the volume before sentry publishes
/// the trust anchors.
#[tokio::test]
async fn anchors_fall_back_to_config_map_while_file_is_empty() {
    let published = Authority::new().pem();
    let mounted = Authority::new().pem();
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("ca.crt");
    std::fs::write(&path, "").unwrap();
    let body = json!({"metadata": {"name": "dapr-trust-bundle"}, "data": {"ca.crt": &published}});
    let api = tower::service_fn(move |request: http::Request<Body>| {
        let expected = "/api/v1/namespaces/dapr-system/configmaps/dapr-trust-bundle";
        assert_eq!(request.uri().path(), expected);
        std::future::ready(Ok::<_, std::io::Error>(http::Response::new(Body::from(
            body.to_string().into_bytes(),
        ))))
    });
    let client = kube::Client::new(api, "default");
    let anchors = TrustAnchors::follow(&path).or_config_map(client, "dapr-system");
    let test = async {
        let seen = anchors.ready().await;
        assert_eq!(*seen, TrustBundle::from_pem(published).unwrap());
        std::fs::write(&path, &mounted).unwrap();
        let later = anchors.changed(&seen).await;
        assert_eq!(*later, TrustBundle::from_pem(mounted).unwrap());
    };
    tokio::select! {
        () = test => {}
        () = anchors.clone().run(CancellationToken::new()) => panic!("the trust anchor task exited"),
    }
}
