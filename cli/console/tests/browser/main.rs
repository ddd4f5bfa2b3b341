//! Tests the console in a real browser. The assertions are in the `*.test.js` files.

#![allow(clippy::unwrap_used, reason = "tests can panic")]

mod cluster;

use std::{
    fs,
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    process::Command,
};

use axum::Router;
use rstest::rstest;
use tempfile::TempDir;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;
use tokio::time::Instant;
use trilby_check::PodAccess;
use trilby_console::{ClaimRules, LocalListener, LoopbackAccess, Oidc, Settings, start};
use trilby_faults::ApiServer;
use trilby_runtime::{BoxError, Flags, Service, supervise};

/// Starts a console that runs until the test ends, and returns its URL.
async fn console(server: &ApiServer, certificate: Option<(PathBuf, PathBuf)>) -> String {
    let service = Service {
        name: "console",
        flags: Flags::personal(),
        routes: Router::new(),
    };
    let settings = Settings {
        name: "production".to_owned(),
        namespace: None,
        pod_access: PodAccess::Proxy,
        loopback: LoopbackAccess::Write,
        prometheus: None,
        local: Some(LocalListener {
            address: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
            secret_path: true,
        }),
        oidc: certificate.as_ref().map(|(chain, _)| oidc(chain)),
        certificate,
        base_path: "/tools/dapr".to_owned(),
        reporter: None,
        report_tokens: None,
    };
    let client = server.client();
    let (sender, address) = oneshot::channel();
    spawn(async move {
        let supervised = supervise(service, async move |process| {
            sender
                .send(start(&process, client, settings).await?)
                .unwrap();
            Ok::<_, BoxError>(())
        });
        supervised.await.unwrap();
    });
    address.await.unwrap().unwrap()
}

/// Returns the OIDC settings for the provider in `provider.js`. `chain` is the path of the TLS
/// certificate, which the provider shares with the console.
fn oidc(chain: &Path) -> Oidc {
    fs::copy(chain, chain.with_file_name("ca.crt")).unwrap();
    fs::write(chain.with_file_name("client-secret"), "a+secret:%\n").unwrap();
    Oidc {
        issuer: "https://localhost:8444".to_owned(),
        client_id: "console".to_owned(),
        rules: ClaimRules {
            username_claim: "sub".to_owned(),
            groups_claim: "groups".to_owned(),
            prefix: String::new(),
        },
        scopes: "openid".to_owned(),
        redirect_url: "https://127.0.0.1:8443/tools/dapr/oidc-callback".to_owned(),
        credentials: chain.with_file_name(""),
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "the task stops when the test ends"
)]
fn spawn(task: impl Future<Output = ()> + Send + 'static) {
    tokio::spawn(task);
}

/// Writes a self-signed certificate and its key, and returns the two file paths. Both the console
/// and the proxy use this certificate.
fn certificate(folder: &Path) -> (PathBuf, PathBuf) {
    let generated = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let files = (folder.join("tls.crt"), folder.join("tls.key"));
    fs::write(&files.0, generated.cert.pem()).unwrap();
    fs::write(&files.1, generated.signing_key.serialize_pem()).unwrap();
    files
}

#[tokio::test]
async fn other_users_of_the_host_cannot_guess_the_url() {
    let server = ApiServer::new();
    let url = console(&server, None).await;
    let other_url = console(&server, None).await;
    let split = |url: &str| {
        let (origin, secret) = url.trim_end_matches('/').rsplit_once('/').unwrap();
        (origin.to_owned(), secret.to_owned())
    };
    let (origin, _) = split(&url);
    let (_, other_secret) = split(&other_url);
    for (url, status) in [
        (format!("{url}apps"), 200),
        (format!("{origin}/"), 403),
        (format!("{origin}/apps"), 403),
        (format!("{origin}/{other_secret}/apps"), 403),
    ] {
        let response = trilby_net::http_get(&url, 1 << 20).await.unwrap();
        assert_eq!(response.status(), status, "{url}");
    }
}

#[rstest]
#[tokio::test(flavor = "multi_thread")]
async fn pages(
    #[values("accessible", "live", "logs", "picture", "plain", "proxied", "traffic")]
    tests: &'static str,
) {
    trilby_identity::install_crypto_provider();
    let server = ApiServer::new();
    let started = Instant::now();
    let folder = TempDir::new().unwrap();
    cluster::fill(&server);
    server.react(move |request| cluster::respond(request, started));
    let files = certificate(folder.path());
    // The login port is fixed, so only one of the concurrent tests can enable the login listener.
    let certificate = (tests == "proxied").then(|| files.clone());
    let address = console(&server, certificate).await;
    if tests == "live" {
        spawn(cluster::change(server));
    }
    let file = format!("tests/browser/{tests}.test.js");
    let mut node = Command::new("node");
    node.arg("--test")
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(file));
    node.env("CONSOLE", address);
    node.env("CERTIFICATE", files.0).env("KEY", files.1);
    let status = spawn_blocking(move || node.status().unwrap()).await;
    assert!(
        status.unwrap().success(),
        "browser tests failed; see the output above"
    );
}
