//! Tests for the pause of workflows after the replicas have changed.

use trilby_scheduler_core::{Partition, PartitionEvent, Quorum, StreamId};

use crate::delivery::fixture::{Fixture, job, reminder, subscription};

const WORKFLOW: &str = "dapr.internal.ns.app.workflow";

fn reach_quorum(replica: &mut Fixture, replicas: usize) {
    replica.handle(PartitionEvent::Quorum(Quorum {
        partition: Partition::default(),
        hosts: vec!["host".to_owned(); replicas],
        share: Partition::default(),
    }));
}

fn after_quorum(replicas: usize) -> (Fixture, StreamId) {
    let mut replica = Fixture::new();
    let stream = replica.open(subscription("app", &[WORKFLOW, "cart"]));
    reach_quorum(&mut replica, replicas);
    (replica, stream)
}

#[test]
fn only_workflows_wait_for_sidecars_to_reconnect() {
    let (mut replica, stream) = after_quorum(3);
    replica.put("step", reminder(WORKFLOW, None));
    replica.put("job", job("app"));
    replica.put("reminder", reminder("cart", None));
    let others = [(stream, "job".into()), (stream, "reminder".into())];
    assert_eq!(replica.names(), others);
    replica.wait(2);
    assert_eq!(replica.names(), []);
    replica.wait(1);
    assert_eq!(replica.names(), [(stream, "step".into())]);
}

#[test]
fn the_only_replica_does_not_pause() {
    let (mut replica, stream) = after_quorum(1);
    replica.put("step", reminder(WORKFLOW, None));
    assert_eq!(replica.names(), [(stream, "step".into())]);
}

#[test]
fn only_the_current_version_of_an_owned_step_fires_after_two_changes() {
    let (mut replica, stream) = after_quorum(2);
    replica.put("moved", reminder(WORKFLOW, None));
    replica.put("kept", reminder(WORKFLOW, None));
    let overwritten = replica.put("kept", reminder(WORKFLOW, None));
    replica.wait(2);
    reach_quorum(&mut replica, 3);
    replica.handle(PartitionEvent::Put(overwritten));
    replica.wait(2);
    assert_eq!(replica.names(), []);
    replica.wait(1);
    assert_eq!(replica.names(), [(stream, "kept".into())]);
}
