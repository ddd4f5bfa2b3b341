//! Creates common misconfigurations ("mistakes") in a real API server. `trilby check` must report
//! each mistake with the expected reason, and must report no other critical finding.

mod stage;

use std::collections::BTreeSet;

use serde_json::{Value, json};

use stage::{CLAIM, Stage, WEBHOOK, certificates, ready, root};

const OPERATOR: &str = "Deployment dapr-system/dapr-operator";
const SENTRY: &str = "Deployment dapr-system/dapr-sentry";
const INJECTOR: &str = "Deployment dapr-system/dapr-sidecar-injector";
const SCHEDULER: &str = "StatefulSet dapr-system/dapr-scheduler-server";
const SHOP: &str = "Namespace shop";
const APP: &str = "Deployment shop/checkout";
const POD: &str = "Pod shop/checkout";
const SETTINGS: &str = "Configuration shop/strict";
const BROKER: &str = "Component shop/broker";

/// A misconfiguration to test. The first element is the reason code of the expected finding. The
/// second element lists the object patches that cause the finding. A `null` patch deletes the
/// object.
type Mistake = (&'static str, Vec<(&'static str, Value)>);

fn template(fields: impl Into<Value>) -> Value {
    json!({"spec": {"template": fields.into()}})
}

/// Returns a patch that sets `fields` on one container of a workload. `name` is the name of both
/// the container and the workload.
fn container(name: &str, fields: Value) -> Value {
    let mut container = fields;
    container["name"] = name.into();
    template(json!({"spec": {"containers": [container]}}))
}

fn annotation(name: &str, value: &str) -> Value {
    template(json!({"metadata": {"annotations": {format!("dapr.io/{name}"): value}}}))
}

fn status(name: &str, fields: Value) -> Value {
    let mut status = fields;
    for (field, value) in [
        ("image", json!("i")),
        ("imageID", json!("i")),
        ("name", json!(name)),
    ] {
        status[field] = value;
    }
    json!({"status": {"phase": "Running", "containerStatuses": [status]}})
}

fn image(name: &str) -> Value {
    json!({"spec": {"containers": [{"name": "daprd", "image": name}]}})
}

fn metadata(name: &str, value: &str) -> Value {
    json!({"spec": {"metadata": [{"name": name, "value": value}]}})
}

fn in_the_control_plane() -> Vec<Mistake> {
    let one = |name, at, patch| (name, vec![(at, patch)]);
    let terminated = json!({"exitCode": 137, "reason": "OOMKilled", "finishedAt": trilby_runtime::now().to_string()});
    let restarted =
        json!({"ready": true, "restartCount": 3, "lastState": {"terminated": terminated}});
    let restarted = status("dapr-placement-server", restarted);
    let in_memory = json!({"name": "dapr-scheduler-data-dir", "emptyDir": {"medium": "Memory"}});
    let pending = json!({"status": {"phase": "Pending"}});
    let small = json!({"capacity": {"storage": "1Gi"}});
    let [_, untrusted] = certificates(&root());
    let optional = json!({"name": "sidecar-injector.dapr.io", "failurePolicy": "Ignore"});
    let second = json!({"name": "other.dapr.io", "sideEffects": "None", "failurePolicy": "Ignore",
        "admissionReviewVersions": ["v1"],
        "clientConfig": {"service": {"name": "dapr-sidecar-injector", "namespace": "other"}}});
    let privileged = json!({"env": [{"name": "SIDECAR_DROP_ALL_CAPABILITIES", "value": "false"}]});
    let label = |name: &str, value: &str| json!({"metadata": {"labels": {name: value}}});
    let restricted = label("pod-security.kubernetes.io/enforce", "restricted");
    vec![
        one("ControlPlaneMissing", SENTRY, Value::Null),
        one(
            "ServiceNotReady",
            OPERATOR,
            json!({"status": {"readyReplicas": 0, "availableReplicas": 0}}),
        ),
        one("ServiceNotReady", SCHEDULER, ready(1)),
        one(
            "ServiceRestarting",
            "Pod dapr-system/dapr-placement-server-0",
            restarted,
        ),
        one(
            "VersionsMixed",
            OPERATOR,
            container("dapr-operator", json!({"image": "operator:1.18.1"})),
        ),
        one("SchedulerMissing", SCHEDULER, Value::Null),
        one(
            "SchedulerInMemory",
            SCHEDULER,
            template(json!({"spec": {"volumes": [in_memory]}})),
        ),
        one("SchedulerVolumeSmall", CLAIM, json!({"status": small})),
        one("StorageClassNotFound", CLAIM, pending),
        one("WebhookMissing", WEBHOOK, Value::Null),
        ("WebhookUntrusted", vec![untrusted]),
        one(
            "InjectionOptional",
            WEBHOOK,
            json!({"webhooks": [optional]}),
        ),
        one(
            "NamespaceNotServed",
            SHOP,
            label("trilby.dev/revision", "canary"),
        ),
        one(
            "NamespaceServedTwice",
            "MutatingWebhookConfiguration other",
            json!({"webhooks": [second]}),
        ),
        (
            "PodSecurityViolated",
            vec![
                (INJECTOR, container("dapr-sidecar-injector", privileged)),
                (SHOP, restricted),
            ],
        ),
        one(
            "RotationDisabled",
            SENTRY,
            container("dapr-sentry", json!({"args": ["--root-rotation=false"]})),
        ),
        one(
            "MutualTlsDisabled",
            "Configuration dapr-system/daprsystem",
            json!({"spec": {"mtls": {"enabled": false}}}),
        ),
        ("TrustAnchorsExpiring", certificates(&root()).into()),
    ]
}

fn in_workloads() -> Vec<Mistake> {
    let one = |name, at, patch| (name, vec![(at, patch)]);
    let injection_enabled = json!({"metadata": {"annotations": {"dapr.io/enabled": "true", "dapr.io/app-id": "plain"}}});
    let crashed = json!({"ready": false, "restartCount": 4, "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": {"terminated": {"exitCode": 1, "message": "failed to init component store: no such host"}}});
    let waiting = json!({"ready": false, "restartCount": 0, "state": {"running": {"startedAt": "2026-01-01T00:00:00Z"}}});
    vec![
        one("SidecarMissing", "Pod shop/plain", injection_enabled),
        one("SidecarCrashing", POD, status("daprd", crashed)),
        one("SidecarWaitingForApp", POD, status("daprd", waiting)),
        one("SidecarOutdated", POD, image("daprd:1.17.9")),
        one("SidecarTooNew", POD, image("daprd:1.19.0")),
        one("InvalidAnnotation", APP, annotation("app-port", "web")),
        one("ConfigurationNotFound", SETTINGS, Value::Null),
        one(
            "ServiceNameTaken",
            "Service shop/checkout-dapr",
            json!({"metadata": {"labels": {"dapr.io/enabled": null}}}),
        ),
        one(
            "GracePeriodTooShort",
            APP,
            annotation("block-shutdown-duration", "1m"),
        ),
        one(
            "ApiExposed",
            APP,
            annotation("sidecar-listen-addresses", "0.0.0.0"),
        ),
        one("DebugEnabled", APP, annotation("enable-profiling", "true")),
    ]
}

fn in_resources() -> Vec<Mistake> {
    let one = |name, at, patch| (name, vec![(at, patch)]);
    let condition = json!({"type": "SecretsResolved", "status": "False", "reason": "SecretNotFound",
        "message": "there is no Secret redis", "lastTransitionTime": "2026-01-01T00:00:00Z"});
    let bearer = json!({"handlers": [{"name": "bearer", "type": "middleware.http.bearer"}]});
    let second = json!({"type": "state.redis", "version": "v1", "metadata": [
        {"name": "redisHost", "value": "r"}, {"name": "actorStateStore", "value": "true"}]});
    let counted = json!({"http": {"increasedCardinality": true}});
    vec![
        one(
            "SidecarStartFails",
            BROKER,
            json!({"spec": {"type": "pubsubs.redis"}}),
        ),
        one(
            "SidecarStartFails",
            "Component shop/second",
            json!({"spec": second}),
        ),
        one(
            "ProtectionIneffective",
            "Configuration shop/strict",
            json!({"spec": {"components": {"deny": ["bindings.*"]}}}),
        ),
        one(
            "SidecarStartMayFail",
            BROKER,
            json!({"spec": {"type": "pubsub.rediss"}}),
        ),
        one(
            "InvalidFieldsIgnored",
            BROKER,
            json!({"spec": {"initTimeout": "soon"}}),
        ),
        one(
            "SecretNotFound",
            BROKER,
            json!({"status": {"conditions": [condition]}}),
        ),
        one(
            "SecretStoreNotFound",
            BROKER,
            json!({"auth": {"secretStore": "vault"}}),
        ),
        one("PubsubNotFound", BROKER, Value::Null),
        one(
            "MiddlewareNotFound",
            SETTINGS,
            json!({"spec": {"httpPipeline": bearer}}),
        ),
        one(
            "InMemoryComponent",
            BROKER,
            json!({"spec": {"type": "pubsub.in-memory"}}),
        ),
        one("PlaintextSecret", BROKER, metadata("redisPassword", "x")),
        one(
            "PolicyWithoutTarget",
            "Resiliency shop/usual",
            json!({"spec": {"targets": {"apps": {"chekout": {}}}}}),
        ),
        one(
            "MetricsCardinalityHigh",
            SETTINGS,
            json!({"spec": {"metrics": counted}}),
        ),
    ]
}

/// Returns the reasons of the findings that have one of the given severities.
fn found<'a>(report: &'a Value, severities: &[&str]) -> BTreeSet<&'a str> {
    let findings = report["findings"].as_array().unwrap().iter();
    let matching = findings.filter(|finding| {
        severities
            .iter()
            .any(|severity| finding["severity"] == *severity)
    });
    matching
        .map(|finding| finding["reason"].as_str().unwrap())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver"]
async fn reports_each_mistake_and_nothing_in_a_healthy_cluster() {
    let stage = Stage::set().await;
    let healthy = stage.check(&[]);
    assert_eq!(
        found(&healthy, &["critical", "warning"]),
        BTreeSet::new(),
        "{healthy:#}"
    );
    assert_eq!(healthy["notRead"], json!([]));
    let downgrade = stage.check(&["--to", "1.17.6"]);
    assert_eq!(
        found(&downgrade, &["critical"]),
        ["RollbackImpossible", "SidecarsWillBeDowngraded"].into(),
        "{downgrade:#}"
    );
    let mistakes = [in_the_control_plane(), in_workloads(), in_resources()].concat();
    assert!(mistakes.len() >= 30);
    let mut wrong = Vec::new();
    for (name, patches) in &mistakes {
        let mut planted = Vec::new();
        for (at, patch) in patches {
            planted.push(stage.plant(at, patch).await);
        }
        let report = stage.check(&[]);
        let critical = found(&report, &["critical"]);
        if !found(&report, &["critical", "warning"]).contains(name)
            || critical.iter().any(|reason| reason != name)
        {
            wrong.push(format!("{name} {patches:?}: {:#}", report["findings"]));
        }
        for before in planted {
            stage.restore(before).await;
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert_eq!(
        found(&stage.check(&[]), &["critical", "warning"]),
        BTreeSet::new()
    );
}
