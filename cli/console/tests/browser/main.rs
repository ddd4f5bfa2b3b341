//! Tests the console in a real browser. The assertions are in the `*.test.js` files.

#![allow(clippy::unwrap_used, reason = "tests can panic")]

mod cluster;
mod single_sign_on;
mod support;

use rstest::rstest;
use tempfile::TempDir;
use tokio::time::Instant;
use trilby_fake_kube::ApiServer;
use trilby_test_process::free_ports;

use crate::support::{console, login_listener, run_browser_tests, spawn};

#[tokio::test]
#[ignore = "needs Chromium"]
async fn other_users_of_the_host_cannot_guess_the_url() {
    let server = ApiServer::new();
    let url = console(server.client(), None).await;
    let other_url = console(server.client(), None).await;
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
#[ignore = "needs Chromium"]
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
    let [port] = free_ports().unwrap();
    let login = login_listener(folder.path(), port, "/tools/dapr");
    let address = console(server.client(), Some(login)).await;
    if tests == "live" {
        spawn(cluster::change(server));
    }
    let variables = [
        ("CONSOLE", address),
        ("LOGIN", format!("https://127.0.0.1:{port}")),
    ];
    run_browser_tests(tests, folder.path(), variables).await;
}
