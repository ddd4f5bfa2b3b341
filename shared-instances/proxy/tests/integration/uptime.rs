//! Simulates sixty days of a running proxy whose certificate is replaced daily.

use std::{fs, path::Path, time::Duration};

use rcgen::KeyPair;
use serde_json::json;
use trilby_fake_kube::{
    ApiServer, Authority,
    uptime::{assert_certified, command_line, free_port, has_run_in_own_process, sixty_days},
};
use trilby_proxy::{Flags, Proxy};

const SPIFFE_ID: &str = "spiffe://td/ns/shop/cart";
const SLICES: &str = "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices";
/// Certificate lifetime: one hour longer than the renewal interval.
const CERTIFICATE_LIFETIME: Duration = Duration::from_hours(25);
/// Number of handshakes needed to fill the TLS session cache. Once the cache is full, each
/// handshake evicts two sessions.
const HANDSHAKES: usize = 130;

fn issue(authority: &Authority, folder: &Path) {
    let key = KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();
    fs::write(
        folder.join("tls.crt"),
        authority.sign(&key, SPIFFE_ID, CERTIFICATE_LIFETIME),
    )
    .unwrap();
    fs::write(folder.join("tls.key"), key.serialize_pem()).unwrap();
}

/// Publishes a Service with one pod, whose address changes with each release.
fn deploy(server: &ApiServer, release: u8) {
    let slice = json!({
        "metadata": {"name": "cart", "labels": {"kubernetes.io/service-name": "cart"}},
        "addressType": "IPv4", "ports": [{"port": 80}],
        "endpoints": [{"addresses": [format!("192.0.2.{release}")], "conditions": {"ready": true}}],
    });
    server.replace(SLICES, vec![slice]);
}

#[tokio::test(start_paused = true)]
async fn resource_usage_is_stable_for_sixty_days() {
    if has_run_in_own_process() {
        return;
    }
    trilby_identity::install_crypto_provider();
    let server = ApiServer::new();
    let authority = Authority::new();
    let folder = tempfile::tempdir().unwrap();
    let port = free_port();
    let file = |name: &str| folder.path().join(name).display().to_string();
    issue(&authority, folder.path());
    deploy(&server, 0);
    let flags = command_line(&[
        "--namespace=shop",
        "--app-service=cart",
        "--app-port=80",
        "--lease=cart-shared",
        "--forwarder-port=0",
        "--guard-listen-address=127.0.0.1",
        "--grpc-port=0",
        &format!("--http-port={port}"),
        &format!("--tls-cert-file={}", file("tls.crt")),
        &format!("--tls-key-file={}", file("tls.key")),
    ]);
    let flags: Flags = trilby_config::args::parse_from(flags).unwrap();
    let proxy = Proxy::new(flags).unwrap();
    let service = proxy.service();
    let client = server.client();
    let mut releases = 1..;
    let mut handshakes = HANDSHAKES;
    let start = |process| proxy.start_with(Some(client), process);
    sixty_days(&server, service, start, async || {
        for _ in 0..std::mem::replace(&mut handshakes, 1) {
            assert_certified(port, SPIFFE_ID, &authority.anchors()).await;
        }
        issue(&authority, folder.path());
        deploy(&server, releases.next().unwrap());
    })
    .await;
}
