//! Tests that a control plane service can get its certificate from sentry over TLS.

use std::{sync::Arc, time::Duration};

use tempfile::TempDir;
use tokio_util::sync::CancellationToken;
use trilby_identity::{KeyKind, Listener, Provider, Request, TrustAnchors, tls::Clients};
use trilby_identity_core::TrustBundle;
use trilby_net::http2::Windows;
use trilby_proto::sentry::v1::ca_server::CaServer;
use trilby_runtime::FileWatch;
use trilby_sentry::{metrics::Metrics, server_cert::ServerCert, store::Changes};
use trilby_sentry_core::{generate, settings::Method};

use crate::cluster::{config, profile};
use crate::server::signer;

#[tokio::test]
async fn issues_certificates_to_control_plane_clients() {
    for (key, app_id) in [
        (KeyKind::Ed25519, "dapr-placement"),
        (KeyKind::Rsa2048, "dapr-operator"),
    ] {
        let folder = TempDir::new().unwrap();
        let profile = profile("dapr-system");
        let signer = signer(&folder, Some(Method::Insecure), config()).await;
        let authority = Arc::clone(&signer.authority);
        let anchors = authority.current().bundle.anchors_pem().to_owned();
        let bundle = TrustBundle::from_pem(anchors).unwrap();
        let own = generate::sentry(&profile.trust_domain, &profile.namespace);
        let metrics = Metrics::default();
        let cert = ServerCert::new(authority, own, signer.validity, metrics, None);
        let cert = cert.unwrap();
        let address = ([127, 0, 0, 1], 0).into();
        let identity = cert.identity();
        let listener = Listener::bind_tls(&[address], &identity, Clients::Any, &[b"h2"]).await;
        let listener = listener.unwrap();
        let request = Request {
            app_id,
            namespace: profile.namespace,
            trust_domain: profile.trust_domain,
            sentry_address: listener.address().unwrap().to_string(),
            key,
            kubernetes: false,
            token_file: None,
        };
        let provider = Provider::new(request, TrustAnchors::fixed(bundle).unwrap()).unwrap();
        let identity = provider.identity();
        let stopping = CancellationToken::new();
        let serving = Windows::CLIENT
            .grpc_server()
            .add_service(CaServer::new(signer))
            .serve_with_incoming(listener.incoming());
        tokio::select! {
            _ = serving => unreachable!("the server exited"),
            () = cert.run(Changes::Files(FileWatch::new([]).await)) => unreachable!("the renewal task exited"),
            () = provider.run(stopping) => unreachable!("the provider exited"),
            ready = tokio::time::timeout(Duration::from_secs(20), identity.ready()) => ready.unwrap(),
        }
        let svid = identity.current().unwrap();
        let expected = format!("spiffe://cluster.local/ns/dapr-system/{app_id}");
        assert_eq!(svid.spiffe_id().to_string(), expected);
        assert_eq!(svid.chain().len(), 2);
    }
}
