//! Checks which ports the `NetworkPolicies` leave open, on a cluster that enforces them.

use std::{collections::BTreeSet, net::TcpStream, time::Duration};

use serde_json::{Value, json};
use trilby_config::yaml;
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
const INSTANCE_PORTS: [u16; 9] = [3500, 3501, 3511, 3523, 3525, 9090, 9091, 50001, 50002];
/// The port of the test app.
const APP_PORT: u16 = 3000;
const GUIDE: &str = include_str!("../../../../docs/guides/network-policies.md");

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
fn app_without_policies_keeps_its_callers_and_scrapers() {
    with_apps(|_, apps| {
        TestApp::new("bound", SHARED).up(apps).unwrap();
        let [app, replica] = app_and_replica(apps, "bound");
        let public = [3511, 9090, 9091, 50002];
        let with_api = [&public[..], &[3500, 3525, 50001]].concat();
        Client::of(apps, "bound").assert_open(&replica, &INSTANCE_PORTS, &with_api);
        without_apps(|_, other| {
            late::start(other, "remote", "");
            let path = format!("call/bound.{}/hello", apps.kube.namespace());
            wait_for_response(other, "remote", &path, late::DISCOVERY_TIMEOUT);
            let remote = Client::of(other, "remote");
            remote.assert_open(&replica, &INSTANCE_PORTS, &public);
            remote.assert_open(&app, &[APP_PORT], &[APP_PORT]);
        });
        let instance = apps.kube.json(&["get", "sharedinstance", "bound"]).unwrap();
        let conditions = instance["status"]["conditions"].to_string();
        assert!(!conditions.contains("Isolated"), "{conditions}");
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn instance_admits_only_the_callers_that_the_policy_of_its_app_admits() {
    with_apps(|_, apps| {
        let front = json!({"podSelector": {"matchLabels": {"app": "front"}}});
        let policy = json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
            "metadata": {"name": "callers"},
            "spec": {
                "podSelector": {"matchLabels": {"app": "bound"}},
                "ingress": [{"from": [front], "ports": [{"port": "dapr-internal"}]}],
            },
        });
        apps.kube.apply(&policy.to_string()).unwrap();
        TestApp::new("bound", SHARED).up(apps).unwrap();
        wait_for_response(apps, "front", "call/bound/hello", late::DISCOVERY_TIMEOUT);
        let [_, replica] = app_and_replica(apps, "bound");
        Client::of(apps, "front").assert_open(&replica, &INSTANCE_PORTS, &[50002]);
        Client::of(apps, "back").assert_open(&replica, &INSTANCE_PORTS, &[]);

        apps.kube.run(&["delete", "networkpolicy/callers"]).unwrap();
        let [app, _] = app_and_replica(apps, "bound");
        Client::of(apps, "back").assert_open(&app, &[APP_PORT], &[APP_PORT]);
        wait_for_response(apps, "back", "call/bound/hello", late::DISCOVERY_TIMEOUT);
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn policies_of_the_guide_suffice_in_a_default_deny_namespace() {
    with_apps(|_, apps| {
        let plain = Client::start(apps.kube, &apps.image, "plain");
        apps.kube.apply(&policies_of_the_guide(apps.kube)).unwrap();
        for (name, relay) in [("relayed", true), ("direct", false)] {
            let app = TestApp {
                relay,
                ..TestApp::new(name, SHARED)
            };
            app.up(apps).unwrap();
            let path = format!("call/{name}/hello");
            wait_for_response(apps, "front", &path, late::DISCOVERY_TIMEOUT);
            wait_for_response(apps, name, "call/back/hello", late::DISCOVERY_TIMEOUT);
        }
        let [app, replica] = app_and_replica(apps, "relayed");
        let own = [3500, 3525, 50001, 50002];
        Client::of(apps, "relayed").assert_open(&replica, &INSTANCE_PORTS, &own);
        for (client, expected) in [(Client::of(apps, "direct"), &[50002][..]), (plain, &[])] {
            client.assert_open(&replica, &INSTANCE_PORTS, expected);
            client.assert_open(&app, &[APP_PORT, 3525], &[]);
        }
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn app_cannot_bypass_its_egress_policy_through_its_instance() {
    with_apps(|_, apps| {
        let pods = |app| json!({"podSelector": {"matchLabels": {"app": app}}});
        let name = "kubernetes.io/metadata.name";
        let control_plane = apps.kube.control_plane();
        let namespaces = ["kube-system", control_plane.namespace()]
            .map(|namespace| json!({"namespaceSelector": {"matchLabels": {name: namespace}}}));
        let policy = json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
            "metadata": {"name": "destinations"},
            "spec": {
                "podSelector": pods("confined")["podSelector"], "policyTypes": ["Egress"],
                "egress": [{"to": namespaces}, {"to": (["redis", "allowed", "callee"].map(pods))}],
            },
        });
        apps.kube.apply(&policy.to_string()).unwrap();
        let [allowed, forbidden] = ["allowed", "forbidden"].map(|name| {
            Client::start(apps.kube, &apps.image, name);
            let pod = apps.kube.json(&["get", "pod", name]).unwrap();
            let address = pod["status"]["podIP"].as_str().unwrap();
            format!("api/invoke/http:%252F%252F{address}:{APP_PORT}/method/hello")
        });
        for name in ["callee", "confined"] {
            TestApp::new(name, SHARED).up(apps).unwrap();
        }
        wait_for_response(
            apps,
            "front",
            "call/confined/hello",
            late::DISCOVERY_TIMEOUT,
        );
        wait_for_response(
            apps,
            "confined",
            "call/callee/hello",
            late::DISCOVERY_TIMEOUT,
        );
        wait_for_response(apps, "confined", &allowed, TIMEOUT);
        wait_for_response(apps, "callee", &forbidden, TIMEOUT);
        let confined = Client::of(apps, "confined");
        let is_blocked = || Ok(apps.kube.call(&confined.pod, &forbidden, None).err());
        until("the policy applies to the replicas", TIMEOUT, is_blocked).unwrap();
    });
}

/// Returns the guide's policies as a list, with the address of this cluster's API server.
fn policies_of_the_guide(kube: &Kube) -> String {
    let slice = ["get", "endpointslice", "kubernetes"];
    let slice = kube.in_namespace("default").json(&slice).unwrap();
    let address = slice["endpoints"][0]["addresses"][0].as_str().unwrap();
    let port = slice["ports"][0]["port"].to_string();
    let guide = GUIDE.replace("192.0.2.1", address).replace("6443", &port);
    let documents = guide.split("```yaml\n").skip(1).flat_map(|rest| {
        let block = rest.split_once("```").unwrap().0;
        let indent = block.len() - block.trim_start().len();
        let lines: Vec<_> = block
            .lines()
            .filter_map(|line| line.get(indent..))
            .collect();
        yaml::documents::<Value>(&lines.join("\n")).unwrap()
    });
    let policies = documents.filter(|object| object["kind"] == "NetworkPolicy");
    let policies: Vec<_> = policies.collect();
    assert_eq!(policies[0]["metadata"]["name"], "default-deny");
    json!({"apiVersion": "v1", "kind": "List", "items": policies}).to_string()
}

fn app_and_replica(apps: &Apps<'_>, name: &str) -> [Value; 2] {
    ["trilby.dev/bound-to", "trilby.dev/instance"].map(|label| {
        apps.kube
            .pods(&format!("{label}={name}"))
            .unwrap()
            .remove(0)
    })
}

// === impl Client ===

impl<'a> Client<'a> {
    /// Returns a running pod of an app.
    fn of(apps: &Apps<'a>, app: &str) -> Self {
        Self {
            kube: apps.kube,
            pod: pod(apps.kube, app).unwrap(),
        }
    }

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
