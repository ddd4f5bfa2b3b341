//! Tests that the network between a bound pod and its instance carries nothing readable, and that no
//! other pod can use either end.

use std::{
    io::Read,
    net::Ipv4Addr,
    thread,
    time::{Duration, Instant},
};

use rstest::rstest;
use serde_json::{Value, json};
use socket2::{Domain, Protocol, Socket, Type};
use trilby_e2e::{Apps, modes::TestApp, pod};

use super::{SHARED, field, instances, patch_spec, wait_until};
use crate::cluster::{
    load,
    stage::{with_front, with_resources},
};

const TIMEOUT: Duration = Duration::from_mins(2);
const RELAY: &str = "trilby-relay";
const PAYLOAD: &str = "a-confidential-order";
/// `ETH_P_ALL` in `linux/if_ether.h`.
const ALL_PROTOCOLS: u16 = 3;

/// The pod without a relay is the control, which shows that the capture sees this traffic.
#[rstest]
#[case::default(true)]
#[case::without_relay(false)]
#[ignore = "needs the local cluster"]
fn capture_on_the_node_shows_no_payload_and_no_token(#[case] relay: bool) {
    with_front(|_, apps| {
        let app = TestApp {
            relay,
            ..TestApp::new("vault", SHARED)
        };
        app.up(apps).unwrap();
        load::wait_for_response(apps, "front", "call/vault/hello", TIMEOUT);
        let ends = ends(apps, "vault");
        let [to_instance, to_app] = capture(ends, || {
            let front = pod(apps.kube, "front");
            let vault = pod(apps.kube, "vault");
            let order = json!(PAYLOAD).to_string();
            let saved = apps.kube.call(&vault.unwrap(), "state/order", Some(&order));
            saved.unwrap();
            let read = apps
                .kube
                .call(&front.unwrap(), "call/vault/state/order", None);
            assert!(read.unwrap().contains(PAYLOAD));
        });
        for seen in [to_instance, to_app] {
            assert!(!seen.is_empty());
            assert_eq!(seen.contains(PAYLOAD), !relay);
            assert_eq!(seen.to_lowercase().contains("dapr-api-token"), !relay);
        }
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn relay_and_instance_of_another_app_can_use_neither_end() {
    with_resources(|_, apps| {
        let all = ["vault", "other"].map(|name| TestApp::new(name, SHARED));
        all.iter().try_for_each(|app| app.apply(apps)).unwrap();
        all.iter().try_for_each(|app| app.up(apps)).unwrap();
        apps.kube
            .apply(&misdirected_relay(apps).to_string())
            .unwrap();
        // The instance of `other` takes the pod of `vault` for its app.
        let spec = json!({
            "app": {"selector": {"app": "vault"}},
            "annotations": {"dapr.io/log-level": "debug"},
        });
        patch_spec(apps, "shared/other", &spec);
        let clients = [
            ("app=misdirected", RELAY),
            ("trilby.dev/instance=other", "proxy"),
        ];
        for (pods, container) in clients {
            let args = [
                "logs",
                "--selector",
                pods,
                "--container",
                container,
                "--tail=-1",
            ];
            wait_until(apps, &format!("the handshake of {container} fails"), || {
                let logs = apps.kube.run(&args).unwrap_or_default();
                logs.contains("invalid peer certificate")
            });
        }
    });
}

/// Returns a pod with the relay and the keys of `other`, which connects to the instance of `vault`.
fn misdirected_relay(apps: &Apps<'_>) -> Value {
    let other = apps
        .kube
        .json(&["get", "pod", &pod(apps.kube, "other").unwrap()]);
    let spec = other.unwrap()["spec"].take();
    let relay = spec["containers"][1].to_string();
    let relay = relay.replace("--instance=other", "--instance=vault");
    let relay = relay.replace("--log-level=info", "--log-level=debug");
    // Without an app, the readiness probe goes straight to the instance.
    let relay = relay.replace(r#","--app-port=3000""#, "");
    let relay: Value = serde_json::from_str(&relay).unwrap();
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "misdirected", "labels": {"app": "misdirected", "trilby.dev/bound-to": "vault"}},
        "spec": {"containers": [relay], "volumes": spec["volumes"], "securityContext": spec["securityContext"]},
    })
}

/// Returns the addresses of an app's pod and of its instance's replica.
fn ends(apps: &Apps<'_>, app: &str) -> [Ipv4Addr; 2] {
    let replica = instances(apps, app).pop().unwrap();
    let replica = replica["metadata"]["name"].as_str().unwrap().to_owned();
    let address = |name| field(apps, &format!("pod/{name}"), ".status.podIP").parse();
    [pod(apps.kube, app).unwrap(), replica].map(|name| address(name).unwrap())
}

/// Returns the packets from the first end to the second, and those in the other direction, as text.
fn capture(ends: [Ipv4Addr; 2], work: impl FnOnce() + Send) -> [String; 2] {
    let protocol = Protocol::from(i32::from(ALL_PROTOCOLS.to_be()));
    let mut socket = Socket::new(Domain::PACKET, Type::DGRAM, Some(protocol)).unwrap();
    socket.set_recv_buffer_size(8 << 20).unwrap();
    socket
        .set_read_timeout(Some(Duration::from_millis(100)))
        .unwrap();
    let [first, second] = ends.map(|end| end.octets());
    let directions = [[first, second].concat(), [second, first].concat()];
    let mut seen = [String::new(), String::new()];
    let mut packet = vec![0; 1 << 16];
    thread::scope(|scope| {
        let worker = scope.spawn(work);
        let mut last_work = Instant::now();
        while last_work.elapsed() < Duration::from_secs(1) {
            if !worker.is_finished() {
                last_work = Instant::now();
            }
            let length = socket.read(&mut packet).unwrap_or(0);
            // The source and the destination of an IPv4 header.
            let addresses = packet[..length].get(12..20);
            for (direction, seen) in directions.iter().zip(&mut seen) {
                if addresses == Some(direction) {
                    seen.push_str(&String::from_utf8_lossy(&packet[..length]));
                }
            }
        }
    });
    seen
}
