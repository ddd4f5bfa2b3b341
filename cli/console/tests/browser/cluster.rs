//! The cluster fixture for the browser tests: four teams, several findings, and an app whose
//! sidecar is in a crash loop.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use jiff::Timestamp;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use trilby_check_core::FactSource;
use trilby_fake_kube::{ApiServer, Reaction, Request};

/// Manifests of a healthy control plane and of one app in the `shop` namespace.
const HEALTHY: &str = include_str!("../../../check/core/tests/checks/sound.yaml");
/// Manifests of an app on a shared instance in the `shop` namespace.
const BOUND: &str = include_str!("../../../check/core/tests/checks/bound.yaml");
const RELEASES: [&str; 2] = ["1.18.12", "1.17.4"];
/// Metrics of the placement leader.
const PLACEMENT: &str = "dapr_placement_runtimes_total{host_namespace=\"bank\"} 8
dapr_placement_actor_runtimes_total{host_namespace=\"bank\"} 3
dapr_placement_table_size_bytes{host_namespace=\"bank\"} 1840
";
/// Interval between two changes to the cluster. The console updates every second. If one second
/// were a multiple of this interval, the console would always see the same state.
const CHANGE_INTERVAL: Duration = Duration::from_millis(330);
/// Number of log lines that three busy pods write per minute.
const LINES_PER_MINUTE: u32 = 100_000;

/// Adds the objects of the fixture to the API server.
pub(crate) fn fill(server: &ApiServer) {
    let mut ca = CertificateParams::default();
    ca.not_before = date_time_ymd(2026, 1, 1);
    ca.not_after = date_time_ymd(2036, 1, 1);
    let roots = ca.self_signed(&KeyPair::generate().unwrap());
    let roots = roots.unwrap().pem();
    let text = [HEALTHY, BOUND].join("---\n");
    let text = text.replace("@ROOTS@", &roots.replace(['\r', '\n'], "\\n"));
    let text = text.replace("@BUNDLE@", &STANDARD.encode(&roots));
    for object in trilby_config::yaml::documents::<Value>(&text).unwrap() {
        put(server, object);
    }
    let apps = [
        ("bank", "accounts", 3),
        ("bank", "ledger", 3),
        ("bank", "statements", 2),
        ("orders", "basket", 3),
        ("orders", "invoices", 2),
        ("orders", "payments", 3),
        ("web", "front", 3),
        ("web", "search", 2),
    ];
    for (number, (namespace, id, pods)) in apps.into_iter().enumerate() {
        let metadata =
            json!({"name": namespace, "labels": {"kubernetes.io/metadata.name": namespace}});
        put(
            server,
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}),
        );
        put(server, deployment(namespace, id));
        put(server, service(namespace, id));
        for pod in 0..pods {
            put(
                server,
                pod_of(
                    namespace,
                    id,
                    pod,
                    RELEASES[usize::from(number == 3)],
                    &roots,
                ),
            );
        }
    }
    faults(server, &roots);
}

fn faults(server: &ApiServer, roots: &str) {
    let mut pod = pod_of("orders", "payments", 0, RELEASES[0], roots);
    let cause = "Fatal error from runtime: failed to init component payments-db (state.postgresql/v1): dial tcp: lookup postgres.orders: no such host";
    pod["status"]["containerStatuses"][1] = json!({"name": "daprd", "image": "i", "imageID": "i", "ready": false, "restartCount": 7,
        "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": {"terminated": {"exitCode": 1, "message": cause, "finishedAt": Timestamp::now()}}});
    put(server, pod);
    // The component must be older than the crash, or the finding would have a different remedy.
    let created = Timestamp::now() - Duration::from_hours(1);
    let component = |namespace: &str, name: &str, kind: &str, host: &str| {
        let settings = json!([{"name": "host", "value": host}, {"name": "password", "value": "a-secret-in-the-open"},
            {"name": "actorStateStore", "value": "true"}]);
        put(
            server,
            json!({"apiVersion": "dapr.io/v1alpha1", "kind": "Component", "metadata": {"name": name, "namespace": namespace, "creationTimestamp": created},
            "spec": {"type": kind, "version": "v1", "metadata": settings}}),
        );
    };
    component(
        "orders",
        "payments-db",
        "state.postgresql",
        "postgres.orders",
    );
    component("bank", "ledger-store", "state.in-memory", "");
    component("web", "sessions", "state.redis", "redis.web:6379");
    let conditions = json!([{"type": "Ready", "status": "False", "reason": "Starting", "message": "no instance is ready"}]);
    put(
        server,
        json!({"apiVersion": "trilby.dev/v1alpha1", "kind": "SharedInstance", "metadata": {"name": "search", "namespace": "web"},
        "status": {"conditions": conditions, "readyInstances": 0, "desiredInstances": 2, "boundPods": 2}}),
    );
}

/// Stores the object in the collection of its kind.
fn put(server: &ApiServer, object: Value) {
    let has_kind = |source: &FactSource| object["kind"] == source.resource_type().kind;
    let kind = FactSource::all().find(has_kind).unwrap().resource_type();
    let group = kind.group;
    let version = kind.version;
    let plural = kind.plural;
    let collection = match group {
        "" => format!("/api/{version}/{plural}"),
        _ => format!("/apis/{group}/{version}/{plural}"),
    };
    server.put(&collection, object);
}

fn annotations(id: &str) -> Value {
    json!({"dapr.io/enabled": "true", "dapr.io/app-id": id, "dapr.io/app-port": "8080"})
}

fn deployment(namespace: &str, id: &str) -> Value {
    let template = json!({"metadata": {"annotations": annotations(id)}, "spec": {"containers": [{"name": id}]}});
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": id, "namespace": namespace},
        "spec": {"selector": {"matchLabels": {"app": id}}, "template": template}})
}

fn service(namespace: &str, id: &str) -> Value {
    let app_id = json!({"dapr.io/app-id": id});
    json!({"apiVersion": "v1", "kind": "Service", "spec": {"selector": app_id},
        "metadata": {"name": format!("{id}-dapr"), "namespace": namespace,
            "labels": {"dapr.io/enabled": "true"}, "annotations": app_id}})
}

fn pod_of(namespace: &str, id: &str, number: usize, release: &str, roots: &str) -> Value {
    let labels = json!({"pod-template-hash": "5d4c8", "dapr.io/app-id": id, "dapr.io/sidecar-injected": "true"});
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": format!("{id}-5d4c8"), "uid": "r", "controller": true});
    let since = Timestamp::now() - Duration::from_hours(50);
    let status = |name: &str| json!({"name": name, "image": "i", "imageID": "i", "ready": true, "restartCount": 0, "state": {"running": {"startedAt": since}}});
    json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": format!("{id}-5d4c8-{number}"), "namespace": namespace, "labels": labels,
            "annotations": annotations(id), "ownerReferences": [owner]},
        "spec": {"nodeName": format!("node-{number}"), "containers": [{"name": id}, {"name": "daprd",
            "image": format!("ghcr.io/dapr/daprd:{release}"), "env": [{"name": "DAPR_TRUST_ANCHORS", "value": roots}],
            "resources": {"requests": {"memory": "64Mi"}, "limits": {"memory": "256Mi"}}}]},
        "status": {"phase": "Running", "podIP": "10.0.0.9", "containerStatuses": [status(id), status("daprd")]}})
}

/// Keeps changing the cluster. Restarts a pod of the `front` app, and creates and deletes another
/// app in the `bank` namespace. The console lists the `bank` app above `front`.
pub(crate) async fn change(server: ApiServer) {
    let pod = "/api/v1/namespaces/web/pods/front-5d4c8-0";
    for number in 1..u64::MAX {
        sleep(CHANGE_INTERVAL).await;
        let mut changed = server.get(pod).unwrap();
        changed["status"]["containerStatuses"][0]["restartCount"] = number.into();
        put(&server, changed);
        if number % 2 == 0 {
            put(&server, deployment("bank", "abroad"));
        } else {
            server.delete("/apis/apps/v1/namespaces/bank/deployments/abroad");
        }
    }
}

/// Authenticates every token as the user `ann`, who can see only the `web` namespace.
fn review(request: &Request) -> Option<Reaction> {
    let spec = &request.body["spec"];
    let status = match request.path.rsplit('/').next()? {
        "tokenreviews" => json!({"authenticated": true, "user": {"username": "ann"}}),
        "subjectaccessreviews" => {
            json!({"allowed": spec["resourceAttributes"]["namespace"] == "web"})
        }
        _ => return None,
    };
    let review = json!({"metadata": {}, "spec": spec, "status": status});
    Some(Reaction::Respond(201, review))
}

/// Responds to token and access reviews, and to requests for pod logs, metadata and metrics.
pub(crate) fn respond(request: &Request, started: Instant) -> Option<Reaction> {
    review(request).or_else(|| respond_as_pod(request, started))
}

fn respond_as_pod(request: &Request, started: Instant) -> Option<Reaction> {
    let pod = request.path.strip_prefix("/api/v1/namespaces/")?;
    let (namespace, pod) = pod.split_once("/pods/")?;
    let (pod, rest) = pod.split_once('/')?;
    let id = pod.split('-').next()?;
    match rest {
        "log" => Some(Reaction::Text(log(pod, started))),
        "proxy/v1.0/metadata" => Some(Reaction::Respond(200, metadata(namespace, id))),
        "proxy/" if pod.starts_with("placement-0") => Some(Reaction::Text(PLACEMENT.to_owned())),
        "proxy/" => Some(Reaction::Text(metrics(id, started.elapsed().as_secs_f64()))),
        _ => None,
    }
}

/// Returns the most recent log lines of a pod. The `front` app logs at a high rate, and each of its
/// pods writes a third of the lines.
fn log(pod: &str, started: Instant) -> String {
    let now = Timestamp::now();
    let gap = Duration::from_mins(3) / LINES_PER_MINUTE;
    let last = started.elapsed().as_nanos() / gap.as_nanos();
    let newest = if pod.starts_with("front") { 200 } else { 5 };
    let lines = (0..newest).rev().map(|back| {
        let time = now - gap * back;
        let number = last.saturating_sub(back.into());
        format!("{time} level=info msg=\"order {number} was taken by {pod}\" app_id=front\n")
    });
    lines.collect()
}

/// Returns sidecar metadata that causes no findings. The Overview page therefore does not change
/// when the checks probe the pods.
fn metadata(namespace: &str, id: &str) -> Value {
    let component = match namespace {
        "bank" => "ledger-store",
        "orders" => "payments-db",
        "shop" => "broker",
        _ => "sessions",
    };
    let types = match id {
        "accounts" => json!([{"type": "Customer", "count": 214}]),
        "ledger" => json!([{"type": "Account", "count": 1290}, {"type": "Transfer", "count": 3}]),
        _ => json!([]),
    };
    json!({"id": id, "runtimeVersion": "1.18.12", "components": [{"name": component}],
        "subscriptions": [{"topic": "orders", "pubsubname": "broker", "rules": [{"path": "/orders"}], "type": "DECLARATIVE"}],
        "appConnectionProperties": {"port": 8080, "protocol": "http"},
        "actorRuntime": {"activeActors": types, "placement": "placement: connected"},
        "scheduler": {"connected_addresses": ["a", "b", "c"]}})
}

/// Returns the metrics of a sidecar that has run for `seconds`. The rates vary over time. Every call
/// from `basket` to `payments` fails at the name lookup.
fn metrics(id: &str, seconds: f64) -> String {
    let count = |rate: f64| (rate * (seconds + 4.0 * (seconds / 14.0).sin())).floor();
    let calls = |counter: &str, histogram: &str, labels: &str, rate: f64| {
        let millis = count(rate) * 4.0 + seconds * rate;
        let count = count(rate);
        format!(
            "{counter}{{{labels}}} {count}\n{histogram}_count{{{labels}}} {count}\n\
             {histogram}_sum{{{labels}}} {millis}\n"
        )
    };
    let invokes = |app: &str, rate| {
        let name = "dapr_runtime_service_invocation_res_recv";
        let labels = format!("src_app_id=\"{app}\",status=\"200\"");
        calls(
            &format!("{name}_total"),
            &format!("{name}_latency_ms"),
            &labels,
            rate,
        )
    };
    let uses = |kind: &str, labels, rate| {
        let name = format!("dapr_component_{kind}");
        calls(
            &format!("{name}_count"),
            &format!("{name}_latencies"),
            labels,
            rate,
        )
    };
    let topic = r#"component="broker",topic="orders""#;
    let own = match id {
        "front" => {
            invokes("search", 30.0)
                + &invokes("basket", 12.0)
                + &uses("state", r#"component="sessions""#, 40.0)
        }
        "basket" => {
            let labels = r#"path="/v1.0/invoke/payments/method/pay",status="500""#;
            let failures = format!(
                "dapr_http_server_request_count{{{labels}}} {}\n",
                count(2.0)
            );
            failures + &uses("pubsub_egress", topic, 3.0)
        }
        "invoices" => uses("pubsub_ingress", topic, 4.5),
        _ => String::new(),
    };
    own + "dapr_runtime_workflow_execution_count{workflow_name=\"Refund\",status=\"success\"} 31\n"
}
