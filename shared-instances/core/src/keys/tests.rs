mod restore;

use k8s_openapi::api::core::v1::Secret;
use rstest::rstest;
use serde_json::{Value, json};
use trilby_crds::api_key::ApiKeyStatus;

use super::*;
use crate::fixtures::{at, key, managed, planned, shared, template, workload};
use crate::{
    Action, BoundKind, Decision, DesiredObject, ObjectKind, Outcome, Registry, SecretStep,
    Settings, TemplateInputs, WatchedKind, objects,
};

const NOW: i64 = 1_000_000;
const ROUTES: WatchedKind = WatchedKind::Objects(ObjectKind::HttpRoute);
const HOST: &str = "checkout-shop.dapr.example.com";

fn registry() -> Registry {
    let gateway = json!({
        "name": "public", "namespace": "gateways", "sectionName": "dapr", "port": 443,
        "hostname": "{appId}-{namespace}.dapr.example.com",
    });
    Registry::new(Settings {
        gateway: Some(serde_json::from_value(gateway).unwrap()),
        ..Settings::default()
    })
}

/// Returns a key of the app that was created `age` seconds ago.
fn api_key(name: &str, age: i64, mut spec: Value) -> Value {
    spec["appId"] = "checkout".into();
    let metadata = json!({
        "name": name, "namespace": "shop", "uid": format!("uid-{name}"), "generation": 2,
        "creationTimestamp": at(NOW - age).to_string(),
    });
    json!({"metadata": metadata, "spec": spec})
}

/// Returns a registry with one key, and with a managed instance whose status is up to date.
fn with_key(key_spec: Value, instance_spec: &Value) -> Registry {
    let mut registry = registry();
    registry.apply(WatchedKind::ApiKeys, &api_key("laptop", 60, key_spec));
    registry.apply_instance(managed(instance_spec));
    settle(&mut registry, instance_spec);
    registry
}

/// Writes the instance's status, as a reconciliation would.
fn settle(registry: &mut Registry, spec: &Value) {
    let outcome = Outcome {
        domain: "cluster.local".to_owned(),
        ..Outcome::default()
    };
    let mut instance = managed(spec);
    instance.status = Some(planned(decide(registry)).status(&outcome, at(NOW)));
    registry.apply_instance(instance);
}

fn decide(registry: &Registry) -> Decision {
    crate::decide(registry, &key(), at(NOW))
}

fn key_plans(registry: &Registry) -> Vec<KeyPlan> {
    let plans = decide(registry)
        .actions
        .into_iter()
        .filter_map(|action| match action {
            Action::Issue(plan) => Some(*plan),
            _ => None,
        });
    plans.collect()
}

fn status(plan: &KeyPlan) -> ApiKeyStatus {
    let (_, state) = plan.secret(None, &[7; 32]);
    plan.status(state, at(NOW)).unwrap()
}

fn reason(status: &ApiKeyStatus, type_: &str) -> String {
    let mut conditions = status.conditions.iter();
    conditions
        .find(|condition| condition.type_ == type_)
        .unwrap()
        .reason
        .clone()
}

fn new_secret(plan: &KeyPlan) -> Secret {
    let (SecretStep::Create(mut secret), _) = plan.secret(None, &[7; 32]) else {
        panic!("the Secret is not created")
    };
    secret.metadata.uid = Some("secret".to_owned());
    secret
}

fn desired(registry: &Registry, kind: ObjectKind) -> Option<Value> {
    let plan = planned(decide(registry));
    let all = objects(&plan, template(&plan), &TemplateInputs::default()).unwrap();
    let found = all.into_iter().find(|object| object.key.kind == kind);
    found.map(|DesiredObject { body, .. }| body)
}

fn route(namespace: &str, app_id: &str, created: i64, conditions: &Value) -> Value {
    json!({
        "metadata": {
            "name": format!("{app_id}-shared"), "namespace": namespace, "uid": namespace,
            "labels": {"trilby.dev/instance": app_id}, "creationTimestamp": at(created).to_string(),
        },
        "spec": {"hostnames": [HOST]},
        "status": {"parents": [{"conditions": conditions}]},
    })
}

#[test]
fn first_key_creates_an_instance_and_waits_for_it() {
    let mut registry = registry();
    registry.apply(WatchedKind::ApiKeys, &api_key("laptop", 0, json!({})));
    assert!(matches!(decide(&registry).actions[0], Action::Create(_)));
    let status = status(&key_plans(&registry)[0]);
    assert_eq!(
        (reason(&status, READY), status.digest),
        ("Starting".to_owned(), None)
    );
    assert_eq!(status.observed_generation, Some(2));
}

#[test]
fn key_reports_why_its_instance_is_not_ready() {
    let spec = json!({"replicas": 0});
    let mut registry = with_key(json!({}), &spec);
    let workload = json!({
        "metadata": {
            "name": "checkout-shared", "namespace": "shop", "uid": "d",
            "labels": {"trilby.dev/instance": "checkout"},
        },
        "spec": {"replicas": 0},
    });
    registry.apply(WatchedKind::Objects(ObjectKind::Deployment), &workload);
    settle(&mut registry, &spec);
    let conditions = status(&key_plans(&registry)[0]).conditions;
    let ready = conditions.iter().find(|condition| condition.type_ == READY);
    let message = &ready.unwrap().message;
    assert!(
        message.contains("set spec.replicas to 1 or more"),
        "{message}"
    );
}

#[test]
fn secret_holds_the_environment_and_keeps_its_token() {
    let plan = &key_plans(&with_key(json!({}), &json!({})))[0];
    let secret = new_secret(plan);
    let values = secret.data.iter().flatten();
    let values: Vec<_> = values
        .map(|(_, value)| str::from_utf8(&value.0).unwrap())
        .collect();
    let token = format!("trilby_shop_checkout_{}", "07".repeat(32));
    assert_eq!(
        values,
        [
            &token,
            &format!("https://{HOST}:443"),
            &format!("https://{HOST}")
        ]
    );
    let (step, state) = plan.secret(Some(&secret), &[8; 32]);
    assert!(matches!(step, SecretStep::Keep));
    assert_eq!(plan.status(state, at(NOW)), Some(status(plan)));
}

#[test]
fn weak_token_in_an_edited_secret_is_replaced() {
    let plan = &key_plans(&with_key(json!({}), &json!({})))[0];
    let mut secret = new_secret(plan);
    secret
        .data
        .as_mut()
        .unwrap()
        .get_mut("DAPR_API_TOKEN")
        .unwrap()
        .0 = b"1234".to_vec();
    assert!(matches!(
        plan.secret(Some(&secret), &[8; 32]).0,
        SecretStep::Apply(_)
    ));
}

#[test]
fn foreign_secret_is_never_written() {
    let plan = &key_plans(&with_key(json!({}), &json!({})))[0];
    let mut secret = new_secret(plan);
    secret.metadata.owner_references = None;
    secret.metadata.labels = None;
    let (step, state) = plan.secret(Some(&secret), &[8; 32]);
    assert!(matches!(step, SecretStep::Keep));
    let status = plan.status(state, at(NOW)).unwrap();
    assert_eq!(
        (reason(&status, READY), status.digest),
        ("SecretNameTaken".to_owned(), None)
    );
}

#[test]
fn key_for_an_app_with_sidecars_is_withheld_and_creates_nothing() {
    let mut registry = registry();
    registry.apply_workload(workload(BoundKind::Deployment, "web", 5, &json!({})));
    let mut issued = api_key("laptop", 0, json!({}));
    issued["status"] = json!({"digest": "00"});
    registry.apply(WatchedKind::ApiKeys, &issued);
    assert_eq!(decide(&registry).actions.len(), 1);
    let status = status(&key_plans(&registry)[0]);
    assert_eq!(
        (reason(&status, READY), status.digest),
        ("SidecarWithSameAppId".to_owned(), None)
    );
}

#[test]
fn only_the_newest_of_101_keys_is_withheld() {
    let mut registry = with_key(json!({}), &json!({}));
    for age in 100..200 {
        registry.apply(
            WatchedKind::ApiKeys,
            &api_key(&format!("key-{age}"), age, json!({})),
        );
    }
    let plans = key_plans(&registry);
    let withheld: Vec<_> = plans.iter().filter(|plan| !plan.has_secret()).collect();
    assert_eq!(withheld.len(), 1);
    assert_eq!(withheld[0].key.metadata.uid.as_deref(), Some("uid-laptop"));
    assert_eq!(reason(&status(withheld[0]), READY), "TooManyApiKeys");
}

#[test]
fn key_is_announced_before_it_expires_and_then_frees_its_instance() {
    let registry = with_key(json!({"expiresAfter": "70s"}), &json!({}));
    let decision = decide(&registry);
    assert_eq!(decision.notices[0].reason, Reason::ApiKeyExpiring);
    assert_eq!(decision.requeue_after.unwrap().as_secs(), 10);
    let later = crate::decide(&registry, &key(), at(NOW + 10));
    let [
        Action::UpdateStatus { status: idle, .. },
        Action::Issue(plan),
    ] = &later.actions[..]
    else {
        panic!("{later:?}")
    };
    assert!(idle.idle_since.is_some());
    assert_eq!(reason(&status(plan), READY), "ApiKeyExpired");
}

#[test]
fn keys_keep_the_configuration_of_a_deleted_workload() {
    let mut registry = with_key(json!({}), &json!({}));
    let annotations = json!({"trilby.dev/mode": "shared-deployment", "dapr.io/config": "strict"});
    let web = workload(BoundKind::Deployment, "web", 5, &annotations);
    registry.apply_workload(web.clone());
    settle(&mut registry, &json!({}));
    registry.delete_workload(&web);
    settle(&mut registry, &json!({}));
    assert_eq!(planned(decide(&registry)).configuration(), Some("strict"));
}

#[test]
fn route_selects_the_backend_port_by_content_type() {
    let registry = with_key(json!({}), &json!({}));
    let spec = &desired(&registry, ObjectKind::HttpRoute).unwrap()["spec"];
    assert_eq!(spec["hostnames"], json!([HOST]));
    assert_eq!(spec["parentRefs"][0]["sectionName"], "dapr");
    let ports = [0, 1].map(|rule| spec["rules"][rule]["backendRefs"][0]["port"].as_i64());
    assert_eq!(ports, [Some(3521), Some(3520)]);
}

#[test]
fn app_without_keys_is_not_exposed() {
    let mut registry = registry();
    registry.apply_workload(shared("web", 10));
    registry.apply_instance(managed(&json!({})));
    assert_eq!(desired(&registry, ObjectKind::HttpRoute), None);
    assert!(
        !desired(&registry, ObjectKind::Service)
            .unwrap()
            .to_string()
            .contains("3520")
    );
}

#[rstest]
#[case(|_: &mut Registry| {}, "RoutePending", true)]
#[case(|registry: &mut Registry| drop(registry.set_missing(ROUTES)), "GatewayApiMissing", false)]
#[case(|registry: &mut Registry| {
    registry.apply(ROUTES, &route("shop", "checkout", 1, &json!([{"type": "Accepted", "status": "True"}])));
    registry.apply(ROUTES, &route("newer", "other", 2, &json!([])));
}, "RouteAccepted", true)]
#[case(|registry: &mut Registry| {
    registry.apply(ROUTES, &route("shop", "checkout", 2, &json!([])));
    registry.apply(ROUTES, &route("older", "other", 1, &json!([])));
}, "HostnameTaken", false)]
fn key_works_inside_the_cluster_if_there_is_no_route(
    #[case] change: fn(&mut Registry),
    #[case] expected: &str,
    #[case] is_routed: bool,
) {
    let mut registry = with_key(json!({}), &json!({}));
    change(&mut registry);
    settle(&mut registry, &json!({}));
    let status = status(&key_plans(&registry)[0]);
    assert_eq!(reason(&status, EXPOSED), expected);
    assert_eq!(
        desired(&registry, ObjectKind::HttpRoute).is_some(),
        is_routed
    );
    let is_internal = status.url.unwrap() == "http://checkout-shared.shop.svc.cluster.local:3520";
    assert_eq!(is_internal, !is_routed);
}

#[test]
fn condition_repeats_the_reason_of_the_gateway() {
    let mut registry = with_key(json!({}), &json!({}));
    let rejected =
        json!([{"type": "Accepted", "status": "False", "reason": "NotAllowedByListeners"}]);
    registry.apply(ROUTES, &route("shop", "checkout", 1, &rejected));
    settle(&mut registry, &json!({}));
    let exposed = &status(&key_plans(&registry)[0]).conditions[1];
    assert!(
        exposed.message.ends_with("NotAllowedByListeners"),
        "{exposed:?}"
    );
}

#[test]
fn long_host_name_names_the_field_to_set() {
    let registry = with_key(json!({}), &json!({"hostAlias": "a".repeat(59)}));
    let exposed = &status(&key_plans(&registry)[0]).conditions[1];
    assert_eq!(exposed.reason, "HostnameTooLong");
    assert!(exposed.message.contains("spec.hostAlias"), "{exposed:?}");
}

#[rstest]
#[case(json!({}), "ReceiveAllowed", "--clients-only")]
#[case(json!({"app": {"port": 80}}), "ProtocolMismatch", "--app-service")]
#[case(json!({"app": {"host": "a.example", "port": 80}}), "FixedHost", "--app-address")]
fn receiving_key_gives_daprd_an_app_unless_it_has_one(
    #[case] instance_spec: Value,
    #[case] expected: &str,
    #[case] flag: &str,
) {
    let registry = with_key(json!({"receive": {"protocol": "grpc"}}), &instance_spec);
    assert_eq!(
        reason(&status(&key_plans(&registry)[0]), CAN_RECEIVE),
        expected
    );
    let pods = desired(&registry, ObjectKind::Deployment)
        .unwrap()
        .to_string();
    assert!(pods.contains(flag), "{pods}");
    assert_eq!(
        pods.contains(r#""--app-protocol","grpc""#),
        expected == "ReceiveAllowed"
    );
}

#[test]
fn reports_of_deleted_pods_count_as_use_but_not_as_clients() {
    let mut registry = with_key(json!({}), &json!({}));
    let report = |client: &str, used: i64| {
        json!({"clients": [{"name": client}], "lastUsed": {"uid-laptop": at(used).to_string()}})
            .to_string()
    };
    let metadata = json!({
        "name": "checkout-shared-usage", "namespace": "shop", "uid": "u",
        "labels": {"trilby.dev/instance": "checkout", "kubernetes.io/service-name": "checkout-shared"},
    });
    let data = json!({"alive": report("desk", 3600), "deleted": report("gone", 7200)});
    let usage = json!({"metadata": metadata, "data": data});
    registry.apply(WatchedKind::Objects(ObjectKind::ConfigMap), &usage);
    let endpoints = json!([{"addresses": [], "targetRef": {"name": "alive"}}]);
    let slice = json!({"metadata": metadata, "addressType": "IPv4", "endpoints": endpoints});
    registry.apply(WatchedKind::EndpointSlices, &slice);
    assert_eq!(
        status(&key_plans(&registry)[0]).last_used.unwrap().0,
        at(7200)
    );
    let decision = decide(&registry);
    let last = decision.actions.last().unwrap();
    assert!(
        matches!(last, Action::RemoveReports { pods, .. } if *pods == ["deleted"]),
        "{last:?}"
    );
    let clients = planned(decision).keys.clients;
    assert_eq!(
        clients
            .iter()
            .map(|client| &client.name)
            .collect::<Vec<_>>(),
        ["desk"]
    );
}

#[test]
fn separator_in_the_host_name_prevents_a_route() {
    let registry = with_key(json!({}), &json!({"hostAlias": "checkout-shop"}));
    let status = status(&key_plans(&registry)[0]);
    assert_eq!(reason(&status, EXPOSED), "HostnameAmbiguous");
    assert_eq!(desired(&registry, ObjectKind::HttpRoute), None);
}

#[rstest]
#[case::expired_key(true, json!({}), json!({}), true)]
#[case::own_settings(false, json!({"annotations": {"dapr.io/config": "strict"}}), json!({}), true)]
#[case::settings_of_workloads(false, json!({}), json!({"workloadConfiguration": "strict"}), true)]
#[case::nothing_to_keep(false, json!({}), json!({}), false)]
fn idle_instance_is_kept_if_a_key_could_lose_its_restrictions(
    #[case] has_key: bool,
    #[case] spec: Value,
    #[case] mut status: Value,
    #[case] is_kept: bool,
) {
    let mut registry = registry();
    if has_key {
        let expired = api_key("laptop", 7_200, json!({"expiresAfter": "1h"}));
        registry.apply(WatchedKind::ApiKeys, &expired);
    }
    status["idleSince"] = at(NOW - 3_600).to_string().into();
    let mut instance = managed(&spec);
    instance.status = Some(serde_json::from_value(status).unwrap());
    registry.apply_instance(instance);
    let actions = decide(&registry).actions;
    let is_deleted = actions
        .iter()
        .any(|action| matches!(action, Action::Delete { .. }));
    assert_eq!(is_deleted, !is_kept, "{actions:?}");
}

#[test]
fn recreated_instance_gets_the_configuration_of_its_keys() {
    let annotations = json!({"dapr.io/config": "strict"});
    let restricted = with_key(json!({}), &json!({"annotations": annotations}));
    let mut key = api_key("laptop", 60, json!({}));
    key["status"] = json!(status(&key_plans(&restricted)[0]));

    let mut registry = registry();
    registry.apply(WatchedKind::ApiKeys, &key);
    let Action::Create(instance) = &decide(&registry).actions[0] else {
        panic!("no instance is created")
    };
    assert_eq!(json!(instance.spec)["annotations"], annotations);
    let remembered = status(&key_plans(&registry)[0]).configuration;
    assert_eq!(remembered.as_deref(), Some("strict"));
}
