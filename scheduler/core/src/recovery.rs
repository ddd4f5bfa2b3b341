//! Decides whether an etcd cluster may be rebuilt from the data of one replica, and from which.
//!
//! A rebuild discards the data of all other replicas. If those replicas were only cut off, there
//! would also be two clusters that fire the same jobs. Every replica must therefore either report
//! its state, or be declared lost by the administrator.

/// What is known about one configured replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// The replica's etcd member is part of a quorum.
    HasQuorum,
    /// The replica has data, but no quorum.
    HasData {
        /// The latest revision in the data, or `None` if the replica's etcd does not respond.
        revision: Option<i64>,
    },
    /// The replica is running, and its volume is empty.
    Empty,
    /// The replica is rebuilding the cluster from its own data.
    Recovering,
    /// The replica does not respond.
    Unreachable,
}

/// The reason why the cluster is not rebuilt. Lists of replica IDs are comma-separated.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The administrator named a replica that is not configured.
    #[error("the scheduler has no replica named {0}")]
    Unknown(String),
    /// These replicas do not respond, and were not declared lost.
    #[error(
        "{0} did not respond and may still have data; start every replica, with an empty volume \
         if its volume is lost, or confirm that the data is destroyed with --lost={0}"
    )]
    Unreachable(String),
    /// This replica is already rebuilding the cluster.
    #[error(
        "a recovery is already running on {0}; wait for it, and run this command again to check"
    )]
    Recovering(String),
    /// No replica has data.
    #[error("no replica has data; start all replicas, and run `trilby scheduler restore`")]
    NoData,
    /// The administrator chose a replica that has no data.
    #[error("{0} has no data or does not respond; choose another replica with --from")]
    ChosenHasNoData(String),
    /// These replicas have data, and are enough for a quorum.
    #[error(
        "{0} have data, which is enough for a quorum; check their logs and the network between \
         them, or discard the data of all but one replica with --from=REPLICA"
    )]
    Majority(String),
    /// These replicas have data whose age cannot be compared.
    #[error(
        "{0} have data, and it is unknown whose is newest; choose the replica that ran longest \
         with --from=REPLICA"
    )]
    Ambiguous(String),
}

/// Returns the ID of the replica whose data to keep, or `None` if the cluster has a quorum.
///
/// `replicas` has the ID and the condition of every configured replica. The administrator has
/// declared the replicas in `lost` to be destroyed, and may have `chosen` the survivor.
///
/// # Errors
/// Fails if a rebuild could discard data or start a second cluster without the administrator's
/// consent.
pub fn survivor<'r>(
    replicas: &[(&'r str, Condition)],
    lost: &[String],
    chosen: Option<&str>,
) -> Result<Option<&'r str>, Refusal> {
    let mut named = lost.iter().map(String::as_str).chain(chosen);
    if let Some(unknown) = named.find(|name| replicas.iter().all(|(id, _)| id != name)) {
        return Err(Refusal::Unknown(unknown.to_owned()));
    }
    let mut unaccounted = Vec::new();
    let mut candidates = Vec::new();
    for &(id, condition) in replicas {
        match condition {
            Condition::HasQuorum => return Ok(None),
            Condition::Recovering => return Err(Refusal::Recovering(id.to_owned())),
            Condition::HasData { revision } => candidates.push((id, revision)),
            Condition::Unreachable if !lost.iter().any(|lost| lost == id) => unaccounted.push(id),
            Condition::Unreachable | Condition::Empty => {}
        }
    }
    if !unaccounted.is_empty() {
        return Err(Refusal::Unreachable(unaccounted.join(",")));
    }
    match chosen {
        None => newest(&candidates, replicas.len()).map(Some),
        Some(chosen) => match candidates.iter().find(|(id, _)| *id == chosen) {
            Some((id, _)) => Ok(Some(id)),
            None => Err(Refusal::ChosenHasNoData(chosen.to_owned())),
        },
    }
}

/// Returns the candidate with the highest revision, among a total of `replicas`.
fn newest<'r>(candidates: &[(&'r str, Option<i64>)], replicas: usize) -> Result<&'r str, Refusal> {
    let ids: Vec<_> = candidates.iter().map(|(id, _)| *id).collect();
    if ids.len() > replicas / 2 {
        return Err(Refusal::Majority(ids.join(",")));
    }
    if ids.len() > 1 && candidates.iter().any(|(_, revision)| revision.is_none()) {
        return Err(Refusal::Ambiguous(ids.join(",")));
    }
    // The ID breaks ties, so that all replicas come to the same decision.
    let newest = candidates
        .iter()
        .max_by_key(|(id, revision)| (revision, id));
    newest.map(|(id, _)| *id).ok_or(Refusal::NoData)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::{
        Condition::{Empty, HasQuorum, Recovering, Unreachable},
        *,
    };

    const STARTING: Condition = Condition::HasData { revision: None };

    const fn at(revision: i64) -> Condition {
        let revision = Some(revision);
        Condition::HasData { revision }
    }

    #[rstest]
    #[case::two_volumes_lost(&[Empty, STARTING, Empty], "", None, Ok(Some("b")))]
    #[case::healthy(&[at(1), HasQuorum, Unreachable], "", Some("a"), Ok(None))]
    #[case::cut_off(&[at(1), Unreachable, Unreachable], "b", None,
        Err(Refusal::Unreachable("c".into())))]
    #[case::declared_lost(&[at(1), Unreachable, Unreachable], "b c", None, Ok(Some("a")))]
    #[case::declared_lost_but_running(&[at(1), at(1), Empty], "b", None,
        Err(Refusal::Majority("a,b".into())))]
    #[case::majority_overridden(&[at(2), at(1), Empty], "", Some("b"), Ok(Some("b")))]
    #[case::newest_of_two(&[at(9), at(7), Empty, Empty, Empty], "", None, Ok(Some("a")))]
    #[case::not_comparable(&[at(9), STARTING, Empty, Empty, Empty], "", None,
        Err(Refusal::Ambiguous("a,b".into())))]
    #[case::already_running(&[at(9), Recovering, Empty], "b", Some("a"),
        Err(Refusal::Recovering("b".into())))]
    #[case::nothing_left(&[Empty, Empty, Unreachable], "c", None, Err(Refusal::NoData))]
    #[case::empty_choice(&[at(1), Empty, Empty], "", Some("b"),
        Err(Refusal::ChosenHasNoData("b".into())))]
    #[case::misspelled(&[at(1), Empty, Empty], "x", None, Err(Refusal::Unknown("x".into())))]
    fn rebuilds_only_if_every_replica_is_accounted_for(
        #[case] conditions: &[Condition],
        #[case] lost: &str,
        #[case] chosen: Option<&str>,
        #[case] expected: Result<Option<&str>, Refusal>,
    ) {
        let ids = ["a", "b", "c", "d", "e"].into_iter();
        let replicas: Vec<_> = ids.zip(conditions.iter().copied()).collect();
        let lost: Vec<_> = lost.split_whitespace().map(str::to_owned).collect();
        assert_eq!(survivor(&replicas, &lost, chosen), expected);
    }
}
