use rstest::rstest;
use serde_json::json;
use trilby_model::ObjectKey;

use super::*;

const REFUSAL: &str = "Error creating: failed calling webhook \"sidecar-injector.dapr.io\": EOF";
const BUSY: &str = "(combined from similar events): Created pod: web-1";

fn event(reason: &str, message: &str, name: &str) -> Event {
    let object = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name,
        "namespace": "other"});
    let event = json!({"metadata": {"namespace": "shop"}, "involvedObject": object,
        "reason": reason, "message": message});
    serde_json::from_value(event).unwrap()
}

fn workload(kind: Kind) -> Suspect {
    Suspect(Workload(ObjectKey::typed(kind, "shop", "web")))
}

#[rstest]
#[case::refused(&[event(FAILED, REFUSAL, "web")], Some(Evidence::Refused))]
#[case::busy(&[event(CREATED, BUSY, "web")], Some(Evidence::Busy))]
#[case::both(&[event(FAILED, REFUSAL, "web"), event(CREATED, BUSY, "web")], Some(Evidence::Refused))]
#[case::calm(&[event(CREATED, "Created pod: web-1", "web")], None)]
#[case::quota(&[event(FAILED, "Error creating: exceeded quota", "web")], None)]
#[case::path(&[event(FAILED, REFUSAL, "../../other/replicasets/web")], None)]
fn events_select_workloads_in_their_own_namespace(
    #[case] events: &[Event],
    #[case] expected: Option<Evidence>,
) {
    let mut suspects = Suspects::default();
    for event in events {
        suspects.add(event);
    }
    let expected = expected.map(|evidence| (workload(Kind::ReplicaSet), evidence));
    assert!(suspects.into_workloads().eq(expected));
}

#[rstest]
#[case::missing(Kind::ReplicaSet, json!({"replicas": 2}), json!({"replicas": 1}), true)]
#[case::all(Kind::StatefulSet, json!({"replicas": 2}), json!({"replicas": 2}), false)]
#[case::surge(Kind::DaemonSet, json!({"updateStrategy": {"type": "RollingUpdate"}}),
    json!({"desiredNumberScheduled": 1, "currentNumberScheduled": 1}), true)]
#[case::on_delete(Kind::DaemonSet, json!({"updateStrategy": {"type": "OnDelete"}}),
    json!({"desiredNumberScheduled": 1, "currentNumberScheduled": 1}), false)]
#[case::work_queue(Kind::Job, json!({"parallelism": 2}), json!({"active": 1}), true)]
#[case::last_pod(Kind::Job, json!({"parallelism": 2, "completions": 3}),
    json!({"active": 1, "succeeded": 2}), false)]
#[case::failed(Kind::Job, json!({"parallelism": 1}),
    json!({"conditions": [{"type": "Failed", "status": "True"}]}), false)]
#[case::resumed(Kind::Job, json!({"parallelism": 1}),
    json!({"conditions": [{"type": "Suspended", "status": "False"}]}), true)]
fn only_a_workload_that_lacks_pods_needs_a_retry(
    #[case] kind: Kind,
    #[case] spec: Value,
    #[case] status: Value,
    #[case] expected: bool,
) {
    let object = json!({"spec": spec, "status": status});
    let needs_retry = workload(kind).needs_retry(Evidence::Refused, &object);
    assert_eq!(needs_retry, expected);
}

#[rstest]
fn a_busy_workload_needs_a_retry_only_if_it_uses_dapr(#[values(false, true)] enabled: bool) {
    let metadata = json!({"annotations": {"dapr.io/enabled": enabled.to_string()}});
    let object = json!({"spec": {"replicas": 1, "template": {"metadata": metadata}}});
    let needs_retry = workload(Kind::ReplicaSet).needs_retry(Evidence::Busy, &object);
    assert_eq!(needs_retry, enabled);
}

#[test]
fn rounds_end_although_a_workload_never_gets_its_pods() {
    let mut schedule = RetrySchedule::default();
    schedule.unreachable();
    for _ in 0..MAX_ROUNDS {
        assert_eq!(schedule.due(), Some(&[FAILED, CREATED][..]));
        schedule.finish_round(false);
    }
    assert_eq!(schedule.due(), None);
    schedule.request();
    assert_eq!(schedule.due(), Some(&[FAILED][..]));
    schedule.finish_round(true);
    assert_eq!(schedule.due(), None);
}

#[test]
fn forbidden_probes_back_off_until_one_is_allowed() {
    let mut schedule = RetrySchedule::default();
    let seconds: Vec<_> = (0..50)
        .map(|_| schedule.next_probe(true).as_secs())
        .collect();
    assert_eq!(seconds[..3], [20, 40, 80]);
    assert_eq!(seconds.last(), Some(&1800));
    assert_eq!(schedule.next_probe(false).as_secs(), 10);
    assert_eq!(schedule.next_probe(true).as_secs(), 10);
}
