//! Tests streaming subscriptions with an unmodified daprd.

use std::{fs, net::SocketAddr, path::Path};

use tokio::sync::watch;
use trilby_proxy::{
    daprd::DaprdToken,
    replicas::{Replicas, Settings},
};
use trilby_test_process::{CommandLine, Process, Signal, free_ports};

use super::{
    instance::serve,
    wire::{End, TOPIC, field},
};
use crate::{
    daprd::start_daprd,
    relay::outbound,
    setup::{DEADLINE, ForwarderOptions, forwarder, until},
};

const PUBLISH: &str = "/dapr.proto.runtime.v1.Dapr/PublishEvent";
const BROKER: &str = "
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: broker}
spec: {type: pubsub.in-memory, version: v1, metadata: []}
";

async fn subscribe(relay: SocketAddr, broker: &str) -> End {
    let request = field(1, [field(1, broker), field(2, "orders")].concat());
    End::call(relay, TOPIC, &request).await
}

/// Starts a subscriber that acknowledges each message, and returns the text of the last one.
async fn listen(relay: SocketAddr) -> watch::Receiver<String> {
    let mut stream = subscribe(relay, "broker").await;
    assert_eq!(stream.next().await.unwrap(), field(1, ""));
    let (received, last) = watch::channel(String::new());
    tokio::spawn(async move {
        while let Some(message) = stream.next().await {
            // The event's ID, a UUID, is its first field.
            let id = message
                .windows(2)
                .position(|key| key == [0x0a, 36])
                .unwrap();
            stream.send(&field(2, &message[id..id + 38]));
            received.send_replace(String::from_utf8_lossy(&message).into_owned());
        }
    });
    last
}

/// Publishes until each subscriber has received a message with this text.
async fn reach(relay: SocketAddr, subscribers: &[watch::Receiver<String>], text: &'static str) {
    // A message that is published over HTTP has metadata. `pubsub.in-memory` passes that one map to all
    // subscribers, and daprd crashes if they write to it at once.
    let fields = [(1, "broker"), (2, "orders"), (3, text), (4, "text/plain")];
    let message = fields.map(|(number, value)| field(number, value)).concat();
    until(text, async || {
        End::call(relay, PUBLISH, &message).await.next().await;
        subscribers.iter().all(|last| last.borrow().contains(text))
    })
    .await;
}

#[tokio::test]
#[ignore = "needs daprd"]
async fn two_subscribers_of_a_topic_survive_a_shutdown_and_a_crash() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("broker.yaml"), BROKER).unwrap();
    let [http, grpc, internal, relays] = free_ports().unwrap();
    let local = |port| SocketAddr::from(([127, 0, 0, 1], port));
    let start = |folder: &Path| -> Process {
        let flags = CommandLine::daprd("shop").sidecar_ports(http, grpc, internal);
        start_daprd(flags.with(["--dapr-graceful-shutdown-seconds=1"]), folder)
    };
    let settings = Settings {
        daprd_http: local(http),
        daprd_grpc: local(grpc),
        daprd_public: local(http),
        daprd_token: DaprdToken::default(),
        own: None,
        forwards_actors: false,
        connect: DEADLINE,
    };
    let router = Replicas::new(settings, forwarder(ForwarderOptions::default())).unwrap();
    serve(local(relays), local(http), local(grpc), &router);
    let relay = outbound(local(relays), "");

    let mut daprd = start(folder.path());
    assert_eq!(subscribe(relay, "unknown").await.status().await, "3");
    let subscribers = [listen(relay).await, listen(relay).await];
    reach(relay, &subscribers, "first").await;

    // daprd can exit before it responds to a request to shut down (Dapr: `pkg/api/http/shutdown.go`).
    daprd.signal(Signal::TERM).unwrap();
    daprd.exited(DEADLINE).await.unwrap();
    daprd = start(folder.path());
    reach(relay, &subscribers, "after a shutdown").await;

    daprd.kill().unwrap();
    let _daprd = start(folder.path());
    reach(relay, &subscribers, "after a crash").await;
}
