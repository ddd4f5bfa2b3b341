use std::net::Ipv4Addr;

use rstest::rstest;
use serde_json::{Value, json};
use trilby_model::Kind;

use super::*;
use crate::fixtures::component_with;

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn address(number: u8) -> IpAddr {
    Ipv4Addr::new(10, 0, 0, number).into()
}

/// A Component that is written in this second.
fn component(name: &str, second: i64) -> Resource {
    let metadata = json!({"creationTimestamp": at(second).to_string()});
    component_with(name, &json!({"metadata": metadata}))
}

/// Pod `p-<number>` of `app`, whose sidecar has not been ready since this second, if one is given.
fn pod(number: u8, unready: Option<i64>) -> Value {
    let condition = unready.map(|since| {
        json!({"type": "ContainersReady", "status": "False", "lastTransitionTime": at(since)})
    });
    let sidecar = json!({
        "name": "daprd", "ready": unready.is_none(), "image": "", "imageID": "", "restartCount": 0,
        "lastState": {"terminated": {"exitCode": 1, "message": "no redis"}},
    });
    json!({
        "metadata": {
            "name": format!("p-{number}"), "labels": {APP_ID: "app"}, "creationTimestamp": at(0),
        },
        "spec": {"containers": [{"name": "app"}, {"name": "daprd"}]},
        "status": {
            "podIP": address(number),
            "conditions": condition.into_iter().collect::<Vec<_>>(),
            "containerStatuses": [sidecar],
        },
    })
}

fn sidecars(pods: &[Value]) -> Vec<SidecarStatus> {
    let read = |pod: &Value| SidecarStatus::read(&serde_json::from_value(pod.clone()).unwrap());
    pods.iter().filter_map(read).collect()
}

fn namespace(pods: &[Value], second: i64) -> Namespace {
    let mut namespace = Namespace::default();
    namespace.update(sidecars(pods), at(second));
    namespace
}

/// Which of the pods 1 to 3 may take up a Component that was written in second 10.
fn takers(pods: &[Value], second: i64) -> Vec<u8> {
    takers_of(&mut namespace(pods, second), &component("c", 10))
}

/// Returns which of the pods 1 to 3 may load a Component.
fn takers_of(namespace: &mut Namespace, component: &Resource) -> Vec<u8> {
    let mapped = |number| Ipv4Addr::new(10, 0, 0, number).to_ipv6_mapped().into();
    let may_take = |number: &u8| namespace.may_take("app", mapped(*number), component);
    (1..=3).filter(may_take).collect()
}

/// What people are told of pod 1.
fn failed(effect: &str, cause: &str) -> String {
    format!("the sidecar of pod p-1 has not been ready {effect}; it ended with: {cause}")
}

#[rstest]
#[case::written([None; 3], 10, &[1], false)]
#[case::clocks_differ([None; 3], 3, &[1], false)]
#[case::loaded([None; 3], 22, &[1, 2, 3], false)]
#[case::failed_or_starts([Some(15), None, None], 70, &[1], false)]
#[case::failed([Some(15), None, None], 75, &[1], true)]
#[case::is_starting([Some(9), None, None], 12, &[1], false)]
#[case::failed_before([Some(-50), None, None], 12, &[1, 2], false)]
#[case::failed_before_and_loaded([Some(-50), None, None], 22, &[1, 2, 3], false)]
fn one_loads_it_before_the_others(
    #[case] unready: [Option<i64>; 3],
    #[case] second: i64,
    #[case] expected: &[u8],
    #[case] is_told: bool,
) {
    let pods = [3, 1, 2].map(|number: u8| pod(number, unready[usize::from(number) - 1]));
    assert_eq!(takers(&pods, second), expected);
    let (mut namespace, component) = (namespace(&pods, second), component("c", 10));
    let effect = "since this was changed, so the others of app app keep what they had";
    let told = is_told.then(|| ("SidecarCrashing", failed(effect, "no redis")));
    assert_eq!(namespace.failure("app", &component), told);
    assert_eq!(namespace.failure("app", &component), None);
}

/// No other sidecar asks then: it does so itself when it starts again.
#[rstest]
#[case::named("error occurred for c (state.redis/v1): no redis", 74, 75, true)]
#[case::other_component("error occurred for cc (state.redis/v1): no redis", 74, 75, false)]
#[case::ended_before("error occurred for c (state.redis/v1): no redis", 9, 75, false)]
#[case::just_ended("error occurred for c (state.redis/v1): no redis", 15, 70, false)]
fn the_only_replica_is_told_of_if_it_names_the_component(
    #[case] cause: &str,
    #[case] ended: i64,
    #[case] second: i64,
    #[case] is_told: bool,
) {
    let mut pod = pod(1, Some(15));
    pod["status"]["containerStatuses"][0]["lastState"] =
        json!({"terminated": {"exitCode": 1, "message": cause, "finishedAt": at(ended)}});
    let mut namespace = namespace(&[pod], second);
    let effect = "for a minute, and no other of app app is";
    let component = component("c", 10);
    let told = is_told.then(|| ("SidecarCrashing", failed(effect, cause)));
    assert!(namespace.may_take("app", address(1), &component));
    assert_eq!(namespace.failure("app", &component), told);
}

/// Whatever keeps the other one from being ready, it is not the Component.
#[test]
fn one_that_started_since_then_has_loaded_it() {
    let mut started = pod(2, None);
    started["status"]["containerStatuses"][0]["state"] = json!({"running": {"startedAt": at(20)}});
    let pods = [pod(1, Some(15)), started, pod(3, None)];
    assert_eq!(takers(&pods, 80), [1, 2, 3]);
}

/// A pod that replaces a failed one has no containers yet, and no example is one that is deleted.
#[test]
fn pods_that_come_and_go_prove_nothing() {
    let (mut starting, mut ending) = (pod(1, None), pod(1, None));
    starting["status"] = json!({});
    starting["metadata"]["creationTimestamp"] = json!(at(11));
    ending["metadata"]["deletionTimestamp"] = json!(at(12));
    let others = [pod(2, None), pod(3, None)];
    let replaced = [&[starting], &others[..]].concat();
    assert_eq!(takers(&replaced, 30), [1]);
    let scaled_down = [&[ending], &others[..]].concat();
    assert_eq!(takers(&scaled_down, 12), [1, 2]);
}

#[rstest]
#[case::evicted("Failed")]
#[case::completed("Succeeded")]
fn a_terminated_pod_is_not_a_failed_canary(#[case] phase: &str) {
    let mut pods = [pod(1, Some(5)), pod(2, None), pod(3, None)];
    pods[0]["status"]["phase"] = json!(phase);
    assert_eq!(takers(&pods, 12), [1, 2]);
    assert_eq!(takers(&pods, 22), [1, 2, 3]);
}

#[rstest]
#[case::unschedulable(json!([]))]
#[case::image_is_missing(json!([{
    "name": "daprd", "ready": false, "image": "", "imageID": "", "restartCount": 0,
    "state": {"waiting": {"reason": "ImagePullBackOff"}},
}]))]
fn a_pod_that_never_starts_only_delays_the_canary(#[case] containers: Value) {
    let mut pods = [pod(1, Some(5)), pod(2, None), pod(3, None)];
    pods[0]["status"]["containerStatuses"] = containers;
    let (mut namespace, component) = (Namespace::default(), component("c", 10));
    for (second, expected) in [(64, &[1][..]), (65, &[1, 2]), (76, &[1, 2, 3])] {
        namespace.update(sidecars(&pods), at(second));
        assert_eq!(takers_of(&mut namespace, &component), expected, "{second}");
        assert_eq!(namespace.failure("app", &component), None);
    }
}

#[test]
fn deleting_a_failed_canary_starts_a_new_trial() {
    let pods = [pod(1, Some(15)), pod(2, None), pod(3, None)];
    let (mut namespace, component) = (namespace(&pods, 300), component("c", 10));
    assert_eq!(takers_of(&mut namespace, &component), [1]);
    namespace.update(sidecars(&pods[1..]), at(305));
    assert_eq!(takers_of(&mut namespace, &component), [1, 2]);
}

/// The operator was down at the time of the write, or its clock is ahead of the API server's.
#[rstest]
#[case::just_received(None, 100, &[1])]
#[case::loaded(None, 112, &[1, 2, 3])]
#[case::a_sidecar_started_with_it(Some(20), 100, &[1, 2, 3])]
fn the_trial_starts_when_the_operator_receives_the_change(
    #[case] started: Option<i64>,
    #[case] second: i64,
    #[case] expected: &[u8],
) {
    let mut pods = [1, 2, 3].map(|number| pod(number, None));
    pods[2]["status"]["containerStatuses"][0]["state"] =
        json!({"running": {"startedAt": started.map(at)}});
    let component = component("c", 10).received_at(at(100), None);
    let takers = takers_of(&mut namespace(&pods, second), &component);
    assert_eq!(takers, expected);
}

/// That a later Component can be loaded says nothing of one that can't.
#[test]
fn each_component_is_loaded_for_itself() {
    let (broken, sound) = (component("broken", 10), component("sound", 100));
    let mut namespace = namespace(&[pod(1, Some(15)), pod(2, None)], 120);
    assert!(namespace.may_take("app", address(2), &sound));
    assert!(!namespace.may_take("app", address(2), &broken));
    assert!(namespace.has_loaded("app", &sound));
    assert!(!namespace.has_loaded("app", &broken));
    assert!(!namespace.has_loaded("app", &component("sound", 121)));
    let metadata = json!({"namespace": "shop", "name": "sound"});
    let other = Resource::new(Kind::Configuration, json!({"metadata": metadata}));
    assert!(!namespace.has_loaded("app", &other.unwrap()));
}

#[rstest]
#[case::same(99, 4, false)]
#[case::same_for_long(99, 5, true)]
#[case::written_since(101, 1, true)]
fn pods_are_read_sooner_for_what_was_written_since(
    #[case] written: i64,
    #[case] later: i64,
    #[case] expected: bool,
) {
    let (mut namespace, component) = (namespace(&[], 100), component("c", written));
    assert!(namespace.is_outdated(&component, at(100)));
    let is_outdated = namespace.is_outdated(&component, at(100 + later));
    assert_eq!(is_outdated, expected);
}

/// Where sidecars restart one after another, only a failure holds up the others.
#[rstest]
#[case(None, true)]
#[case(Some(15), false)]
fn nobody_restarts_after_a_failure(#[case] unready: Option<i64>, #[case] expected: bool) {
    let metadata = json!({"name": "r", "namespace": "n", "creationTimestamp": at(10).to_string()});
    let resiliency = Resource::new(Kind::Resiliency, json!({"metadata": metadata})).unwrap();
    let mut namespace = namespace(&[pod(1, unready), pod(2, None)], 16);
    let may_take = namespace.may_take("app", address(2), &resiliency);
    assert_eq!(may_take, expected);
}

#[test]
fn others_are_not_held_up() {
    let mut without = pod(1, Some(15));
    without["spec"]["containers"] = json!([{"name": "app"}]);
    assert_eq!(takers(&[without, pod(2, None)], 30), [1, 2, 3]);
    assert_eq!(takers(&[], 10), [1, 2, 3]);
}
