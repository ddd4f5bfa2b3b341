//! Tests for an app or actor type that does not acknowledge its jobs. The scheduler must limit the
//! memory for those jobs, and must not delay other apps or actor types.

use prost_types::Any;
use trilby_scheduler_core::{Event, JobMetadata, Outcome, Spec, Subscription};

use crate::fixture::{Fixture, job, limited, reminder, subscription};

const PAYLOAD: usize = 1_000;
/// An in-flight quota that allows three jobs of [`PAYLOAD`] bytes per app or actor type, and eleven
/// per namespace.
const QUOTA: u64 = 12_000;

fn with_payload((metadata, spec): (JobMetadata, Spec)) -> (JobMetadata, Spec) {
    let payload = Some(Any {
        type_url: String::new(),
        value: vec![0; PAYLOAD],
    });
    (metadata, Spec { payload, ..spec })
}

fn names(replica: &mut Fixture) -> Vec<String> {
    replica.names().into_iter().map(|(_, name)| name).collect()
}

#[test]
fn an_unacknowledged_job_does_not_keep_its_payload_after_it_changes() {
    let mut replica = Fixture::new();
    replica.open(subscription("app", &[]));
    replica.put("overwritten", job("app"));
    replica.put("overwritten", job("app"));
    let name = replica.put("deleted", job("app")).name;
    replica.handle(Event::Deleted { name });
    let sent = replica.sent.iter();
    let payloads = sent.map(|(_, _, trigger)| trigger.delivery().is_some());
    assert_eq!(payloads.collect::<Vec<_>>(), [false, true, false]);
}

#[test]
fn a_full_window_defers_jobs_until_an_acknowledgment() {
    let mut replica = Fixture::with_in_flight_quota(QUOTA);
    let stream = replica.open(subscription("app", &[]));
    let put = |number: u32| replica.put(&number.to_string(), with_payload(job("app")));
    let stored: Vec<_> = (0..6).map(put).collect();
    assert_eq!(names(&mut replica), ["0", "1", "2"]);
    let name = stored[3].name.clone();
    replica.handle(Event::Deleted { name });
    replica.acknowledge(stream, 1, Outcome::Success);
    assert_eq!(names(&mut replica), ["4"]);
    replica.open(subscription("app", &[]));
    replica.handle(Event::Closed { stream });
    assert_eq!(names(&mut replica).len(), 3, "the window is free again");
}

#[test]
fn a_namespace_with_a_full_window_delays_no_other() {
    let mut replica = Fixture::with_in_flight_quota(QUOTA);
    for app in ["a", "b", "c", "d", "e"] {
        replica.open(subscription(app, &[]));
        for number in 0..10 {
            replica.put(&number.to_string(), with_payload(job(app)));
        }
    }
    assert_eq!(names(&mut replica).len(), 11);

    let (mut metadata, mut spec) = job("app");
    metadata.namespace = "other".into();
    spec.metadata = Any::from_msg(&metadata).ok();
    replica.open(Subscription {
        namespace: "other".into(),
        ..subscription("app", &[])
    });
    replica.put("punctual", (metadata, spec));
    assert_eq!(names(&mut replica), ["punctual"]);
}

#[test]
fn overwrites_behind_a_closed_gate_fail_no_reminder() {
    let mut replica = Fixture::with_in_flight_quota(QUOTA);
    let stream = replica.open(limited(&[(None, 1)]));
    replica.put("slow", reminder("type", None));
    for _ in 0..1_000 {
        replica.put("overwritten", reminder("type", None));
    }
    assert_eq!(names(&mut replica), ["slow"]);
    replica.acknowledge(stream, 1, Outcome::Success);
    assert_eq!(names(&mut replica), ["overwritten"]);
    let outcomes = &replica.outcomes;
    assert!(outcomes.len() < 20, "{} versions were kept", outcomes.len());
    assert!(
        outcomes
            .iter()
            .all(|(_, outcome)| *outcome != Outcome::Failed)
    );
}

#[test]
fn payloads_behind_a_closed_gate_delay_no_other_concurrency_key() {
    let mut replica = Fixture::with_in_flight_quota(QUOTA);
    replica.open(limited(&[(Some("slow"), 1)]));
    for number in 0..5 {
        let slow = with_payload(reminder("type", Some("slow")));
        replica.put(&number.to_string(), slow);
    }
    replica.put("unlimited", reminder("type", Some("other")));
    assert_eq!(names(&mut replica), ["0", "unlimited"]);
}
