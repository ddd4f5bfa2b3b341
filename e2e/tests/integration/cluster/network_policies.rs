//! Checks which ports the `NetworkPolicies` leave open, on a cluster that enforces them.

use std::{collections::BTreeSet, net::TcpStream, time::Duration};

use serde_json::{Value, json};
use trilby_e2e::{Apps, Kube, modes::TestApp, pod};
use trilby_test_process::until;

use crate::cluster::{
    late,
    load::wait_for_response,
    shared::SHARED,
    stage::{with_apps, with_own_control_plane_only, without_apps},
};

/// The firewall learns about a new pod within this time.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The `app` label of each service, and the ports on which it listens with [`VALUES`]. The
/// operator of a revision has no webhook.
const SERVICES: [(&str, &[u16]); 5] = [
    ("dapr-operator", &[6500, 8080, 9090]),
    ("dapr-sentry", &[8080, 9090, 50001]),
    ("dapr-sidecar-injector", &[4000, 8080, 9090]),
    ("dapr-placement-server", &[8080, 8201, 9090, 50005]),
    ("dapr-scheduler-server", &[2380, 8080, 9090, 50006, 50008]),
];
const VALUES: [&str; 6] = [
    "global.networkPolicy.sidecars[0].namespaceSelector.matchLabels.team=apps",
    "global.networkPolicy.apiServer[0].ipBlock.cidr=10.244.0.1/32",
    "global.networkPolicy.monitoring[0].podSelector.matchLabels.app=prometheus",
    "dapr_placement.replicaCount=3",
    "dapr_placement.metadataEnabled=true",
    "dapr_scheduler.backlog.enabled=true",
];
/// The ports on which an instance without API keys listens.
const INSTANCE_PORTS: [u16; 8] = [3500, 3501, 3511, 3523, 9090, 9091, 50001, 50002];

/// A pod of the test app that opens connections.
struct Client<'a> {
    kube: &'a Kube,
    pod: String,
}

#[test]
#[ignore = "needs the local cluster"]
fn control_plane_admits_each_client_only_to_its_ports() {
    with_own_control_plane_only(&VALUES, |install, apps| {
        let control_plane = &install.kube.control_plane();
        let assert_open = |client: &Client<'_>, expected: [&[u16]; 5]| {
            for ((service, ports), open) in SERVICES.into_iter().zip(expected) {
                let pods = install.kube.service_pods(service).unwrap();
                client.assert_open(&pods[0], ports, open);
            }
        };
        let app = Client::start(apps.kube, &apps.image, "app");
        assert_open(&app, [&[]; 5]);
        let label = ["label", "namespace", apps.kube.namespace(), "team=apps"];
        apps.kube.run(&label).unwrap();
        assert_open(&app, [&[6500], &[50001], &[], &[50005], &[50006]]);

        let neighbor = Client::start(control_plane, &apps.image, "neighbor");
        assert_open(&neighbor, [&[]; 5]);
        let console = Client::start(control_plane, &apps.image, "dapr-dashboard");
        assert_open(&console, [&[9090]; 5]);
        let prometheus = Client::start(control_plane, &apps.image, "prometheus");
        let metrics = &[9090][..];
        assert_open(
            &prometheus,
            [metrics, metrics, metrics, &[8080, 9090], &[9090, 50008]],
        );
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn instance_admits_each_client_only_to_its_ports() {
    with_apps(|_, apps| {
        TestApp::new("bound", SHARED).up(apps).unwrap();
        let instance = &apps.kube.pods("trilby.dev/instance=bound").unwrap()[0];
        let client = |app| Client {
            kube: apps.kube,
            pod: pod(apps.kube, app).unwrap(),
        };
        client("bound").assert_open(instance, &INSTANCE_PORTS, &[3500, 50001, 50002]);
        client("front").assert_open(instance, &INSTANCE_PORTS, &[50002]);
        let plain = Client::start(apps.kube, &apps.image, "plain");
        plain.assert_open(instance, &INSTANCE_PORTS, &[]);
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn status_explains_how_to_allow_calls_from_another_namespace() {
    with_apps(|_, apps| {
        TestApp::new("bound", SHARED).up(apps).unwrap();
        let instance = apps.kube.json(&["get", "sharedinstance", "bound"]).unwrap();
        let conditions = instance["status"]["conditions"].to_string();
        assert!(
            conditions.contains("apps in other namespaces"),
            "{conditions}"
        );
        without_apps(|_, other| {
            late::start(other, "remote", "");
            let path = |app| format!("call/{app}.{}/hello", apps.kube.namespace());
            wait_for_response(other, "remote", &path("back"), late::DISCOVERY_TIMEOUT);
            let remote = pod(other.kube, "remote").unwrap();
            other.kube.call(&remote, &path("bound"), None).unwrap_err();
            allow_all_namespaces(apps);
            wait_for_response(other, "remote", &path("bound"), late::DISCOVERY_TIMEOUT);
        });
    });
}

fn allow_all_namespaces(apps: &Apps<'_>) {
    let policy = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
        "metadata": {"name": "callers"},
        "spec": {
            "podSelector": {"matchLabels": {"trilby.dev/instance": "bound"}},
            "ingress": [{"from": [{"namespaceSelector": {}}], "ports": [{"port": 50002}]}],
        },
    });
    apps.kube.apply(&policy.to_string()).unwrap();
}

// === impl Client ===

impl<'a> Client<'a> {
    /// Starts a pod without Dapr whose `app` label is its name.
    fn start(kube: &'a Kube, image: &str, name: &str) -> Self {
        let manifest = include_str!("../../../manifests/plain.yaml").replace("${IMAGE}", image);
        let metadata = format!("name: {name}\n  labels: {{app: {name}}}");
        kube.apply(&manifest.replace("name: plain", &metadata))
            .unwrap();
        let responds = || Ok(kube.call(name, "hello", None).ok());
        until("the client responds", Duration::from_mins(2), responds).unwrap();
        let pod = name.to_owned();
        Self { kube, pod }
    }

    /// Asserts that the client can connect to exactly the `expected` ones of the `ports` of `target`.
    fn assert_open(&self, target: &Value, ports: &[u16], expected: &[u16]) {
        let address = target["status"]["podIP"].as_str().unwrap();
        for &port in ports {
            // Policies do not apply to the pod's own node. Without this control, a port on which
            // nothing listens would count as blocked.
            TcpStream::connect((address, port)).unwrap_or_else(|error| panic!("{port}: {error}"));
        }
        let can_connect = |port: &u16| {
            let path = format!("dial/{address}:{port}");
            self.kube.call(&self.pod, &path, None).unwrap() == "true"
        };
        let expected: BTreeSet<_> = expected.iter().copied().collect();
        let mut open = BTreeSet::new();
        let converged = until("the policy applies", TIMEOUT, || {
            open = ports.iter().copied().filter(can_connect).collect();
            Ok((open == expected).then_some(()))
        });
        let target = &target["metadata"]["name"];
        assert!(
            converged.is_ok(),
            "{} reaches {open:?} of {target}, expected {expected:?}",
            self.pod
        );
    }
}
