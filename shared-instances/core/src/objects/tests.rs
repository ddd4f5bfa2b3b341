use std::collections::BTreeSet;

use k8s_openapi::jiff::Timestamp;
use proptest::prelude::*;
use rstest::rstest;
use serde_json::{Value, json};

use super::*;
use crate::fixtures::{at, plan, template};
use crate::{AppliedObjects, ENTROPY_BYTES, ExclusiveBindings, ObservedObject, Peers, Step};

fn inputs() -> TemplateInputs {
    TemplateInputs {
        event_limits: trilby_proxy_core::lanes::EventLimits::default(),
        size: trilby_sidecar::shared::ReplicaSize::ONE,
        daprd_token: None,
        mtls: true,
        kubernetes: (1, 36),
        secret_verbs: &[],
        configuration: None,
        revision: None,
        exclusive: ExclusiveBindings::default(),
        per_pod_warnings: Vec::new(),
        tls: None,
        resource_rules: crate::ResourceRules::default(),
        network: network(),
    }
}

fn network() -> crate::Network {
    let mut registry = crate::Registry::default();
    registry.settings.peers = Some(Peers::default());
    registry.apply_instance(crate::fixtures::instance(&json!({})));
    let decision = crate::decide(&registry, &crate::fixtures::key(), at(0));
    decision.inputs.network
}

fn build(spec: &Value, inputs: &TemplateInputs) -> Vec<DesiredObject> {
    let plan = plan(spec);
    let template = template(&plan);
    objects(&plan, template, inputs).unwrap()
}

fn find<'a>(objects: &'a [DesiredObject], kind: ObjectKind, name: &str) -> Option<&'a Value> {
    let found = objects
        .iter()
        .find(|object| object.key.kind == kind && &*object.key.name == name);
    found.map(|desired| &desired.body)
}

fn get(objects: &[DesiredObject], kind: ObjectKind) -> Value {
    let name = match kind {
        ObjectKind::Role | ObjectKind::RoleBinding => "checkout-shared.trilby.dev",
        _ => "checkout-shared",
    };
    find(objects, kind, name).unwrap().clone()
}

fn labels() -> Value {
    json!({"trilby.dev/instance": "checkout"})
}

#[test]
fn every_object_belongs_to_the_instance() {
    let plan = plan(&json!({"autoscaling": {"min": 1, "max": 2}}));
    let mut all = objects(&plan, template(&plan), &inputs()).unwrap();
    all.push(
        secret(
            &plan,
            &Tokens::new([0, 1, 2].map(|byte| [byte; ENTROPY_BYTES]), at(0)),
            &RelayKeys::new([3, 4, 5].map(|byte| [byte; ENTROPY_BYTES]), at(0)),
        )
        .unwrap(),
    );
    for DesiredObject { key, body } in &all {
        let resource = key.kind.resource_type();
        assert_eq!(body["apiVersion"], json!(resource.api_version()), "{key:?}");
        assert_eq!(body["kind"], json!(resource.kind));
        assert_eq!(body["metadata"]["namespace"], "shop");
        assert_eq!(
            body["metadata"]["labels"]["trilby.dev/instance"],
            "checkout"
        );
        let owner = &body["metadata"]["ownerReferences"][0];
        assert_eq!(owner["uid"], "uid-checkout");
        assert_eq!(
            (&owner["kind"], &owner["controller"]),
            (&json!("SharedInstance"), &json!(true))
        );
    }
    let kinds: BTreeSet<ObjectKind> = all.iter().map(|desired| desired.key.kind).collect();
    let absent = [
        ObjectKind::DaemonSet,
        ObjectKind::BackendTlsPolicy,
        ObjectKind::HttpRoute,
    ];
    let expected = ObjectKind::ALL
        .into_iter()
        .filter(|kind| !absent.contains(kind));
    assert_eq!(kinds, expected.collect());
}

#[test]
fn rollout_starts_new_pod_before_stopping_old_one() {
    let all = build(&json!({}), &inputs());
    let spec = get(&all, ObjectKind::Deployment)["spec"].clone();
    assert_eq!(
        spec["strategy"]["rollingUpdate"],
        json!({"maxSurge": 1, "maxUnavailable": 0})
    );
    assert_eq!(
        (&spec["replicas"], &spec["minReadySeconds"]),
        (&json!(1), &json!(5))
    );
    assert_eq!(spec["selector"]["matchLabels"], labels());
    assert_eq!(
        spec["template"]["metadata"]["labels"]["trilby.dev/instance"],
        "checkout"
    );
    assert_eq!(
        get(&all, ObjectKind::PodDisruptionBudget)["spec"]["maxUnavailable"],
        1
    );
    let all = build(&json!({"strategy": "DaemonSet"}), &inputs());
    let spec = get(&all, ObjectKind::DaemonSet)["spec"].clone();
    assert_eq!(
        spec["updateStrategy"]["rollingUpdate"],
        json!({"maxSurge": 1, "maxUnavailable": 0})
    );
    assert_eq!(spec.get("minReadySeconds"), None);
    assert_eq!(find(&all, ObjectKind::Deployment, "checkout-shared"), None);
    assert_eq!(
        find(&all, ObjectKind::PodDisruptionBudget, "checkout-shared"),
        None
    );
}

#[test]
fn instance_gets_lease_and_may_update_only_that_lease() {
    let routes = [("tick".to_owned(), "every/second".to_owned())];
    let inputs = TemplateInputs {
        exclusive: ExclusiveBindings {
            routes: routes.into(),
            warnings: Vec::new(),
        },
        ..inputs()
    };
    let all = build(&json!({}), &inputs);
    let lease = get(&all, ObjectKind::Lease);
    assert_eq!(
        lease["metadata"]["annotations"]["trilby.dev/exclusive-bindings"],
        r#"{"tick":"every/second"}"#
    );
    // The instance's pods own the spec, so the controller must not apply it.
    assert_eq!(lease["spec"], Value::Null);
    let rules = get(&all, ObjectKind::Role)["rules"].clone();
    let rule = rules
        .as_array()
        .unwrap()
        .iter()
        .find(|rule| rule["resources"][0] == "leases");
    let expected = json!({
        "apiGroups": ["coordination.k8s.io"], "resources": ["leases"],
        "resourceNames": ["checkout-shared"], "verbs": ["get", "list", "watch", "update"],
    });
    assert_eq!(*rule.unwrap(), expected);
    let elsewhere = build(
        &json!({"app": {"host": "shop.example", "port": 80}}),
        &inputs,
    );
    assert!(find(&elsewhere, ObjectKind::Lease, "checkout-shared").is_some());
}

#[test]
fn hold_timeout_reaches_the_proxy() {
    let objects = build(&json!({"holdTimeout": "20s"}), &inputs());
    let deployment = get(&objects, ObjectKind::Deployment);
    let args = &deployment["spec"]["template"]["spec"]["initContainers"][0]["args"];
    assert!(
        args.as_array()
            .unwrap()
            .contains(&json!("--hold-timeout=20s")),
        "{args}"
    );
}

#[test]
fn new_app_revision_changes_pod_template() {
    let annotation_for = |revision: Option<&str>| {
        let inputs = TemplateInputs {
            revision: revision.map(Into::into),
            ..inputs()
        };
        let deployment = get(&build(&json!({}), &inputs), ObjectKind::Deployment);
        deployment["spec"]["template"]["metadata"]["annotations"]["trilby.dev/app-revision"].clone()
    };
    assert_eq!(
        (annotation_for(None), annotation_for(Some("a"))),
        (Value::Null, json!("a"))
    );
}

#[test]
fn autoscaler_scales_the_shared_instance() {
    let spec = json!({"replicas": 3, "autoscaling": {"min": 2, "max": 6, "targetInFlight": 40}});
    let all = build(&spec, &inputs());
    assert_eq!(get(&all, ObjectKind::Deployment)["spec"]["replicas"], 3);
    let scaler = get(&all, ObjectKind::HorizontalPodAutoscaler)["spec"].clone();
    assert_eq!(
        (&scaler["minReplicas"], &scaler["maxReplicas"]),
        (&json!(2), &json!(6))
    );
    let target =
        json!({"apiVersion": "trilby.dev/v1alpha1", "kind": "SharedInstance", "name": "checkout"});
    assert_eq!(scaler["scaleTargetRef"], target);
    let metric = &scaler["metrics"][0]["pods"];
    assert_eq!(metric["metric"]["name"], "trilby_proxy_in_flight");
    assert_eq!(
        metric["target"],
        json!({"type": "AverageValue", "averageValue": "40"})
    );
}

#[rstest]
#[case("Deployment", (1, 36), json!("PreferSameZone"))]
#[case("Deployment", (1, 33), json!("PreferClose"))]
#[case("Deployment", (1, 30), json!(null))]
#[case("DaemonSet", (1, 36), json!("PreferSameNode"))]
#[case("DaemonSet", (1, 33), json!("PreferClose"))]
fn service_prefers_nearest_pod(
    #[case] strategy: &str,
    #[case] kubernetes: (u32, u32),
    #[case] expected: Value,
) {
    let inputs = TemplateInputs {
        kubernetes,
        ..inputs()
    };
    let all = build(&json!({"strategy": strategy}), &inputs);
    let spec = get(&all, ObjectKind::Service)["spec"].clone();
    assert_eq!(spec["trafficDistribution"], expected);
    assert_eq!(spec["type"], "ClusterIP");
    let ports: Vec<_> = spec["ports"]
        .as_array()
        .unwrap()
        .iter()
        .map(|port| &port["port"])
        .collect();
    assert_eq!(ports, [&json!(3500), &json!(50001), &json!(3525)]);
}

#[rstest]
#[case::bound(json!({}), Some(json!({"trilby.dev/bound-to": "checkout"})))]
#[case::selected(json!({"app": {"selector": {"app": "web"}}}), Some(json!({"app": "web"})))]
#[case::external_host(json!({"app": {"host": "legacy", "port": 80}}), None)]
#[case::no_app(json!({"annotations": {"dapr.io/app-port": "0"}}), None)]
fn creates_app_service_and_allows_watching_its_endpoints(
    #[case] spec: Value,
    #[case] expected: Option<Value>,
) {
    let all = build(&spec, &inputs());
    let service = find(&all, ObjectKind::Service, "checkout-shared-app");
    assert_eq!(
        service.map(|service| service["spec"]["selector"].clone()),
        expected
    );
    if let Some(service) = service {
        assert_eq!(service["spec"]["clusterIP"], "None");
        assert_eq!(service["spec"]["ports"][0]["port"], 8080);
    }
    let may_watch = get(&all, ObjectKind::Role)["rules"]
        .as_array()
        .is_some_and(|rules| {
            rules
                .iter()
                .any(|rule| rule["resources"][0] == "endpointslices")
        });
    assert!(may_watch, "each instance watches its own replicas");
}

#[test]
fn dapr_service_matches_that_of_sidecars() {
    let all = build(&json!({}), &inputs());
    let service = find(&all, ObjectKind::Service, "checkout-dapr").unwrap();
    assert_eq!(service["metadata"]["labels"]["dapr.io/enabled"], "true");
    assert_eq!(service["spec"]["selector"], labels());
    assert_eq!(service["spec"]["ports"][2]["port"], 50002);
    assert_eq!(service["spec"]["ports"][2]["appProtocol"], "tls");
}

#[rstest]
#[case(false, &["apikeys", "configmaps", "endpointslices", "leases"])]
#[case(true, &["apikeys", "configmaps", "endpointslices", "leases", "secrets"])]
fn grants_secret_access_only_if_sidecars_would_have_it(
    #[case] secrets: bool,
    #[case] expected: &[&str],
) {
    let all = build(
        &json!({}),
        &TemplateInputs {
            secret_verbs: if secrets { &["get"] } else { &[] },
            ..inputs()
        },
    );
    let role = get(&all, ObjectKind::Role);
    let rules = role["rules"].as_array().unwrap();
    let resources: Vec<_> = rules
        .iter()
        .map(|rule| rule["resources"][0].as_str().unwrap())
        .collect();
    assert_eq!(resources, expected);
    assert!(
        rules
            .iter()
            .skip(4)
            .all(|rule| rule["verbs"] == json!(["get"]))
    );
    assert_eq!(
        get(&all, ObjectKind::ServiceAccount)["automountServiceAccountToken"],
        false
    );
}

#[test]
fn user_service_account_gets_no_secret_access() {
    let inputs = TemplateInputs {
        secret_verbs: &["get", "list"],
        ..inputs()
    };
    let all = build(&json!({"serviceAccountName": "clerk"}), &inputs);
    let rules = get(&all, ObjectKind::Role)["rules"].to_string();
    assert!(!rules.contains("secrets"), "{rules}");
}

#[test]
fn uses_user_service_account_without_creating_one() {
    let all = build(&json!({"serviceAccountName": "clerk"}), &inputs());
    assert_eq!(
        find(&all, ObjectKind::ServiceAccount, "checkout-shared"),
        None
    );
    assert_eq!(
        get(&all, ObjectKind::RoleBinding)["subjects"][0]["name"],
        "clerk"
    );
    let pod = &get(&all, ObjectKind::Deployment)["spec"]["template"]["spec"];
    assert_eq!(pod["serviceAccountName"], "clerk");
}

#[test]
fn new_configuration_changes_pod_template() {
    let pods = |digest: Option<&str>| {
        let configuration = digest.map(str::to_owned);
        let all = build(
            &json!({}),
            &TemplateInputs {
                configuration,
                ..inputs()
            },
        );
        get(&all, ObjectKind::Deployment)["spec"]["template"].clone()
    };
    assert_ne!(pods(Some("a")), pods(Some("b")));
    assert_eq!(pods(Some("a")), pods(Some("a")));
    assert_eq!(
        pods(Some("a"))["metadata"]["annotations"]["trilby.dev/configuration"],
        "a"
    );
}

#[test]
fn secret_round_trips_tokens_keys_and_timestamps() {
    let tokens = Tokens::new([0, 1, 2].map(|byte| [byte; ENTROPY_BYTES]), at(0));
    let keys = RelayKeys::new([3, 4, 5].map(|byte| [byte; ENTROPY_BYTES]), at(7));
    let desired = secret(&plan(&json!({})), &tokens, &keys).unwrap();
    assert_eq!(&*desired.key.name, "checkout-shared-token");
    let read: Secret = serde_json::from_value(desired.body).unwrap();
    assert_eq!(Tokens::read(&read, Timestamp::MAX), Some(tokens));
    assert_eq!(RelayKeys::read(&read), Some(keys));
}

proptest! {
    /// Checks that the same spec produces the same objects, so that a second reconciliation has
    /// nothing to do.
    #[test]
    fn applying_objects_is_idempotent(
        daemon_set: bool, scaled: bool, selector: bool, secrets: bool, minor in 30..40_u32
    ) {
        let mut spec = json!({"strategy": if daemon_set { "DaemonSet" } else { "Deployment" }});
        if scaled && !daemon_set {
            spec["autoscaling"] = json!({"min": 1, "max": 3});
        }
        if selector {
            spec["app"] = json!({"selector": {"app": "web"}});
        }
        let secret_verbs: &[_] = if secrets { &["get"] } else { &[] };
        let inputs = TemplateInputs { secret_verbs, kubernetes: (1, minor), ..inputs() };
        let mut applied = AppliedObjects::default();
        let mut observed = std::collections::BTreeMap::new();
        for round in 0..2 {
            let steps = applied.steps("uid-checkout", build(&spec, &inputs), &observed);
            prop_assert!(round == 0 || steps.is_empty(), "{steps:?}");
            for step in steps {
                let Step::Apply { desired, .. } = step else { panic!("{step:?}") };
                let result = ObservedObject {
                    uid: "uid".into(), owner: Some("uid-checkout".into()), ..ObservedObject::default()
                };
                observed.insert(desired.key.clone(), result.clone());
                applied.insert(applied.with_account(desired), result);
            }
        }
    }
}
