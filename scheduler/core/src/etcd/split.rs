//! Decides which etcd cluster runs if the volumes of the replicas belong to several (ADR 15).
//!
//! The cluster that had a quorum last is the one that apps have been using, so it keeps running. A
//! majority would be the wrong choice, because most volumes can be left over from a scale-down.

/// The state of a replica that has data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replica {
    /// Identifies the cluster of the data.
    pub origin: String,
    /// When the replica last had a quorum, in Unix seconds. `None` if it has no record of that.
    pub last_quorum: Option<i64>,
    /// Whether the replica has started its etcd.
    pub runs_etcd: bool,
}

/// Returns true if a replica may run its etcd, given the last known state of the `others`.
///
/// No replica may run next to a running replica of another cluster. Clock skew can therefore select
/// the older cluster, but cannot select two.
pub fn may_run<'r>(own: &'r Replica, others: impl IntoIterator<Item = &'r Replica>) -> bool {
    let replicas = others.into_iter().chain([own]);
    let (members, foreign): (Vec<_>, Vec<_>) =
        replicas.partition(|replica| replica.origin == own.origin);
    let last_quorum = members.iter().filter_map(|member| member.last_quorum).max();
    foreign
        .iter()
        .all(|replica| !replica.runs_etcd && replica.last_quorum < last_quorum)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn waiting(origin: &str, last_quorum: impl Into<Option<i64>>) -> Replica {
        Replica {
            origin: origin.to_owned(),
            last_quorum: last_quorum.into(),
            runs_etcd: false,
        }
    }

    fn running(origin: &str, last_quorum: i64) -> Replica {
        Replica {
            runs_etcd: true,
            ..waiting(origin, last_quorum)
        }
    }

    #[rstest]
    #[case::one_cluster([waiting("", None), waiting("", None), running("", 9)], [true; 3])]
    #[case::older_volume([running("a", 9), waiting("a", 9), waiting("b", 5)], [true, true, false])]
    #[case::older_majority([waiting("a", 9), waiting("b", 5), waiting("b", 5)], [true, false, false])]
    #[case::new_member([running("a", 9), waiting("a", None), waiting("b", 5)], [true, true, false])]
    #[case::older_one_must_stop_first([waiting("a", 9), waiting("a", 9), running("b", 5)], [false; 3])]
    #[case::same_time([waiting("a", 5), waiting("a", 5), waiting("b", 5)], [false; 3])]
    fn only_the_cluster_that_had_a_quorum_last_runs(
        #[case] replicas: [Replica; 3],
        #[case] expected: [bool; 3],
    ) {
        let decisions = replicas.each_ref().map(|own| may_run(own, &replicas));
        assert_eq!(decisions, expected);
    }
}
