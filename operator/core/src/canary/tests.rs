use std::net::Ipv4Addr;

use rstest::rstest;
use serde_json::{Value, json};
use trilby_model::{APP_ID, Kind};

use super::*;
use crate::fixtures::component_with;
use crate::sidecar_status::crash;

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn address(number: u8) -> IpAddr {
    Ipv4Addr::new(10, 0, 0, number).into()
}

/// Builds a Component whose write time is `second`, in seconds.
fn component(name: &str, second: i64) -> Resource {
    let metadata = json!({"creationTimestamp": at(second).to_string()});
    component_with(name, &json!({"metadata": metadata}))
}

/// Builds the pod `p-<number>` for the app ID `app`. `unready` is the time at which the sidecar
/// exited, in seconds, or `None` for a ready sidecar.
fn pod(number: u8, unready: Option<i64>) -> Value {
    let condition = unready.map(|since| {
        json!({"type": "ContainersReady", "status": "False", "lastTransitionTime": at(since)})
    });
    let sidecar = json!({
        "name": "daprd", "ready": unready.is_none(), "image": "", "imageID": "", "restartCount": 0,
        "lastState": {"terminated": {"exitCode": 1, "finishedAt": unready.map(at)}},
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

/// Returns which of the pods 1 to 3 may load a Component that was written at second 10.
fn allowed_pods(pods: &[Value], second: i64) -> Vec<u8> {
    allowed_pods_for(&mut namespace(pods, second), &component("c", 10))
}

/// Returns which of the pods 1 to 3 may load a Component.
fn allowed_pods_for(namespace: &mut Namespace, component: &Resource) -> Vec<u8> {
    let mapped = |number| Ipv4Addr::new(10, 0, 0, number).to_ipv6_mapped().into();
    let may_load = |number: &u8| namespace.may_load("app", mapped(*number), component);
    (1..=3).filter(may_load).collect()
}

#[rstest]
#[case::written([None; 3], 10, &[1], false)]
#[case::clocks_differ([None; 3], 3, &[1], false)]
#[case::loaded([None; 3], 22, &[1, 2, 3], false)]
#[case::failed([Some(15), None, None], 75, &[1], true)]
#[case::exited_before([Some(9), None, None], 12, &[1, 2], false)]
#[case::exited_before_and_loaded([Some(9), None, None], 22, &[1, 2, 3], false)]
fn canary_loads_component_before_other_sidecars(
    #[case] unready: [Option<i64>; 3],
    #[case] second: i64,
    #[case] expected: &[u8],
    #[case] is_held: bool,
) {
    let pods = [3, 1, 2].map(|number: u8| pod(number, unready[usize::from(number) - 1]));
    assert_eq!(allowed_pods(&pods, second), expected);
    let hold = namespace(&pods, second).hold("app", &component("c", 10));
    assert_eq!(hold.is_some_and(|note| note.contains("pod p-1")), is_held);
}

#[test]
fn sidecar_that_was_crashing_long_before_the_change_holds_nothing() {
    let mut pods = [pod(1, Some(-50)), pod(2, None), pod(3, None)];
    let exit = &mut pods[0]["status"]["containerStatuses"][0]["lastState"]["terminated"];
    exit["finishedAt"] = json!(at(15));
    assert_eq!(allowed_pods(&pods, 22), [1, 2, 3]);
}

#[rstest]
#[case::named("error occurred for c (state.redis/v1): no redis", 15, false, true)]
#[case::other_component("error occurred for cc (state.redis/v1): no redis", 15, false, false)]
#[case::exited_before_change("error occurred for c (state.redis/v1): no redis", 9, false, false)]
#[case::recovered("error occurred for c (state.redis/v1): no redis", 15, true, false)]
#[case::without_log("", 15, false, true)]
fn reports_crash_that_the_component_may_have_caused(
    #[case] cause: &str,
    #[case] exited: i64,
    #[case] is_ready: bool,
    #[case] is_reported: bool,
) {
    let mut pod = pod(1, Some(exited));
    let sidecar = &mut pod["status"]["containerStatuses"][0];
    sidecar["lastState"]["terminated"]["message"] = cause.into();
    sidecar["ready"] = is_ready.into();
    let note = crash(&sidecars(&[pod]), &component("c", 10));
    assert_eq!(note.is_some(), is_reported);
    assert!(!note.unwrap_or_default().contains("no redis"));
}

/// Checks that all sidecars may load a Component once one sidecar has started with it. Pod 1 is
/// unready, but pod 2 started with the Component. The Component therefore did not cause the failure
/// of pod 1.
#[test]
fn sidecar_started_after_change_releases_component() {
    let mut started = pod(2, None);
    started["status"]["containerStatuses"][0]["state"] = json!({"running": {"startedAt": at(20)}});
    let pods = [pod(1, Some(15)), started, pod(3, None)];
    assert_eq!(allowed_pods(&pods, 80), [1, 2, 3]);
}

/// Checks that a starting or terminating pod does not cause all sidecars to receive a Component.
/// The replacement for a failed pod has no containers yet. A pod that is being deleted cannot be
/// the canary.
#[test]
fn starting_and_terminating_pods_do_not_release_component() {
    let mut starting = pod(1, None);
    let mut terminating = pod(1, None);
    starting["status"] = json!({});
    starting["metadata"]["creationTimestamp"] = json!(at(11));
    terminating["metadata"]["deletionTimestamp"] = json!(at(12));
    let others = [pod(2, None), pod(3, None)];
    let replaced = [&[starting], &others[..]].concat();
    assert_eq!(allowed_pods(&replaced, 12), [1, 2]);
    let scaled_down = [&[terminating], &others[..]].concat();
    assert_eq!(allowed_pods(&scaled_down, 12), [1, 2]);
}

#[rstest]
#[case::evicted("Failed")]
#[case::completed("Succeeded")]
fn a_terminated_pod_is_not_a_failed_canary(#[case] phase: &str) {
    let mut pods = [pod(1, Some(11)), pod(2, None), pod(3, None)];
    pods[0]["status"]["phase"] = json!(phase);
    assert_eq!(allowed_pods(&pods, 12), [1, 2]);
    assert_eq!(allowed_pods(&pods, 22), [1, 2, 3]);
}

#[rstest]
#[case::unschedulable(json!([]))]
#[case::image_is_missing(json!([{
    "name": "daprd", "ready": false, "image": "", "imageID": "", "restartCount": 0,
    "state": {"waiting": {"reason": "ImagePullBackOff"}},
}]))]
#[case::app_has_a_wrong_image(json!([{
    "name": "daprd", "ready": false, "image": "", "imageID": "", "restartCount": 0,
    "state": {"running": {"startedAt": at(11)}},
}]))]
fn an_unready_sidecar_that_has_not_exited_holds_nothing(#[case] containers: Value) {
    let mut pods = [pod(1, Some(11)), pod(2, None), pod(3, None)];
    pods[0]["status"]["containerStatuses"] = containers;
    assert_eq!(allowed_pods(&pods, 22), [1, 2, 3]);
}

#[rstest]
#[case::before_the_load_time(14, &[])]
#[case::after_the_load_time(25, &[])]
#[case::never_exits(45, &[1, 2, 3])]
fn canary_that_became_unready_is_not_replaced_while_it_may_still_exit(
    #[case] second: i64,
    #[case] expected: &[u8],
) {
    let mut pods = [pod(1, Some(13)), pod(2, None), pod(3, None)];
    let canary = &mut pods[0]["status"]["containerStatuses"][0];
    canary["lastState"] = json!({});
    canary["state"] = json!({"running": {"startedAt": at(0)}});
    assert_eq!(allowed_pods(&pods, second), expected);
}

/// Pod 1 was unready when the Component changed, so pod 2 is the canary. Pod 1 then recovers.
#[rstest]
#[case::canary_is_loading(13, None, 14, &[])]
#[case::canary_is_exiting(13, Some(15), 25, &[])]
#[case::canary_never_exits(13, None, 43, &[1, 2, 3])]
#[case::long_after_the_change(75, None, 80, &[1, 2, 3])]
fn recovered_sidecar_does_not_replace_a_canary_that_may_still_exit(
    #[case] recovered: i64,
    #[case] unready: Option<i64>,
    #[case] second: i64,
    #[case] expected: &[u8],
) {
    let mut pods = [pod(1, None), pod(2, unready), pod(3, None)];
    for pod in &mut pods {
        let sidecar = &mut pod["status"]["containerStatuses"][0];
        sidecar["lastState"] = json!({});
        sidecar["state"] = json!({"running": {"startedAt": at(0)}});
    }
    pods[0]["status"]["conditions"] =
        json!([{"type": "ContainersReady", "status": "True", "lastTransitionTime": at(recovered)}]);
    assert_eq!(allowed_pods(&pods, second), expected);
}

#[rstest]
#[case::one(&[2], &[1])]
#[case::all(&[2, 3], &[1])]
fn held_component_does_not_reach_a_sidecar_that_fails_its_probes(
    #[case] slow: &[u8],
    #[case] expected: &[u8],
) {
    let mut pods = [pod(1, Some(15)), pod(2, None), pod(3, None)];
    for number in slow {
        let mut unready = pod(*number, Some(60));
        let sidecar = &mut unready["status"]["containerStatuses"][0];
        sidecar["lastState"] = json!({});
        sidecar["state"] = json!({"running": {"startedAt": at(0)}});
        pods[usize::from(*number) - 1] = unready;
    }
    assert_eq!(allowed_pods(&pods, 62), expected);
}

#[rstest]
#[case::loaded([None, None], true)]
#[case::held([Some(15), None], false)]
#[case::no_sidecar_was_ready([Some(-50), Some(-50)], false)]
fn recreated_component_needs_no_canary_if_the_app_had_loaded_it(
    #[case] unready: [Option<i64>; 2],
    #[case] expected: bool,
) {
    let mut namespace = namespace(&[pod(1, unready[0]), pod(2, unready[1])], 100);
    let behind_nat = address(200);
    assert!(namespace.may_load("app", behind_nat, &component("c", 10)));
    assert_eq!(namespace.has_loaded("app", &component("c", 101)), expected);
}

#[test]
fn deleting_a_failed_canary_starts_a_new_trial() {
    let pods = [pod(1, Some(15)), pod(2, None), pod(3, None)];
    let mut namespace = namespace(&pods, 300);
    let component = component("c", 10);
    assert_eq!(allowed_pods_for(&mut namespace, &component), [1]);
    namespace.update(sidecars(&pods[1..]), at(305));
    assert_eq!(allowed_pods_for(&mut namespace, &component), [1, 2]);
}

/// Checks that the canary period starts when the operator receives a change, not when the change
/// was written. The two times differ if the operator was down, or if the operator's clock is ahead
/// of the API server's clock.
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
    let allowed_pods = allowed_pods_for(&mut namespace(&pods, second), &component);
    assert_eq!(allowed_pods, expected);
}

/// Checks that an earlier, broken Component stays withheld after a later Component has loaded
/// successfully.
#[test]
fn tracks_each_component_separately() {
    let broken = component("broken", 10);
    let valid = component("sound", 100);
    let mut namespace = namespace(&[pod(1, Some(15)), pod(2, None)], 120);
    assert!(namespace.may_load("app", address(2), &valid));
    assert!(!namespace.may_load("app", address(2), &broken));
    assert!(namespace.has_loaded("app", &valid));
    assert!(!namespace.has_loaded("app", &broken));
    let changed = component_with("sound", &json!({"spec": {"type": "other"}}));
    assert!(!namespace.has_loaded("app", &changed));
    let metadata = json!({"namespace": "shop", "name": "sound"});
    let other = Resource::new(Kind::Configuration, json!({"metadata": metadata}));
    assert!(!namespace.has_loaded("app", &other.unwrap()));
}

#[rstest]
#[case::unchanged(99, 4, false)]
#[case::unchanged_and_expired(99, 5, true)]
#[case::written_since(101, 1, true)]
fn pod_cache_expires_sooner_after_a_change(
    #[case] written: i64,
    #[case] later: i64,
    #[case] expected: bool,
) {
    let mut namespace = namespace(&[], 100);
    let component = component("c", written);
    assert!(namespace.is_outdated(&component, at(100)));
    let is_outdated = namespace.is_outdated(&component, at(100 + later));
    assert_eq!(is_outdated, expected);
}

/// Checks that a change that requires sidecar restarts is withheld only after a sidecar has failed.
/// Such a change needs no canary, because the sidecars already restart one at a time.
#[rstest]
#[case(None, true)]
#[case(Some(15), false)]
fn failure_blocks_further_restarts(#[case] unready: Option<i64>, #[case] expected: bool) {
    let metadata = json!({"name": "r", "namespace": "n", "creationTimestamp": at(10).to_string()});
    let resiliency = Resource::new(Kind::Resiliency, json!({"metadata": metadata})).unwrap();
    let mut namespace = namespace(&[pod(1, unready), pod(2, None)], 16);
    let may_load = namespace.may_load("app", address(2), &resiliency);
    assert_eq!(may_load, expected);
}

#[test]
fn pods_without_sidecar_and_unknown_apps_block_nothing() {
    let mut without = pod(1, Some(15));
    without["spec"]["containers"] = json!([{"name": "app"}]);
    assert_eq!(allowed_pods(&[without, pod(2, None)], 30), [1, 2, 3]);
    assert_eq!(allowed_pods(&[], 10), [1, 2, 3]);
}
