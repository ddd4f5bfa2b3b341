//! Tests for a sidecar whose streams time out one after another.

use trilby_scheduler_core::{Event, StreamId, Subscription};

use crate::delivery::fixture::{Fixture, job, subscription};

/// Returns a replica with a stream from each of the `hosts`. The first stream has closed while it
/// had the job `a` in flight.
fn after_timeout<const N: usize>(hosts: [u8; N]) -> (Fixture, [StreamId; N]) {
    let mut replica = Fixture::new();
    let streams = hosts.map(|host| {
        replica.open(Subscription {
            address: Some([10, 0, 0, host].into()),
            ..subscription("app", &[])
        })
    });
    replica.put("a", job("app"));
    assert_eq!(replica.names(), [(streams[0], "a".into())]);
    replica.handle(Event::Closed { stream: streams[0] });
    (replica, streams)
}

#[test]
fn an_unacknowledged_job_goes_to_another_sidecar() {
    let (mut replica, [.., other]) = after_timeout([1, 1, 1, 2]);
    assert_eq!(replica.names(), [(other, "a".into())]);
}

#[test]
fn other_jobs_still_go_to_the_remaining_streams_of_the_sidecar() {
    let (mut replica, [_, same, _]) = after_timeout([1, 1, 2]);
    replica.names();
    replica.put("b", job("app"));
    assert_eq!(replica.names(), [(same, "b".into())]);
}

#[test]
fn the_only_address_is_not_avoided() {
    let (mut replica, [_, second, third]) = after_timeout([1, 1, 1]);
    replica.put("b", job("app"));
    assert_eq!(replica.names(), [(second, "a".into()), (third, "b".into())]);
}

#[test]
fn an_avoided_sidecar_gets_jobs_when_the_others_have_left() {
    let (mut replica, [_, same, other]) = after_timeout([1, 1, 2]);
    replica.names();
    replica.handle(Event::Closed { stream: other });
    assert_eq!(replica.names(), [(same, "a".into())]);
}
