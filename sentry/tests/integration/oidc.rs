//! Tests for the OIDC server, in memory and over loopback.

use std::{path::Path, sync::Arc, time::Duration};

use axum::{Router, body::Body, response::Response};
use http::{Method, Request};
use http_body_util::BodyExt as _;
use rcgen::generate_simple_self_signed;
use rstest::rstest;
use rustls::pki_types::ServerName;
use serde_json::Value;
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;
use trilby_fake_kube::uptime::free_port;
use trilby_runtime::Health;
use trilby_sentry::{
    authority::Authority,
    oidc::{CertificateFiles, Server, routes},
};
use trilby_sentry_core::oidc::Oidc;
use trilby_test_process::Wait;

use crate::{cluster::open_files, server::with_tokens};

fn oidc() -> Oidc {
    Oidc {
        issuer: None,
        key_set_uri: None,
        prefix: "/auth".to_owned(),
        allowed_hosts: vec!["localhost".to_owned()],
        algorithm: "RS256".parse().unwrap(),
        tls: false,
    }
}

async fn authority(folder: &TempDir) -> Arc<Authority> {
    Arc::new(open_files(folder, with_tokens()).await.unwrap())
}

async fn send(routes: &Router, method: Method, path: &str, host: &str) -> Response {
    let request = Request::builder().method(method).uri(path);
    let request = request.header("host", host);
    let request = request.body(Body::empty()).unwrap();
    routes.clone().oneshot(request).await.unwrap()
}

async fn json(response: Response) -> Value {
    let headers = response.headers();
    assert_eq!(headers["content-type"], "application/json");
    serde_json::from_slice(&response.into_body().collect().await.unwrap().to_bytes()).unwrap()
}

#[rstest]
#[case::nothing_configured(None, None, "no-store")]
#[case::only_issuer(Some("https://i"), None, "no-store")]
#[case::only_keys(None, Some("https://k"), "no-store")]
#[case::empty_issuer(Some(""), Some("https://k"), "no-store")]
#[case::both(Some("https://i"), Some("https://k"), "public, max-age=3600")]
#[tokio::test]
async fn discovery_is_cacheable_only_if_its_urls_are_configured(
    #[case] issuer: Option<&str>,
    #[case] key_set_uri: Option<&str>,
    #[case] expected: &str,
) {
    let folder = TempDir::new().unwrap();
    let oidc = Oidc {
        issuer: issuer.map(str::to_owned),
        key_set_uri: key_set_uri.map(str::to_owned),
        ..oidc()
    };
    let routes = routes(oidc, authority(&folder).await);
    for (path, expected) in [
        ("/auth/.well-known/openid-configuration", expected),
        ("/auth/jwks.json", "public, max-age=3600"),
    ] {
        let response = send(&routes, Method::GET, path, "localhost").await;
        assert_eq!(response.headers()["cache-control"], expected, "{path}");
    }
}

#[tokio::test]
async fn publishes_discovery_and_keys() {
    let folder = TempDir::new().unwrap();
    let authority = authority(&folder).await;
    let routes = routes(oidc(), Arc::clone(&authority));
    let found = "/auth/.well-known/openid-configuration";
    let found = json(send(&routes, Method::GET, found, "localhost:9080").await).await;
    assert_eq!(found["issuer"], "http://localhost:9080");
    assert_eq!(found["jwks_uri"], "http://localhost:9080/auth/jwks.json");
    let set = json(send(&routes, Method::GET, "/auth/jwks.json", "localhost").await).await;
    let ca = authority.current();
    let expected: Value = serde_json::from_str(ca.tokens.as_ref().unwrap().key_set()).unwrap();
    assert_eq!(set, expected);
    assert_eq!(set["keys"][0]["kty"], "RSA");
}

#[tokio::test]
async fn rejects_other_methods_paths_and_hosts() {
    let folder = TempDir::new().unwrap();
    let routes = routes(oidc(), authority(&folder).await);
    let status = async |method: &str, path, host| {
        let method = method.parse().unwrap();
        send(&routes, method, path, host).await.status().as_u16()
    };
    let path = "/auth/jwks.json";
    for method in ["HEAD", "POST", "PUT", "DELETE", "PATCH"] {
        assert_eq!(status(method, path, "localhost").await, 405);
    }
    assert_eq!(status("GET", "/jwks.json", "localhost").await, 404);
    for (method, host) in [("GET", "evil"), ("POST", "evil"), ("GET", "")] {
        assert_eq!(status(method, path, host).await, 403);
    }
}

fn write_certificate(folder: &Path) -> Vec<u8> {
    let own = generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    std::fs::write(folder.join("tls.key"), own.signing_key.serialize_pem()).unwrap();
    std::fs::write(folder.join("tls.crt"), own.cert.pem()).unwrap();
    own.cert.der().to_vec()
}

/// Returns whether the server presents the certificate `known`, or `None` if the port is closed.
async fn presents_certificate(port: u16, known: &[u8]) -> Option<bool> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(known.to_vec().into()).unwrap();
    let config = rustls::ClientConfig::builder_with_provider(
        rustls::crypto::aws_lc_rs::default_provider().into(),
    )
    .with_safe_default_protocol_versions()
    .unwrap()
    .with_root_certificates(roots)
    .with_no_client_auth();
    let stream = TcpStream::connect(("127.0.0.1", port)).await.ok()?;
    let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
    let name = ServerName::try_from("localhost").unwrap();
    Some(connector.connect(name, stream).await.is_ok())
}

async fn wait_for_certificate(port: u16, known: &[u8]) {
    let wait = Wait::new(
        "the server presents the certificate",
        Duration::from_secs(10),
    );
    let is_presented = async || presents_certificate(port, known).await == Some(true);
    wait.every(Duration::from_millis(20))
        .holds(is_presented)
        .await
        .unwrap();
}

async fn server(folder: &TempDir, port: u16) -> Server {
    Server {
        oidc: oidc(),
        authority: authority(folder).await,
        addresses: vec![([127, 0, 0, 1], port).into()],
        certificate: Some(CertificateFiles {
            chain: folder.path().join("tls.crt"),
            key: folder.path().join("tls.key"),
        }),
    }
}

#[tokio::test]
async fn waits_for_certificate_and_reloads_it() {
    trilby_identity::install_crypto_provider();
    let folder = TempDir::new().unwrap();
    let port = free_port();
    let health = Health::default();
    let target = health.target("oidc-server");
    let stopping = CancellationToken::new();
    let running = tokio::spawn(server(&folder, port).await.run(target, stopping.clone()));
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert!(!health.is_healthy());
    let first = write_certificate(folder.path());
    wait_for_certificate(port, &first).await;
    assert!(health.is_healthy());
    let second = write_certificate(folder.path());
    wait_for_certificate(port, &second).await;
    stopping.cancel();
    running.await.unwrap().unwrap();
}

#[tokio::test]
async fn fails_if_certificate_is_invalid_or_port_is_in_use() {
    let folder = TempDir::new().unwrap();
    let health = Health::default();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    write_certificate(folder.path());
    let key = trilby_sentry_core::key::ed25519_pem(&[1; 32]);
    std::fs::write(folder.path().join("tls.key"), &*key).unwrap();
    let run = |server: Server| server.run(health.target("oidc-server"), CancellationToken::new());
    let mut server = server(&folder, port).await;
    server.certificate = None;
    let error = run(server).await.unwrap_err().to_string();
    assert!(error.starts_with("failed to listen for OIDC on"), "{error}");
    let server = self::server(&folder, free_port()).await;
    let error = run(server).await.unwrap_err().to_string();
    assert_eq!(error, "failed to load the OIDC server's TLS certificate");
}
