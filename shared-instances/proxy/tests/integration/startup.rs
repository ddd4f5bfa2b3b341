//! Tests the order in which a replica starts.

use std::time::Duration;

use serde_json::json;
use tokio::{net::TcpStream, time::sleep};
use trilby_fake_kube::{
    ApiServer,
    uptime::{command_line, free_port},
};
use trilby_proxy::{Flags, Proxy};

const SLICES: &str = "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices";

fn list_replica(server: &ApiServer, name: &str) {
    let slice = json!({
        "metadata": {"name": "cart-shared", "labels": {"kubernetes.io/service-name": "cart-shared"}},
        "addressType": "IPv4", "ports": [{"port": 3500}],
        "endpoints": [{
            "addresses": ["192.0.2.1"], "conditions": {"ready": false}, "targetRef": {"name": name},
        }],
    });
    server.replace(SLICES, vec![slice]);
}

async fn opens_within(port: u16, seconds: u32) -> bool {
    for _ in 0..seconds * 20 {
        if TcpStream::connect(("127.0.0.1", port)).await.is_ok() {
            return true;
        }
        sleep(Duration::from_millis(50)).await;
    }
    false
}

/// The other replicas could not pass an actor's calls for its state to a replica that they do not know.
#[tokio::test]
async fn daprd_takes_no_actors_until_its_pod_is_listed() {
    trilby_identity::install_crypto_provider();
    let server = ApiServer::new();
    list_replica(&server, "other");
    let port = free_port();
    let flags = command_line(&[
        "--namespace=shop",
        "--instance=cart",
        "--pod-name=own",
        "--app-address=127.0.0.1:1",
        "--api-keys=false",
        "--http-port=0",
        "--grpc-port=0",
        "--port-forward-port=0",
        &format!("--forwarder-port={port}"),
    ]);
    let flags: Flags = trilby_config::args::parse_from(flags).unwrap();
    let proxy = Proxy::new(flags).unwrap();
    let service = proxy.service();
    let start = |process| proxy.start_with(Some(server.client()), process);
    let check = async {
        assert!(!opens_within(port, 1).await);
        list_replica(&server, "own");
        assert!(opens_within(port, 10).await);
    };
    tokio::select! {
        result = trilby_runtime::supervise(service, start) => panic!("the proxy exited: {result:?}"),
        () = check => {}
    }
}
