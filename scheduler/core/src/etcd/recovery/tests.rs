use std::sync::LazyLock;

use rstest::rstest;

use super::{
    Condition::{
        Changing, Corrupt, Empty, EtcdFails, HasQuorum, Learner, Recovering, Unreachable, Voter,
    },
    *,
};

/// The condition, the revision and the second of the last quorum of a replica.
type Row = (Condition, i64, Option<i64>);

const EMPTY: Row = (Empty, 0, None);
const UNREACHABLE: Row = (Unreachable, 0, None);
const CORRUPT: Row = (Corrupt, 0, Some(100));
const VOTER: Row = (Voter, 5, Some(100));
const NEWER: Row = (Voter, 9, Some(100));

static IDS: LazyLock<[String; 5]> = LazyLock::new(|| ["a", "b", "c", "d", "e"].map(str::to_owned));

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

/// Returns the replicas `a`, `b` and so on.
fn replicas(rows: &[Row]) -> Vec<Inspection<'static>> {
    let named = IDS.iter().zip(rows);
    let replicas = named.map(|(id, &(condition, revision, last_quorum))| Inspection {
        id,
        condition,
        revision,
        voters: &IDS[..rows.len()],
        last_quorum: last_quorum.map(at),
        free_bytes: MIB,
        needed_bytes: MIB,
    });
    replicas.collect()
}

fn accepting(second: i64) -> Choices<'static> {
    Choices {
        accepted_time: Some(at(second)),
        ..Choices::default()
    }
}

fn majority(newest: &str) -> Refusal {
    Refusal::Majority {
        voters: "a,b".into(),
        newest: newest.into(),
    }
}

#[rstest]
#[case::two_volumes_lost(&[EMPTY, VOTER, EMPTY], "", None, Ok(Some("b")))]
#[case::healthy(&[VOTER, (HasQuorum, 0, None), UNREACHABLE], "", Some("a"), Ok(None))]
#[case::cut_off(&[VOTER, UNREACHABLE, UNREACHABLE], "b", None,
    Err(Refusal::Unreachable("c".into())))]
#[case::declared_lost(&[VOTER, UNREACHABLE, UNREACHABLE], "b c", None, Ok(Some("a")))]
#[case::declared_lost_but_running(&[NEWER, VOTER, EMPTY], "b", None, Err(majority("a")))]
#[case::majority_overridden(&[NEWER, VOTER, EMPTY], "", Some("b"), Ok(Some("b")))]
#[case::newest_of_two(&[NEWER, VOTER, EMPTY, EMPTY, EMPTY], "", None, Ok(Some("a")))]
#[case::corrupt_does_not_vote(&[EMPTY, CORRUPT, VOTER], "", None, Ok(Some("c")))]
#[case::learner_does_not_vote(&[VOTER, (Learner, 5, None), EMPTY], "", None, Ok(Some("a")))]
#[case::failing_does_not_vote(&[VOTER, (EtcdFails, 5, None), EMPTY], "", None, Ok(Some("a")))]
#[case::already_running(&[VOTER, (Recovering, 0, None), EMPTY], "b", Some("a"),
    Err(Refusal::Recovering("b".into())))]
#[case::starting(&[VOTER, (Changing, 0, None), EMPTY], "b", Some("a"),
    Err(Refusal::Changing("b".into())))]
#[case::nothing_left(&[CORRUPT, (Learner, 0, None), UNREACHABLE], "c", None, Err(Refusal::NoData))]
#[case::only_readable(&[(EtcdFails, 9, None), (Learner, 5, None), EMPTY], "", None,
    Err(Refusal::OnlyReadable("a".into())))]
#[case::corrupt_choice(&[VOTER, CORRUPT, EMPTY], "", Some("b"),
    Err(Refusal::ChosenIsUnusable("b".into())))]
#[case::misspelled(&[VOTER, EMPTY, EMPTY], "x", None, Err(Refusal::Unknown("x".into())))]
fn rebuilds_only_if_every_replica_is_accounted_for(
    #[case] rows: &[Row],
    #[case] lost: &str,
    #[case] survivor: Option<&str>,
    #[case] expected: Result<Option<&str>, Refusal>,
) {
    let lost: Vec<_> = lost.split_whitespace().map(str::to_owned).collect();
    let choices = Choices {
        lost: &lost,
        survivor,
        ..accepting(0)
    };
    let plan = plan(&replicas(rows), None, &choices);
    assert_eq!(plan.refusal.map_or(Ok(plan.survivor), Err), expected);
}

#[test]
fn members_that_a_failed_scale_down_left_behind_must_be_declared_lost() {
    let mut replicas = replicas(&[VOTER, NEWER, EMPTY, EMPTY, EMPTY]);
    replicas.truncate(3);
    let refusal = plan(&replicas, None, &accepting(0)).refusal;
    assert_eq!(refusal, Some(Refusal::Unconfigured("d,e".into())));

    // Two voters are a majority of the replicas, but not of the members.
    let choices = Choices {
        lost: &IDS[3..],
        ..accepting(0)
    };
    let plan = plan(&replicas, None, &choices);
    assert_eq!((plan.survivor, plan.refusal), (Some("b"), None));
}

#[test]
fn counts_the_ticks_after_the_stored_progress_up_to_a_limit() {
    let spec = crate::Spec {
        schedule: Some("@every 10s".into()),
        ..Default::default()
    };
    let job = Job::new(spec, at(0), 1).unwrap();
    let mut counter = crate::record::Counter {
        job_partition_id: 1,
        ..Default::default()
    };
    Ticks::new(&job).unwrap().succeed(&mut counter);
    let mut total = 100;
    let mut count = |now| {
        count_due(
            &mut total,
            &job.encode_to_vec(),
            &counter.encode_to_vec(),
            at(now),
        );
        total
    };
    assert_eq!(count(45), 103);
    assert_eq!(count(1 << 32), MAX_COUNTED_DELIVERIES);
}

#[rstest]
#[case::no_choice(Some(100), None, Some(100))]
#[case::older_than_accepted(Some(100), Some(101), Some(100))]
#[case::exact(Some(100), Some(100), None)]
#[case::newer_than_accepted(Some(100), Some(40), None)]
#[case::unknown_age(None, Some(40), Some(0))]
#[case::any_age(None, Some(0), None)]
fn data_of_any_age_must_be_accepted(
    #[case] last_quorum: Option<i64>,
    #[case] accepted: Option<i64>,
    #[case] refused_time: Option<i64>,
) {
    let replicas = replicas(&[(Voter, 5, last_quorum), EMPTY, EMPTY]);
    let choices = accepted.map_or_default(accepting);
    let plan = plan(&replicas, None, &choices);
    let expected = refused_time.map(|second| Refusal::NotAccepted {
        id: "a".into(),
        time: at(second),
    });
    assert_eq!((plan.survivor, plan.refusal), (Some("a"), expected));
}

#[rstest]
#[case::newer_backup(EMPTY, Some(101), Some(Evidence::Backup(at(101))))]
#[case::older_backup(EMPTY, Some(100), None)]
#[case::newer_learner((Learner, 9, None), None, Some(Evidence::Replica("b".into())))]
#[case::replica_after_backup((EtcdFails, 9, Some(300)), Some(200),
    Some(Evidence::Replica("b".into())))]
#[case::backup_after_replica((EtcdFails, 9, Some(200)), Some(300), Some(Evidence::Backup(at(300))))]
#[case::later_quorum((Corrupt, 0, Some(200)), None, Some(Evidence::Quorum(at(200))))]
#[case::failed_together((Corrupt, 0, Some(105)), None, None)]
#[case::later_quorum_without_changes((EtcdFails, 5, Some(200)), None, None)]
fn data_is_called_outdated_only_with_evidence(
    #[case] other: Row,
    #[case] backup: Option<i64>,
    #[case] expected: Option<Evidence>,
) {
    let replicas = replicas(&[VOTER, other, EMPTY]);
    let refusal = |choices| plan(&replicas, backup.map(at), &choices).refusal;
    let id = "a".to_owned();
    let time = at(100);
    let expected = match expected {
        Some(evidence) => Refusal::Outdated { id, time, evidence },
        None => Refusal::NotAccepted { id, time },
    };
    assert_eq!(refusal(Choices::default()), Some(expected));
    assert_eq!(refusal(accepting(100)), None);
}

#[test]
fn a_backup_is_not_called_newer_than_data_of_unknown_age() {
    let replicas = replicas(&[(Voter, 5, None), EMPTY, EMPTY]);
    let refusal = plan(&replicas, Some(at(100)), &Choices::default()).refusal;
    assert!(matches!(refusal, Some(Refusal::NotAccepted { .. })));
}

#[test]
fn a_full_volume_is_refused_whatever_the_choice() {
    let mut replicas = replicas(&[VOTER, EMPTY, EMPTY]);
    replicas[0].needed_bytes += 1;
    for choices in [Choices::default(), accepting(0)] {
        let refusal = plan(&replicas, None, &choices).refusal.unwrap().to_string();
        assert!(refusal.contains("needs 2 MiB"), "{refusal}");
        assert!(refusal.contains("backup --from=a"), "{refusal}");
    }
}

#[rstest]
#[case::rebuild(VOTER, &["b", "c"], &["d", "e"])]
#[case::quorum((HasQuorum, 0, None), &[], &["d", "e"])]
#[case::last_copy(EMPTY, &[], &[])]
fn damaged_volumes_are_replaced_only_if_another_replica_has_the_jobs(
    #[case] first: Row,
    #[case] joining: &[&str],
    #[case] damaged: &[&str],
) {
    let rows = [
        first,
        EMPTY,
        (Learner, 0, None),
        CORRUPT,
        (EtcdFails, 5, None),
    ];
    let plan = plan(&replicas(&rows), None, &accepting(0));
    assert_eq!((&*plan.joining, &*plan.damaged), (joining, damaged));
}

#[test]
fn a_replica_that_has_founded_its_own_cluster_is_not_reported_as_healthy() {
    let mut replicas = replicas(&[(HasQuorum, 0, None); 3]);
    assert_eq!(plan(&replicas, None, &Choices::default()).refusal, None);
    replicas[0].voters = &IDS[..1];
    let refusal = plan(&replicas, None, &Choices::default()).refusal;
    assert_eq!(refusal, Some(Refusal::Split("a".into(), "b".into())));
}
