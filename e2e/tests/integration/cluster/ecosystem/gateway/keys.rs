//! Tests the revocation, the limits and the conditions of keys that are used through the Gateway.

use std::{
    collections::BTreeMap,
    thread::{self, sleep},
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use trilby_e2e::{Apps, hosted::Background, modes::rolled_out};
use trilby_test_process::output;

use super::{Laptop, install::certificate, wait_for_reason, with_gateway};
use crate::cluster::{
    ecosystem::wait_until,
    keys::{PROGRAMS, cli, create_key, manifest},
    shared::{instance, instances},
    stage::workspace,
};

type Key = BTreeMap<String, String>;

const STATE: &str = "/v1.0/state/statestore/nothing";

#[test]
#[ignore = "needs the local cluster"]
fn deleted_key_is_refused_by_every_replica_while_the_controller_is_down() {
    with_gateway(&["orders"], |apps, laptop| {
        instance(apps, "orders", &json!({"replicas": 2}));
        let [old, other] =
            ["old", "other"].map(|name| create_key(apps, name, "--app-id orders --receive http"));
        rolled_out(apps, "deployment/orders-shared").unwrap();
        let [mut revoked, kept] = [&old, &other].map(|key| listen(apps, laptop, key));
        let is_reported = || {
            output(&mut cli(apps).command("key list"))
                .unwrap()
                .matches(" desk")
                .count()
                == 2
        };
        wait_until(apps, "the clients are listed", is_reported);
        let pods = pod_states(apps);
        let before = kept.output();
        let controller = ["scale", "deployment/dapr-shared-instances", "--replicas=0"];
        apps.kube.control_plane().run(&controller).unwrap();
        let has_stopped = || {
            apps.kube
                .service_pods("dapr-shared-instances")
                .unwrap()
                .is_empty()
        };
        wait_until(apps, "the controller has stopped", has_stopped);

        let started = Instant::now();
        output(&mut cli(apps).command("key revoke old")).unwrap();
        // The Gateway alternates between the replicas.
        wait_until(apps, "the key is refused", || {
            (0..2).all(|_| laptop.get(&old, STATE).0 == 401)
        });
        let refused = started.elapsed();
        revoked.wait_for("disconnected from pod").unwrap();
        println!(
            "refused after {refused:.2?}, stream closed after {:.2?}",
            started.elapsed()
        );
        assert_eq!(
            revoked.exit_code().unwrap(),
            Some(2),
            "{}",
            revoked.output()
        );
        assert_eq!(laptop.get(&other, STATE).0, 204);
        assert_eq!((pod_states(apps), kept.output()), (pods, before));
        let controller = ["scale", "deployment/dapr-shared-instances", "--replicas=1"];
        apps.kube.control_plane().run(&controller).unwrap();
    });
}

/// Starts a client, and waits until it has a tunnel to both current replicas.
fn listen(apps: &Apps<'_>, laptop: &Laptop, key: &Key) -> Background {
    let mut command = laptop.command(PROGRAMS.join("trilby"), key);
    let client = Background::start(command.args(["listen", "orders", "--name=desk"])).unwrap();
    wait_until(apps, "the client has a tunnel to each replica", || {
        let pods = instances(apps, "orders");
        let mut names = pods
            .iter()
            .filter_map(|pod| pod["metadata"]["name"].as_str());
        pods.len() == 2
            && names.all(|name| {
                client
                    .output()
                    .contains(&format!("connected to pod {name}"))
            })
    });
    client
}

/// Returns the names and restart counts of the instance's pods.
fn pod_states(apps: &Apps<'_>) -> Vec<[Value; 3]> {
    let restarts = |pod: &Value, list: &str| pod["status"][list][0]["restartCount"].clone();
    let state = |pod: &Value| {
        [
            pod["metadata"]["name"].clone(),
            restarts(pod, "containerStatuses"),
            restarts(pod, "initContainerStatuses"),
        ]
    };
    instances(apps, "orders").iter().map(state).collect()
}

/// Prints the latency of one key while another key is at its limit, and at ten times its limit.
#[test]
#[ignore = "needs the local cluster"]
fn key_over_its_limit_gets_only_its_limit() {
    with_gateway(&["orders"], |apps, laptop| {
        let [noisy, quiet] =
            ["noisy", "quiet"].map(|name| create_key(apps, name, "--app-id orders"));
        let load = |key: &Key, rate: u32| -> Value {
            let mut node = laptop.command("node", key);
            node.arg(workspace().join("e2e/sdks/load.js"))
                .args([STATE, &rate.to_string(), "20"]);
            serde_json::from_str(&output(&mut node).unwrap()).unwrap()
        };
        wait_until(apps, "the Gateway routes", || {
            laptop.get(&quiet, STATE).0 == 204
        });
        for rate in [100, 1_000] {
            let (flood, measured) = thread::scope(|scope| {
                let flood = scope.spawn(|| load(&noisy, rate));
                let measured = load(&quiet, 90);
                (flood.join().unwrap(), measured)
            });
            println!("noisy key at {rate}/s: {flood}; quiet key: {measured}");
            assert_eq!(measured["statuses"], json!({"204": 1_800}));
            let limit = 100.0 * (flood["seconds"].as_f64().unwrap() + 1.0);
            assert!(
                flood["statuses"]["204"].as_f64().unwrap() <= limit,
                "{flood}"
            );
            sleep(Duration::from_secs(1));
        }
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn conditions_explain_routes_and_the_gateway_can_use_tls_to_the_instance() {
    with_gateway(&["sealed"], |apps, laptop| {
        let host = format!("sealed-shared.{}.svc.cluster.local", apps.kube.namespace());
        certificate(apps.kube, "sealed-tls", &host);
        instance(
            apps,
            "sealed",
            &json!({"annotations": {"trilby.dev/api-tls-secret": "sealed-tls"}}),
        );
        let key = create_key(apps, "sealed", "--app-id sealed --receive http");
        wait_for_reason(apps, "sealed", "Exposed", "RouteAccepted");
        wait_until(apps, "the Gateway routes", || {
            laptop.get(&key, STATE).0 == 204
        });
        let mut listen = laptop.command(PROGRAMS.join("trilby"), &key);
        Background::start(listen.args(["listen", "sealed"]))
            .unwrap()
            .wait_for("connected to pod")
            .unwrap();

        instance(
            apps,
            "thief",
            &json!({"hostAlias": "sealed", "replicas": 0}),
        );
        apps.kube
            .run(&["create", "secret", "generic", "taken", "--from-literal=a=b"])
            .unwrap();
        for (name, app_id, type_, reason) in [
            ("thief", "thief", "Exposed", "HostnameTaken"),
            ("taken", "sealed", "Ready", "SecretNameTaken"),
            ("sidecar", "front", "Ready", "SidecarWithSameAppId"),
        ] {
            apps.kube
                .apply(&manifest(name, &json!({"appId": app_id})))
                .unwrap();
            println!("{reason}: {}", wait_for_reason(apps, name, type_, reason));
        }
        assert_eq!(laptop.get(&key, STATE).0, 204);
        apps.kube
            .run(&[
                "label",
                "namespace",
                apps.kube.namespace(),
                "example.com/private=true",
            ])
            .unwrap();
        let message = wait_for_reason(apps, "sealed", "Exposed", "RouteRejected");
        assert!(message.contains("NotAllowedByListeners"), "{message}");
    });
}
