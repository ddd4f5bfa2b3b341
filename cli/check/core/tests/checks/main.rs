//! Tests each check against a cluster that has exactly one problem.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

mod backups;
mod bound_app;
mod bound_pods;
mod cluster;
mod downgrade;
mod job_store;
mod keys;
mod mesh;
mod moves;
mod opt_in;
mod probes;
mod protection;
mod remedies;
mod rollouts;
mod shared;
mod subscriptions;
mod tenants;
mod values;
mod volume_claims;

use std::collections::BTreeSet;

use rstest::rstest;
use serde_json::{Value, json};
use trilby_check_core::{FactSource, Report, check};
use trilby_diagnostics::{Reason, Severity};
use trilby_model::Kind;

use cluster::{Cluster, names, root};

#[test]
fn healthy_cluster_has_no_findings() {
    let mut facts = Cluster::healthy().facts();
    facts.set_target("1.19.0-trilby.1".to_owned(), json!({}));
    facts.begin_workflow_search();
    let report = check("c", &facts, &[]);
    assert_eq!(report.findings, []);
    assert_eq!(report.not_read, []);
    let mut all: BTreeSet<Reason> = Reason::FINDINGS.iter().copied().collect();
    all.remove(&Reason::ClusterUnreachable);
    assert_eq!(report.checked, all);
}

const OPERATOR: &str = "Deployment dapr-system/dapr-operator";
const SENTRY: &str = "Deployment dapr-system/dapr-sentry";
const INJECTOR: &str = "Deployment dapr-system/dapr-sidecar-injector";
const PLACEMENT: &str = "StatefulSet dapr-system/dapr-placement-server";
const SCHEDULER: &str = "StatefulSet dapr-system/dapr-scheduler-server";
const WEBHOOK: &str = "MutatingWebhookConfiguration dapr-sidecar-injector";
const BUNDLE: &str = "ConfigMap dapr-system/dapr-trust-bundle";
const APP: &str = "Deployment shop/checkout";
const POD: &str = "Pod shop/checkout-5d4-x";
const BROKER: &str = "Component shop/broker";
const ORDERS: &str = "Subscription shop/orders";
const POLICY: &str = "WorkflowAccessPolicy shop/orders";
const SHARED: &str = "SharedInstance shop/cart";

/// Returns a patch that sets a status condition whose last transition was months ago.
fn condition(type_: &str, status: &str, reason: &str) -> Value {
    json!({"status": {"conditions": [{"type": type_, "status": status, "reason": reason, "message": "m",
        "lastTransitionTime": "2026-01-01T00:00:00Z"}]}})
}

/// Returns a patch that sets the arguments of the placement container.
fn placement(args: &[&str]) -> Value {
    json!({"spec": {"template": {"spec": {"containers": [{"name": "dapr-placement-server", "args": args,
        "image": "placement:1.18.12-trilby.2", "resources": {"requests": {"cpu": 1}}}]}}}})
}

/// Returns a patch that sets the status of the daprd container.
fn daprd(fields: &Value) -> Value {
    let mut status =
        json!({"name": "daprd", "image": "i", "imageID": "i", "ready": false, "restartCount": 0});
    json_patch::merge(&mut status, fields);
    json!({"status": {"containerStatuses": [status]}})
}

/// Returns a patch that sets the image of the daprd container.
fn image(image: &str) -> Value {
    let limits = json!({"limits": {"memory": "1Mi"}});
    let env = json!([{"name": "GOMEMLIMIT"}]);
    json!({"spec": {"containers": [{"name": "daprd", "image": image, "resources": limits, "env": env}]}})
}

fn annotation(name: &str, value: &str) -> Value {
    let annotations = json!({format!("dapr.io/{name}"): value});
    json!({"spec": {"template": {"metadata": {"annotations": annotations}}}})
}

fn metadata(name: &str, value: &str) -> Value {
    json!({"spec": {"metadata": [{"name": name, "value": value}]}})
}

fn policy_with_condition(scope: &str) -> Value {
    let workflow = json!({"name": "ship", "requires": [{"name": "pay"}]});
    json!({"scopes": [scope], "spec": {"rules": [{"workflows": [workflow]}]}})
}

/// Each case lists the only expected reason, the object to modify, and a merge patch. A `null`
/// patch deletes the object.
#[rstest]
// Installation
#[case("ControlPlaneMissing", SENTRY, json!(null))]
#[case("ServiceNotReady", SENTRY, json!({"status": {"readyReplicas": 0}}))]
#[case("ServiceNotReady", PLACEMENT, json!({"status": {"readyReplicas": 2}}))]
#[case("ServiceRestarting", "Pod dapr-system/placement-0", json!({"status": {"containerStatuses": [
    {"name": "dapr-placement-server", "image": "i", "imageID": "i", "ready": true, "restartCount": 3,
        "lastState": {"terminated": {"exitCode": 137, "finishedAt": "2026-05-31T23:30:00Z"}}}]}}))]
#[case("VersionsMixed", OPERATOR, json!({"spec": {"template": {"spec": {"containers": [
    {"name": "dapr-operator", "image": "operator:1.18.1", "resources": {"requests": {"cpu": 1}}}]}}}}))]
#[case("WebhookMissing", WEBHOOK, json!(null))]
#[case("WebhookUntrusted", WEBHOOK, json!({"webhooks": [{"clientConfig": {"service": {"name":
    "dapr-sidecar-injector", "namespace": "dapr-system"}}}]}))]
#[case("PodSecurityViolated", INJECTOR, json!({"spec": {"template": {"spec": {"containers": [{
    "name": "dapr-sidecar-injector", "image": "injector:1.18.12-trilby.2", "resources": {"requests": {"cpu": 1}},
    "env": [{"name": "SIDECAR_DROP_ALL_CAPABILITIES", "value": "false"}]}]}}}}))]
#[case("NamespaceNotServed", "Namespace shop", json!({"metadata": {"labels": {"trilby.dev/revision": "x"}}}))]
#[case("CrdsOutdated", "CustomResourceDefinition components.dapr.io",
    json!({"metadata": {"annotations": {"trilby.dev/version": "1.18.12-trilby.1"}}}))]
// Availability
#[case("ReplicasColocated", "Node b", json!({"metadata": {"labels": {"topology.kubernetes.io/zone": "east"}}}))]
#[case("ReplicasColocated", "Pod dapr-system/placement-1", json!({"spec": {"nodeName": "a"}}))]
#[case("NoDisruptionBudget", "PodDisruptionBudget dapr-system/dapr-placement-server", json!(null))]
#[case("DrainBlocked", "PodDisruptionBudget dapr-system/dapr-placement-server",
    json!({"status": {"disruptionsAllowed": 0}}))]
#[case("NoPriorityClass", SENTRY, json!({"spec": {"template": {"spec": {"priorityClassName": null}}}}))]
#[case("NoResourceRequests", PLACEMENT, json!({"spec": {"template": {"spec": {"containers": [
    {"name": "dapr-placement-server", "image": "placement:1.18.12-trilby.2"}]}}}}))]
#[case("SchedulerVolumeSmall", "PersistentVolumeClaim dapr-system/data-0",
    json!({"status": {"capacity": {"storage": "1Gi"}}}))]
#[case("StorageClassNotFound", "PersistentVolumeClaim dapr-system/data-0",
    json!({"spec": {"storageClassName": "standart"}, "status": {"phase": "Pending"}}))]
#[case("SchedulerVolumeNotExpandable", "StorageClass standard", json!({"allowVolumeExpansion": null}))]
#[case("SchedulerInMemory", SCHEDULER, json!({"spec": {"template": {"spec": {"volumes":
    [{"name": "dapr-scheduler-data-dir", "emptyDir": {"medium": "Memory"}}]}}}}))]
// Trust
#[case("RotationDisabled", SENTRY, json!({"spec": {"template": {"spec": {"containers": [{"name": "dapr-sentry",
    "image": "sentry:1.18.12-trilby.2", "args": ["--root-rotation=false"],
    "resources": {"requests": {"cpu": 1}}}]}}}}))]
#[case("MutualTlsDisabled", "Configuration dapr-system/daprsystem", json!({"spec": {"mtls": {"enabled": false}}}))]
#[case("TrustBundleRepaired", "Event dapr-system/repaired", json!({"series": {"count": 2}}))]
#[case("ClockSkewed", "Node a", json!({"status": {"conditions": [
    {"type": "Ready", "status": "True", "lastHeartbeatTime": "2026-05-31T23:50:00Z"}]}}))]
// Sidecars
#[case("NoGoMemoryLimit", POD, json!({"spec": {"containers": [
    {"name": "daprd", "image": "daprd:1.18.13", "resources": {"limits": {"memory": "1Mi"}}}]}}))]
#[case("SidecarMissing", POD, json!({"metadata": {"labels": null}, "spec": {"containers": [{"name": "checkout"}]}}))]
#[case("SidecarCrashing", POD, daprd(&json!({"restartCount": 4, "state": {"waiting": {"reason": "CrashLoopBackOff"}},
    "lastState": {"terminated": {"exitCode": 1, "message": "level=fatal msg=\"no redis\""}}})))]
#[case("SidecarCrashing", POD, daprd(&json!({"state": {"waiting": {"reason": "ImagePullBackOff"}}})))]
#[case("SecretNotFound", POD, daprd(&json!({"state": {"waiting": {"reason": "CreateContainerConfigError",
    "message": "secret \"token\" not found"}}})))]
#[case("SidecarWaitingForApp", POD, daprd(&json!({"state": {"running": {"startedAt": "2026-05-31T23:50:00Z"}}})))]
#[case("SidecarOutdated", POD, image("daprd:1.18.12"))]
#[case("SidecarOutdated", POD, image("daprd:1.17.19"))]
#[case("SidecarTooNew", POD, image("daprd:1.19.2"))]
#[case("NoSidecarResources", POD, json!({"spec": {"containers": [{"name": "daprd", "image": "daprd:1.18.13"}]}}))]
#[case("JobNeverCompletes", POD, json!({
    "metadata": {"ownerReferences": [{"apiVersion": "batch/v1", "kind": "Job", "name": "j", "uid": "j", "controller": true}]},
    "status": {"containerStatuses": [
        {"name": "checkout", "image": "i", "imageID": "i", "ready": false, "restartCount": 0,
            "state": {"terminated": {"exitCode": 0}}},
        {"name": "daprd", "image": "i", "imageID": "i", "ready": true, "restartCount": 0,
            "state": {"running": {"startedAt": "2026-05-01T00:00:00Z"}}}]}}))]
// Workloads
#[case("FailedCreate", APP, json!({"status": {"conditions": [
    {"type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": "exceeded quota"}]}}))]
#[case("InvalidAnnotation", APP, annotation("app-port", "web"))]
#[case("InvalidAnnotation", "Namespace shop", json!({"metadata": {"annotations": {"dapr.io/env": "A=b"}}}))]
#[case("ConfigurationNotFound", "Configuration shop/strict", json!(null))]
#[case("AppUnreachable", "Service shop/checkout-dapr", json!(null))]
#[case("AppUnreachable", "Service shop/checkout-dapr", json!({"spec": {"selector": null}}))]
#[case("AppUnreachable", "Service shop/checkout-dapr", json!({"spec": {"selector": {"app": "blue"}}}))]
#[case("ServiceNameTaken", "Service shop/checkout-dapr", json!({"metadata": {"labels": null}}))]
#[case(
    "GracePeriodTooShort",
    APP,
    annotation("block-shutdown-duration", "1m")
)]
#[case(
    "GracePeriodTooShort",
    APP,
    annotation("graceful-shutdown-seconds", "31")
)]
#[case("SecretsUnrestricted", "Component shop/vault", json!({"spec": {"type": "secretstores.hashicorp.vault",
    "version": "v1", "metadata": [{"name": "vaultAddr", "value": "https://vault"}]}}))]
#[case("ApiExposed", APP, json!({"spec": {"template": {"metadata": {"annotations": {
    "dapr.io/sidecar-listen-addresses": "0.0.0.0", "dapr.io/api-token-secret": null}}}}}))]
#[case("DebugEnabled", APP, annotation("enable-profiling", "true"))]
#[case("NoAppToken", APP, annotation("app-token-secret", ""))]
#[case("CallsUnrestricted", "Configuration shop/strict", json!({"spec": {"accessControl": null}}))]
#[case("NoApiToken", APP, annotation("api-token-secret", ""))]
#[case("AnnotationDeprecated", APP, annotation("http-max-request-size", "8"))]
#[case("AccessConditionIgnored", POLICY, policy_with_condition("checkout"))]
#[case("DefaultAccountReadsSecrets", "RoleBinding default/dapr-secret-reader",
    json!({"subjects": [{"kind": "ServiceAccount", "name": "default"}]}))]
#[case("PlacementStateExposed", PLACEMENT, placement(&["--metadata-enabled", "--port", "1"]))]
// Observability
#[case("MetricsDisabled", PLACEMENT, placement(&["--enable-metrics=false", "--metadata-enabled=false"]))]
#[case("MetricsDisabled", APP, annotation("enable-metrics", "false"))]
#[case("TraceSamplingHigh", "Configuration shop/strict", json!({"spec": {"tracing": {"samplingRate": "1"}}}))]
// Shared instances
#[case(
    "InstancesNotReady",
    SHARED,
    condition("Ready", "False", "InstancesNotReady")
)]
#[case("CallsFailing", SHARED, condition("Ready", "False", "CallsFailing"))]
#[case("UpdateStalled", SHARED, condition("Ready", "True", "UpdateStalled"))]
#[case("PodsRejected", SHARED, condition("Ready", "False", "PodsRejected"))]
#[case(
    "SomePodsRejected",
    SHARED,
    condition("Ready", "True", "SomePodsRejected")
)]
#[case(
    "ObjectRejected",
    SHARED,
    condition("Ready", "False", "ObjectRejected")
)]
#[case("InvalidSpec", SHARED, condition("Ready", "False", "InvalidSpec"))]
#[case("NameTaken", SHARED, condition("Conflict", "True", "NameTaken"))]
#[case(
    "CapacityLimited",
    SHARED,
    condition("Limited", "True", "CapacityLimited")
)]
#[case("AppIdTaken", SHARED, condition("Conflict", "True", "AppIdTaken"))]
#[case(
    "SettingsConflict",
    SHARED,
    condition("Conflict", "True", "SettingsConflict")
)]
#[case(
    "SidecarWithSameAppId",
    SHARED,
    condition("Conflict", "True", "SidecarWithSameAppId")
)]
// Resources
#[case("ResourceNeverLoaded", "Component empty/store", json!({"spec": {"type": "state.redis", "version": "v1",
    "metadata": [{"name": "redisHost", "value": "r"}]}}))]
#[case("SidecarStartFails", BROKER, json!({"spec": {"type": "pubsubs.redis"}}))]
#[case("ProtectionIneffective", "Configuration shop/strict", json!({"spec": {"components": {"deny": ["bindings.*"]}}}))]
#[case("SidecarStartMayFail", BROKER, json!({"spec": {"type": "pubsub.rediss"}}))]
#[case("InvalidFieldsIgnored", BROKER, json!({"spec": {"initTimeout": "soon"}}))]
#[case("SecretStoreNotFound", BROKER, json!({"auth": {"secretStore": "vault"}}))]
#[case("PubsubNotFound", ORDERS, json!({"spec": {"pubsubname": "brokers"}}))]
#[case("MiddlewareNotFound", "Configuration shop/strict", json!({"spec": {"httpPipeline": {"handlers":
    [{"name": "bearer", "type": "middleware.http.bearer"}]}}}))]
#[case("NoDeadLetterTopic", ORDERS, json!({"spec": {"deadLetterTopic": null}}))]
#[case("MetricsCardinalityHigh", "Configuration shop/strict", json!({"spec": {"metrics": {"http": {
    "increasedCardinality": true}}}}))]
#[case("InMemoryComponent", BROKER, json!({"spec": {"type": "pubsub.in-memory"}}))]
#[case("PlaintextSecret", BROKER, metadata("redisPassword", "x"))]
#[case(
    "PlaintextSecret",
    BROKER,
    metadata("connectionString", "host=db Password=x")
)]
#[case("PolicyWithoutTarget", "Resiliency shop/usual", json!({"spec": {"targets": {"apps": {"x": {}}}}}))]
#[case("PolicyWithoutTarget", "Resiliency shop/usual", json!({"spec": {"targets": {"components": {"x": {}}}}}))]
#[case("UnknownReasonIgnored", APP, json!({"metadata": {"annotations": {"trilby.dev/ignore": "SidecarMising: x"}}}))]
fn reports_only_the_injected_fault(#[case] expected: &str, #[case] at: &str, #[case] patch: Value) {
    let mut cluster = Cluster::healthy();
    cluster.patch(at, &patch);
    let report = cluster.report();
    assert_eq!(names(&report), [expected].into(), "{:#?}", report.findings);
}

#[rstest]
#[case("checkout", &[])]
#[case("other", &["MiddlewareNotFound"])]
fn middleware_must_be_in_scope(#[case] scope: &str, #[case] expected: &[&str]) {
    let mut cluster = Cluster::healthy();
    let kind = "middleware.http.bearer";
    let pipeline = json!({"handlers": [{"name": "bearer", "type": kind}]});
    cluster.patch(
        "Configuration shop/strict",
        &json!({"spec": {"httpPipeline": pipeline}}),
    );
    let component =
        json!({"spec": {"type": kind, "version": "v1", "metadata": []}, "scopes": [scope]});
    cluster.patch("Component shop/bearer", &component);
    assert_eq!(Vec::from_iter(cluster.names()), expected);
}

#[test]
fn workload_needs_the_security_settings_that_its_namespace_names() {
    let mut cluster = Cluster::healthy();
    let annotations = json!({"dapr.io/sidecar-listen-addresses": "127.0.0.1"});
    cluster.patch(
        "Namespace shop",
        &json!({"metadata": {"annotations": annotations}}),
    );
    let is_rejected = |cluster: &Cluster| {
        let findings = cluster.report().findings;
        findings
            .iter()
            .any(|finding| finding.severity == Severity::Critical)
    };
    assert!(is_rejected(&cluster));
    cluster.patch(APP, &annotation("sidecar-listen-addresses", "127.0.0.1"));
    assert!(!is_rejected(&cluster));
}

#[test]
fn two_workloads_may_share_an_app_id() {
    let mut cluster = Cluster::healthy();
    let mut second = cluster.get(APP);
    second["metadata"] = json!({"name": "second", "namespace": "shop", "uid": "second"});
    cluster.patch("Deployment shop/second", &second);
    assert_eq!(cluster.report().findings, []);
}

#[test]
fn service_may_select_a_shared_instance_while_sidecars_still_run() {
    let mut cluster = Cluster::healthy();
    cluster.edit("Service shop/checkout-dapr", |service| {
        service["metadata"]["labels"]["trilby.dev/instance"] = "checkout".into();
        service["spec"]["selector"] = json!({"trilby.dev/instance": "checkout"});
    });
    assert_eq!(cluster.report().findings, []);
}

#[test]
fn apps_need_no_service_if_the_operator_creates_none() {
    let mut cluster = Cluster::healthy();
    cluster.patch("Service shop/checkout-dapr", &Value::Null);
    cluster.edit(OPERATOR, |operator| {
        operator["spec"]["template"]["spec"]["containers"][0]["args"] =
            json!(["--disable-service-reconciler"]);
    });
    assert_eq!(cluster.report().findings, []);
}

/// Checks that a pod may use its name as its app ID. Such an app has no Service, as with Dapr.
#[test]
fn stateful_set_and_bare_pod_need_no_app_id() {
    let mut cluster = Cluster::healthy();
    let mut template = cluster.get(APP)["spec"]["template"].take();
    template["metadata"]["annotations"]["dapr.io/app-id"] = Value::Null;
    cluster.patch(
        "StatefulSet shop/db",
        &json!({"spec": {"template": template}}),
    );
    cluster.patch("Pod shop/bare", &template);
    let mut pod = cluster.get(POD);
    pod["metadata"]["name"] = "db-0".into();
    pod["metadata"]["labels"] = json!({"dapr.io/app-id": "db-0"});
    pod["metadata"]["annotations"]["dapr.io/app-id"] = Value::Null;
    pod["metadata"]["ownerReferences"][0]["kind"] = "StatefulSet".into();
    pod["metadata"]["ownerReferences"][0]["name"] = "db".into();
    cluster.patch("Pod shop/db-0", &pod);
    assert_eq!(cluster.report().findings, []);
}

/// Checks that problems are copied from the operator's status conditions. The checks cannot compute
/// these problems: they leave Secrets to the operator, and a missing app may be deployed later.
#[rstest]
#[case("SecretsResolved", "SecretNotFound")]
#[case("SecretsResolved", "SecretKeyNotFound")]
#[case("SecretsResolved", "SecretForbidden")]
#[case("ScopesMatched", "AppNotFound")]
fn reports_conditions_written_by_the_operator(#[case] type_: &str, #[case] reason: &str) {
    let mut cluster = Cluster::healthy();
    cluster.patch(BROKER, &condition(type_, "False", reason));
    assert_eq!(cluster.names(), [reason].into());
}

/// Checks that unready scheduler replicas are a critical problem only if no majority of replicas is
/// ready. Jobs are still delivered while two of three replicas are ready.
#[rstest]
#[case(2, Severity::Warning)]
#[case(1, Severity::Critical)]
fn scheduler_needs_a_majority(#[case] ready: i64, #[case] severity: Severity) {
    let mut cluster = Cluster::healthy();
    cluster.patch(SCHEDULER, &json!({"status": {"readyReplicas": ready}}));
    let unscheduled = json!({"type": "PodScheduled", "status": "False", "message": "no disk"});
    cluster.patch(
        "Pod dapr-system/scheduler-2",
        &json!({"metadata": {"labels": {"app": "dapr-scheduler-server"}},
            "spec": {"containers": []}, "status": {"conditions": [unscheduled]}}),
    );
    let finding = &cluster.report().findings[0];
    assert_eq!(finding.severity, severity);
    assert_eq!(
        finding.message,
        format!("{ready} of 3 pods are ready: no disk")
    );
}

#[rstest]
#[case::waiting_for_provisioner(json!("standard"), "Pending", None)]
#[case::manually_provisioned_volume(json!(null), "Bound", None)]
#[case::no_default(json!(null), "Pending", Some("the PVC is Pending and has no StorageClass"))]
fn only_a_pending_claim_needs_a_class(
    #[case] class: Value,
    #[case] phase: &str,
    #[case] message: Option<&str>,
) {
    let mut cluster = Cluster::healthy();
    let claim = json!({"spec": {"storageClassName": class}, "status": {"phase": phase}});
    cluster.patch("PersistentVolumeClaim dapr-system/data-0", &claim);
    let findings = cluster.report().findings;
    assert_eq!(findings.first().map(|finding| &*finding.message), message);
}

#[test]
fn leftover_claim_needs_no_storage_class() {
    let mut cluster = Cluster::healthy();
    let claim = json!({"spec": {"storageClassName": null}, "status": {"phase": "Pending"}});
    cluster.patch("PersistentVolumeClaim dapr-system/data-0", &claim);
    cluster.patch(SCHEDULER, &json!({"spec": {"volumeClaimTemplates": null}}));
    assert_eq!(cluster.report().findings, []);
}

#[test]
fn reports_mutable_image_tags() {
    let mut cluster = Cluster::healthy();
    for (at, name) in [
        (OPERATOR, "dapr-operator"),
        (SENTRY, "dapr-sentry"),
        (INJECTOR, "dapr-sidecar-injector"),
        (PLACEMENT, "dapr-placement-server"),
        (SCHEDULER, "dapr-scheduler-server"),
    ] {
        let container =
            json!({"name": name, "image": "x:latest", "resources": {"requests": {"cpu": 1}}});
        cluster.patch(
            at,
            &json!({"spec": {"template": {"spec": {"containers": [container]}}}}),
        );
    }
    assert_eq!(cluster.names(), ["MutableImageTag"].into());
}

#[test]
fn reports_optional_injection_unless_watchdog_is_enabled() {
    let mut cluster = Cluster::healthy();
    cluster.edit(WEBHOOK, |webhook| {
        webhook["webhooks"][0]["failurePolicy"] = "Ignore".into();
    });
    assert_eq!(cluster.names(), ["InjectionOptional"].into());
    cluster.edit(OPERATOR, |operator| {
        operator["spec"]["template"]["spec"]["containers"][0]["args"] =
            json!(["--watch-interval", "1m"]);
    });
    assert_eq!(cluster.names(), BTreeSet::new());
}

/// Checks that a missing scheduler is reported only if an app uses actors. Actors need the
/// scheduler only since Dapr 1.15.
#[test]
fn actors_need_a_scheduler() {
    let mut cluster = Cluster::healthy();
    cluster.patch(SCHEDULER, &Value::Null);
    cluster.patch(
        "PodDisruptionBudget dapr-system/dapr-scheduler-server",
        &Value::Null,
    );
    assert_eq!(cluster.names(), BTreeSet::new());
    let entries =
        json!([{"name": "redisHost", "value": "r"}, {"name": "actorStateStore", "value": "true"}]);
    let spec = json!({"type": "state.redis", "version": "v1", "metadata": entries});
    cluster.patch(
        "Component shop/store",
        &json!({"spec": spec, "scopes": ["checkout"]}),
    );
    assert_eq!(cluster.names(), ["SchedulerMissing"].into());
}

#[test]
fn reports_failing_subscription_conversion() {
    let mut facts = Cluster::healthy().facts();
    let cause =
        "conversion webhook for dapr.io/v1alpha1, Kind=Subscription failed: connection refused";
    facts.fail(FactSource::Resources(Kind::Subscription), cause.to_owned());
    assert_eq!(
        names(&check("c", &facts, &[])),
        ["ConversionFailing"].into()
    );
    facts.fail(
        FactSource::Resources(Kind::Subscription),
        "forbidden".to_owned(),
    );
    assert_eq!(names(&check("c", &facts, &[])), BTreeSet::new());
}

#[test]
fn reports_namespace_served_by_two_control_planes() {
    let mut cluster = Cluster::healthy();
    let webhook = json!({"clientConfig": {"service": {"name": "dapr-sidecar-injector", "namespace": "other"}}});
    cluster.patch(
        "MutatingWebhookConfiguration other",
        &json!({"webhooks": [webhook]}),
    );
    assert_eq!(cluster.names(), ["NamespaceServedTwice"].into());
}

#[test]
fn recommends_tenant_limits_for_many_namespaces() {
    let mut cluster = Cluster::healthy();
    for number in 0..10 {
        let mut app = cluster.get(APP);
        let namespace = format!("team-{number}");
        app["metadata"] = json!({"name": "app", "namespace": namespace, "uid": namespace});
        cluster.patch(&format!("Deployment {namespace}/app"), &app);
    }
    assert!(cluster.names().contains("TenantLimitsDisabled"));
    cluster.edit(SCHEDULER, |scheduler| {
        scheduler["spec"]["template"]["spec"]["containers"][0]["args"] =
            json!(["--tenant-limits=true"]);
    });
    assert!(!cluster.names().contains("TenantLimitsDisabled"));
}

#[test]
fn recommends_holds_for_actors() {
    let mut cluster = Cluster::healthy();
    cluster.patch(BROKER, &json!({"spec": {"type": "state.redis"}}));
    cluster.patch(BROKER, &metadata("actorStateStore", "true"));
    cluster.patch(PLACEMENT, &placement(&["--unreachable-host-timeout=0s"]));
    assert!(
        !cluster.names().contains("ActorsMayRunTwice"),
        "Dapr has no such flag"
    );
    let labels = json!({"app.kubernetes.io/version": "1.18.12-trilby.2"});
    cluster.patch(PLACEMENT, &json!({"metadata": {"labels": labels}}));
    assert!(cluster.names().contains("ActorsMayRunTwice"));
    cluster.patch(PLACEMENT, &placement(&[]));
    assert!(!cluster.names().contains("ActorsMayRunTwice"));
}

#[rstest]
#[case("daprd:1.18.12", "true", false)]
#[case("daprd:1.17.21", "true", true)]
#[case("daprd:1.17.21", "false", false)]
fn reports_actor_hosts_without_a_lease(
    #[case] sidecar: &str,
    #[case] is_actor_store: &str,
    #[case] expected: bool,
) {
    let mut cluster = Cluster::healthy();
    cluster.patch(BROKER, &json!({"spec": {"type": "state.redis"}}));
    cluster.patch(BROKER, &metadata("actorStateStore", is_actor_store));
    let labels = json!({"app.kubernetes.io/version": "1.18.12-trilby.2"});
    cluster.patch(PLACEMENT, &json!({"metadata": {"labels": labels}}));
    cluster.patch(POD, &image(sidecar));
    assert_eq!(cluster.names().contains("NoActorLease"), expected);
}

#[test]
fn reports_single_replica_with_many_apps() {
    let mut cluster = Cluster::healthy();
    for number in 0..21 {
        let at = format!("Deployment shop/app-{number}");
        let mut app = cluster.get(APP);
        app["metadata"] = json!({"name": format!("app-{number}"), "namespace": "shop", "uid": number.to_string()});
        app["spec"]["template"]["metadata"]["annotations"]["dapr.io/app-id"] =
            format!("app-{number}").into();
        cluster.patch(&at, &app);
    }
    assert_eq!(
        cluster.names(),
        ["SchedulerNotBackedUp", "SingleReplica"].into()
    );
    backups::enable(&mut cluster, 1);
    assert_eq!(cluster.names(), ["SingleReplica"].into());
    let findings = cluster.report().findings;
    assert!(!format!("{findings:?}").contains("dapr-scheduler-backups"));
    // Scopes and a Resiliency are expected only in a namespace with several apps.
    cluster.patch(BROKER, &json!({"scopes": null}));
    assert_eq!(cluster.names(), ["NoScopes", "SingleReplica"].into());
    cluster.patch("Resiliency shop/usual", &Value::Null);
    assert!(cluster.names().contains("NoResiliency"));
}

#[rstest]
#[case(2026, 7, 25, Severity::Advice)]
#[case(2026, 6, 25, Severity::Warning)]
#[case(2026, 6, 5, Severity::Critical)]
#[case(2026, 5, 5, Severity::Critical)]
fn severity_increases_as_root_expiry_approaches(
    #[case] year: i32,
    #[case] month: u8,
    #[case] day: u8,
    #[case] severity: Severity,
) {
    let mut cluster =
        Cluster::with_roots(&root((year, month, day), &rcgen::PKCS_ECDSA_P256_SHA256));
    let findings = cluster.report().findings;
    let found: Vec<_> = findings
        .iter()
        .map(|finding| (finding.reason, finding.severity))
        .collect();
    let expected = [Reason::CaExpiring, Reason::TrustAnchorsExpiring];
    assert_eq!(found, expected.map(|reason| (reason, severity)));
    // Running pods keep their old roots when the trust bundle is replaced.
    cluster.patch(BUNDLE, &Cluster::healthy().get(BUNDLE));
    assert!(cluster.names().contains("TrustAnchorsExpiring"));
}

#[rstest]
#[case::stale_value(3, "--etcd-embed=true", "1.19.0-trilby.1", 1, true)]
#[case::same_count(3, "--etcd-embed=true", "1.19.0-trilby.1", 3, false)]
#[case::external_etcd(3, "--etcd-embed=false", "1.19.0-trilby.1", 1, false)]
#[case::both_can_scale(3, "--etcd-stateful-set=s", "1.19.0-trilby.1", 1, false)]
#[case::dapr_ignores_the_value(3, "--etcd-embed=true", "1.19.0", 1, false)]
#[case::back_to_dapr(1, "--etcd-stateful-set=s", "1.19.0", 1, true)]
fn reports_scaling_during_a_migration_from_or_to_dapr(
    #[case] replicas: i64,
    #[case] argument: &str,
    #[case] version: &str,
    #[case] count: i64,
    #[case] is_reported: bool,
) {
    let mut cluster = Cluster::healthy();
    cluster.edit("StatefulSet dapr-system/dapr-scheduler-server", |set| {
        set["spec"]["replicas"] = json!(replicas);
        set["spec"]["template"]["spec"]["containers"][0]["args"] = json!([argument]);
    });
    let mut facts = cluster.facts();
    let values = json!({"dapr_scheduler": {"replicaCount": count}});
    facts.set_target(version.to_owned(), values);
    let found = names(&check("c", &facts, &[]));
    assert_eq!(found.contains("SchedulerCannotScale"), is_reported);
}

/// Checks the findings for each planned upgrade. The test cluster runs Dapr 1.18 with 16Gi
/// scheduler volumes.
#[rstest]
#[case::next("1.19.0-trilby.1", json!({}), &[])]
#[case::skipped("1.20.0-trilby.1", json!({}), &["ReleaseSkipped", "SidecarsTooOld"])]
#[case::resized("1.19.0", json!({"dapr_scheduler": {"cluster": {"storageSize": "32Gi"}}}), &["VolumeClaimsDiffer"])]
#[case::in_memory("1.19.0", json!({"dapr_scheduler": {"cluster": {"inMemoryStorage": true}}}), &["VolumeClaimsDiffer"])]
#[case::scheduler_disabled("1.19.0", json!({"global": {"scheduler": {"enabled": false}}}), &["SchedulerWillStop"])]
#[case::quoted("1.19.0-trilby.1", json!({"global": {"scheduler": {"enabled": "false"}}}), &["SchedulerWillStop"])]
#[case::unknown_key("1.19.0-trilby.1", json!({"dapr_dashboard": {"enabled": false}}), &["ValueIgnored"])]
#[case::unknown_key_for_dapr("1.19.0", json!({"dapr_dashboard": {"enabled": false}}), &[])]
#[case::downgrade("1.17.6", json!({}), &["RollbackImpossible", "SidecarsWillBeDowngraded"])]
fn reports_upgrade_problems(
    #[case] version: &str,
    #[case] values: Value,
    #[case] expected: &[&str],
) {
    let cluster = Cluster::with_roots(&root((2036, 1, 1), &rcgen::PKCS_ED25519));
    let mut facts = cluster.facts();
    facts.set_target(version.to_owned(), values);
    let expected = expected.iter().copied().collect();
    assert_eq!(names(&check("c", &facts, &[])), expected);
}

#[rstest]
#[case("WorkflowAccessPolicy shop/strict", "1.17.9", true)]
#[case("WorkflowAccessPolicy shop/strict", "1.18.2", false)]
#[case(SHARED, "1.18.2", true)]
#[case(SHARED, "1.18.12-trilby.1", false)]
fn reports_kinds_unsupported_by_target_release(
    #[case] at: &str,
    #[case] to: &str,
    #[case] is_reported: bool,
) {
    let mut cluster = Cluster::healthy();
    cluster.patch(at, &json!({"spec": {}}));
    let mut facts = cluster.facts();
    facts.set_target(to.to_owned(), json!({}));
    let found = names(&check("c", &facts, &[]));
    assert_eq!(found.contains("ResourceWillBeIgnored"), is_reported);
}

/// Checks the findings for an upgrade from Dapr's chart to Trilby's chart.
#[test]
fn reports_problems_of_migration_from_dapr() {
    let mut cluster = Cluster::healthy();
    let version = json!({"metadata": {"labels": {"app.kubernetes.io/version": "1.18.2"}}});
    cluster.patch(SENTRY, &version);
    cluster.patch(PLACEMENT, &json!({"spec": {"volumeClaimTemplates": [{}]}}));
    let writer = json!({"manager": "helm", "fieldsV1": {"f:data": {"f:ca.crt": {}}}});
    cluster.patch(BUNDLE, &json!({"metadata": {"managedFields": [writer]}}));
    assert_eq!(cluster.names(), ["IssuerKeyInRelease"].into());
    let mut facts = cluster.facts();
    facts.set_target("1.18.12-trilby.2".to_owned(), json!({}));
    let expected = [
        "TrustBundleWillBeEmptied",
        "VolumeClaimsDiffer",
        "IssuerKeyInRelease",
    ]
    .into();
    assert_eq!(names(&check("c", &facts, &[])), expected);
}

#[test]
fn reports_old_and_unreachable_clusters() {
    let mut facts = Cluster::healthy().facts();
    facts.set_kubernetes("1", "29+");
    assert_eq!(names(&check("c", &facts, &[])), ["KubernetesTooOld"].into());
    let report = Report::unreachable("c", "no route");
    assert!(report.is_unreachable());
    assert_eq!(names(&report), ["ClusterUnreachable"].into());
}

/// Checks that the report lists each check that was skipped because its source could not be read.
/// Without this list, the cluster would appear to be healthy.
#[test]
fn lists_checks_skipped_for_unread_source() {
    let mut facts = Cluster::healthy().facts();
    facts.fail(FactSource::Pods, "forbidden".to_owned());
    let report = check("c", &facts, &[]);
    let gap = &report.not_read[0];
    assert_eq!((&*gap.source, &*gap.cause), ("pods", "forbidden"));
    assert!(gap.not_checked.contains(&Reason::SidecarMissing));
    assert!(!report.checked.contains(&Reason::SidecarMissing));
}

const WHY: &str = "NoDeadLetterTopic, InMemoryComponent: it is a test";

/// Checks that an annotation or `--ignore` suppresses a finding. The cases cover the severities
/// `Advice` and `Critical`.
#[rstest]
#[case::object_annotation(ORDERS, WHY, &[], "it is a test", 0)]
#[case::namespace_annotation("Namespace shop", WHY, &[], "it is a test", 0)]
#[case::different_reason(ORDERS, "InMemoryComponent", &[], "", 1)]
#[case::flag(ORDERS, "", &[Reason::NoDeadLetterTopic], "--ignore", 0)]
#[case::critical_with_flag(ORDERS, "NoDeadLetterTopic", &[Reason::PubsubNotFound], "", 1)]
#[case::critical_with_namespace_annotation("Namespace shop", "NoDeadLetterTopic PubsubNotFound", &[], "", 1)]
#[case::critical_with_object_annotation(ORDERS, "NoDeadLetterTopic PubsubNotFound", &[], "", 0)]
fn ignores_findings_by_annotation_or_flag(
    #[case] at: &str,
    #[case] annotation: &str,
    #[case] flag: &[Reason],
    #[case] because: &str,
    #[case] remaining: usize,
) {
    let mut cluster = Cluster::healthy();
    let is_critical = annotation.contains("Pubsub") || flag.contains(&Reason::PubsubNotFound);
    let name = if is_critical { "none" } else { "broker" };
    cluster.patch(
        ORDERS,
        &json!({"spec": {"deadLetterTopic": null, "pubsubname": name}}),
    );
    cluster.patch(
        at,
        &json!({"metadata": {"annotations": {"trilby.dev/ignore": annotation}}}),
    );
    let report = check("c", &cluster.facts(), flag);
    assert_eq!(report.findings.len(), remaining, "{:?}", report.findings);
    let mut ignored = report.ignored.iter();
    assert!(ignored.all(|ignored| ignored.because == because));
}

/// Checks that the report contains no secret values. Users share reports in chats, tickets and CI
/// systems.
#[test]
fn report_contains_no_secret_values() {
    let mut cluster = Cluster::healthy();
    let names = [
        "redisPassword",
        "url",
        "token",
        "initTimeout",
        "enableTLS",
        "privateKey",
        "saslMechanism",
    ];
    let values = [
        "hush",
        "redis://me:hush@db:6379",
        "host=db;Password=hush",
        "-----BEGIN hush-----",
    ];
    let all = names
        .iter()
        .flat_map(|name| values.map(|value| json!({"name": name, "value": value})));
    let entries: Vec<Value> = all.collect();
    for (number, kind) in [
        "pubsub.redis",
        "pubsubs.redis",
        "state.postgresql",
        "what.ever",
    ]
    .iter()
    .enumerate()
    {
        let spec = json!({"type": kind, "version": "v1", "metadata": entries});
        cluster.patch(&format!("Component shop/c{number}"), &json!({"spec": spec}));
    }
    let report = cluster.report();
    assert!(report.findings.len() > 20, "{report:#?}");
    let text = format!("{report:?}");
    assert!(!text.contains("hush"), "{text}");
}

/// Checks that every documented finding reason is produced by a test case.
#[test]
fn every_reason_has_a_case() {
    let tests = [
        include_str!("backups.rs"),
        include_str!("bound_pods.rs"),
        include_str!("downgrade.rs"),
        include_str!("keys.rs"),
        include_str!("main.rs"),
        include_str!("mesh.rs"),
        include_str!("moves.rs"),
        include_str!("opt_in.rs"),
        include_str!("job_store.rs"),
        include_str!("probes.rs"),
        include_str!("remedies.rs"),
        include_str!("rollouts.rs"),
        include_str!("subscriptions.rs"),
        include_str!("values.rs"),
    ]
    .concat();
    for reason in Reason::FINDINGS {
        assert!(tests.contains(reason.name()), "{reason:?}");
    }
}
